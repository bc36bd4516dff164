// NodeWorkload: what clients do to whole nodes in trouble, and how one sees afterwards that they
// were told the truth. One object per seed. Single-threaded, in virtual time.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "kvcore/env/sim/sim_random.h"
#include "kvcore/node/sim_nodes_test_support.h"

namespace kvfs::sim {

// What the script of a seed gives a workload; outlives it.
struct NodeWorkloadParts {
  node::test::SimNodes* cluster = nullptr;
  env::sim::SimRandom* random = nullptr;
  int clients = 0;
  bool syncs = false;  // whatever is not synced may be lost
  // The datacentre of the clients' second machine, if mounts there write at local-quorum.
  std::string near;
  size_t local_first_mounts = 0;  // the first so many mounts are
  bool disks_work = true;
};

// Counts a check that applies only while the faults allow it.
struct CheckCount {
  size_t applied = 0;
  size_t waived = 0;
};

class NodeWorkload {
 public:
  explicit NodeWorkload(const NodeWorkloadParts& parts) : parts_(parts) {}
  virtual ~NodeWorkload() = default;
  NodeWorkload(const NodeWorkload&) = delete;
  NodeWorkload& operator=(const NodeWorkload&) = delete;

  // Before anything fails.
  virtual Task<void> Setup() { co_return; }
  // One operation of a client, its `number`th; whatever it is told is kept.
  virtual Task<void> Step(int client, int number) = 0;
  // When all is quiet: what is not as it must be, or "". Asked again and again for some time, since
  // the filesystem looks at conflicts more than once.
  virtual Task<std::string> Check() = 0;
  // The last call: nothing of it runs any more afterwards.
  virtual Task<void> Close() { co_return; }
  size_t operations() const { return done_; }
  CheckCount checks() const { return checks_; }

 protected:
  const NodeWorkloadParts& parts() const { return parts_; }
  env::sim::SimRandom& random() { return *parts_.random; }
  int64_t Now() { return parts_.cluster->world().scheduler().NowMicros(); }

  size_t done_ = 0;
  CheckCount checks_;

 private:
  const NodeWorkloadParts parts_;
};

using MakeNodeWorkload =
    std::function<std::unique_ptr<NodeWorkload>(const NodeWorkloadParts& parts)>;

}  // namespace kvfs::sim
