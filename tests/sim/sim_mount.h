// SimMount: a mount without a kernel, on one of the two machines that simulated nodes have for
// their clients. Owned by a workload, which starts and stops its Vfs. Single-threaded.
#pragma once

#include <memory>

#include "fs/vfs/core/vfs.h"
#include "kvcore/node/sim_nodes_test_support.h"
#include "tests/sim/node_workload.h"

namespace kvfs::sim {

struct SimMount {
  SimMount(const NodeWorkloadParts& parts, size_t number)
      : client(parts.cluster->AnotherClient(number % 2, OptionsAt(parts, number % 2))),
        env(parts.cluster->world().machine(parts.cluster->nodes() + number % 2).env()) {
    fs::VfsOptions options;
    options.is_shared = true;
    options.orphan_grace_micros = 60'000'000;
    options.sweep_micros = 40'000'000;  // so that sweeps meet with all else
    vfs = fs::Vfs::Create(options, client, env);
  }

  static client::ClusterClientOptions OptionsAt(const NodeWorkloadParts& parts, size_t machine) {
    client::ClusterClientOptions options = node::test::SimNodes::ClientOptions();
    if (machine == 1 && !parts.near.empty()) {
      options.write_level = client::Level::kLocalQuorum;
      options.coordinator.datacentre = parts.near;
    }
    return options;
  }

  client::ClusterClient* client;
  env::Env env;
  std::unique_ptr<fs::Vfs> vfs;
};

}  // namespace kvfs::sim
