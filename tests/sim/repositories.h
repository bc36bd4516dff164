// Repositories: each local-first mount maintains a small repository as git would. It writes an
// object, renames a new ref into place and deletes old objects; and it reads the repositories of
// all mounts. The workload checks that
//
// - a mount sees a prefix of each writer's commits: the object of a ref is there, and whole;
// - a mount never goes back, neither in its own repository nor in another;
// - one writer alone never causes a conflict.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "tests/sim/sim_files.h"
#include "tests/sim/sim_mount.h"

namespace kvfs::sim {

class Repositories final : public NodeWorkload {
 public:
  explicit Repositories(const NodeWorkloadParts& parts);

  Task<void> Setup() override;
  Task<void> Step(int client, int number) override;
  Task<std::string> Check() override;
  Task<void> Close() override;

 private:
  struct Mount : SimMount {
    using SimMount::SimMount;
    std::map<size_t, int> seen;   // writer -> the latest commit that this mount has shown
    int losses = 0;               // of its node's power or disk, when `seen` was last valid
    int durable = 0;              // its own latest commit that must survive every fault
    bool has_used_trunk = false;  // for a commit, in place of the journal
    bool has_failed = false;      // such a commit; it may still take effect later
  };

  Task<void> Commit(size_t writer);
  // Returns what is wrong with the writer's repository as `reader` sees it, or "".
  Task<std::string> Inspect(size_t reader, size_t writer, bool may_be_absent = false);
  // Cuts one node off for longer than the nemesis does.
  Task<void> Isolate();

  std::vector<Mount> mounts_;
  std::string wrong_;  // the first violation
};

}  // namespace kvfs::sim
