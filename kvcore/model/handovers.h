// Handovers: remembers which running steps have taken turns at one file or name.
//
// Before a step changes what another has changed, the state between the two is kept, so that each
// can be undone. That is of no use once they alternate, as two writers of one database do, and
// would cost a record and a moment for each of their commits. Not thread-safe.
#pragma once

#include <cstddef>
#include <cstdint>
#include <set>
#include <utility>

#include "kvcore/base/step.h"

namespace kvfs::replication {

class Handovers {
 public:
  // Notes that `subject` passes from one step to another. Returns false if `to` has had it before.
  bool IsFirst(uint64_t subject, StepId from, StepId to) {
    constexpr size_t kMaxTurns = 4096;  // forgetting them costs one more state for each
    if (turns_.size() >= kMaxTurns) {
      turns_.clear();
    }
    turns_.emplace(subject, from);
    return turns_.emplace(subject, to).second;
  }

 private:
  std::set<std::pair<uint64_t, StepId>> turns_;
};

}  // namespace kvfs::replication
