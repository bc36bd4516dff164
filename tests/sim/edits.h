// Edits: mounts on all sides of a broken network overwrite single chunks of the same few files,
// settle conflicts and sweep references. In the end every chunk that a record names, of a file, a
// conflict copy or an ancestor, has its reference and its bytes, and a sweep leaves no other.
#pragma once

#include <string>
#include <vector>

#include "tests/sim/node_workload.h"
#include "tests/sim/sim_mount.h"

namespace kvfs::sim {

class Edits final : public NodeWorkload {
 public:
  explicit Edits(const NodeWorkloadParts& parts);

  Task<void> Setup() override;
  Task<void> Step(int client, int number) override;
  Task<std::string> Check() override;
  Task<void> Close() override;

 private:
  using Mount = SimMount;

  Task<void> Edit(Mount* mount, uint64_t file, uint64_t chunk, Bytes mark);
  // For longer than the nemesis does, so that both sides get to write.
  Task<void> Part();
  Task<void> Settle(Mount* mount);
  Task<Status> CheckReferences(Mount* mount);

  const fs::Credentials who_{.uid = 1000, .gid = 1000, .umask = 022, .pid = 1};
  std::vector<Mount> mounts_;
};

}  // namespace kvfs::sim
