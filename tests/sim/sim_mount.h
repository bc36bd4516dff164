// SimMount: a mount without a kernel. A quorum mount runs on one of the two machines that simulated
// nodes have for their clients. A local-first mount runs on a node and dies with it. Owned by a
// workload. Single-threaded.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "fs/stack/mount_stack.h"
#include "kvcore/journal/local_first_client.h"
#include "tests/sim/node_workload.h"

namespace kvfs::sim {

class SimMount {
 public:
  // Local-first if `parts` says so for this number; then it runs on the node of the same number.
  SimMount(const NodeWorkloadParts& parts, size_t number);
  // A quorum mount on the client machine `machine`.
  SimMount(node::test::SimNodes* cluster, size_t machine, client::ClusterClientOptions options);

  static client::ClusterClientOptions OptionsAt(const NodeWorkloadParts& parts, size_t machine);

  // Starts the mount, or starts it again if its node has died. Returns whether it is usable.
  Task<bool> Ready();
  // Stops it. Ready() starts a local-first mount again.
  Task<void> Stop();

  bool is_local_first() const { return is_local_first_; }
  // How often it was started.
  int starts() const { return starts_; }
  // The node of a running local-first mount, also if that has died. Else null.
  node::ClusterNode* node() const { return node_; }
  // Requires that the mount runs.
  fs::MountStack& stack() const { return *stack_; }

  client::Client* client = nullptr;
  env::Env env;
  fs::Vfs* vfs = nullptr;  // while it runs
  std::vector<std::string> warnings;
  journal::LocalFirstOptions local_first_options;
  int64_t sweep_micros = 40'000'000;  // so that sweeps meet with all else
  // If set, the Vfs uses the client that this returns for `client`.
  std::function<client::Client*(client::Client*)> wrap_client;

 private:
  Task<bool> OpenOnNode();
  Task<bool> StartStack();

  node::test::SimNodes* cluster_;
  size_t number_;
  bool is_local_first_;
  int starts_ = 0;
  node::ClusterNode* node_ = nullptr;
  std::unique_ptr<client::InodeReserve> reserve_;
  std::unique_ptr<journal::LocalFirstClient> local_first_;
  std::unique_ptr<env::JobBoard> local_jobs_;
  std::unique_ptr<fs::MountStack> stack_;
};

}  // namespace kvfs::sim
