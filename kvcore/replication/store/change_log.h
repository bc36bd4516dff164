// ChangeLog: which clustering keys the latest steps from state to state have changed, of all
// partition keys of a home together. With it a home that is a little behind is sent just that, and
// one that takes a pk over page by page keeps up with what is written meanwhile. In memory only.
//
// Owned by the ReplicaStore. Thread-safe.
#pragma once

#include <deque>
#include <mutex>
#include <optional>
#include <set>
#include <vector>

#include "kvcore/model/epoch.h"
#include "kvcore/model/local_store.h"

namespace kvfs::replication {

class ChangeLog {
 public:
  // Those of `writes` that lie under the pk's `prefix` lead it from `previous` to `next`.
  struct Step {
    Step(ByteView its_prefix, const PkState& its_previous, const PkState& its_next,
         const std::vector<StoreWrite>& writes);
    uint64_t bytes() const { return sizeof(Step) + prefix.capacity() + cks.capacity(); }

    Bytes prefix;
    PkState previous;
    PkState next;
    Bytes cks;  // each with its length before it
  };

  // The oldest steps are forgotten beyond `max_bytes`.
  explicit ChangeLog(uint64_t max_bytes) : max_bytes_(max_bytes) {}

  void Add(Step step);
  // All cks, but the state's, at which the pk may differ in the two states. Nothing: no steps are
  // known that lead from the one to the other.
  std::optional<std::set<Bytes>> Between(ByteView prefix, const PkState& earlier,
                                         PkState later) const;

 private:
  const uint64_t max_bytes_;
  mutable std::mutex mutex_;  // guards the two below
  std::deque<Step> steps_;
  uint64_t bytes_ = 0;
};

}  // namespace kvfs::replication
