// FullHomes: which homes have said of late that they have only their reserve left. They take what
// is decided all the same, so that deletes and repairs go on; so whoever decides has to refuse what
// is new. Thread-safe.
#pragma once

#include <map>
#include <mutex>

#include "kvcore/env/clock.h"
#include "kvcore/env/message_bus.h"

namespace kvfs::replication {

class FullHomes {
 public:
  explicit FullHomes(env::Clock* clock) : clock_(clock) {}

  void Note(env::NodeId home, bool is_full) {
    std::lock_guard lock(mutex_);
    if (is_full) {
      until_[home] = clock_->MonotonicMicros() + kBelievedMicros;
    } else {
      until_.erase(home);
    }
  }
  bool Contains(env::NodeId home) const {
    std::lock_guard lock(mutex_);
    const auto found = until_.find(home);
    return found != until_.end() && clock_->MonotonicMicros() < found->second;
  }

 private:
  // Who is sent nothing cannot say that it has room again: after so long something is tried.
  static constexpr int64_t kBelievedMicros = 1'000'000;

  env::Clock* const clock_;
  mutable std::mutex mutex_;  // guards until_
  std::map<env::NodeId, int64_t> until_;
};

}  // namespace kvfs::replication
