// OpTracker: issues the operation ids of one client session and tracks which are still open.
// Replicas record the outcome of each operation, so that a retry is applied once; the tracker's
// watermark tells them which outcomes they may forget. Thread-safe.
#pragma once

#include <cstdint>
#include <mutex>
#include <set>

#include "kvcore/model/types.h"

namespace kvfs::client {

class OpTracker {
 public:
  // `session` is not 0, and no other process uses it.
  explicit OpTracker(uint64_t session) : session_(session) {}

  uint64_t session() const { return session_; }

  // Returns a new id, which is open until Finish.
  replication::OpId Begin() {
    std::lock_guard lock(mutex_);
    open_.insert(++last_sequence_);
    return {session_, last_sequence_};
  }

  // Declares that no client or merge will ask for the outcome of this operation again.
  void Finish(uint64_t sequence) {
    std::lock_guard lock(mutex_);
    open_.erase(sequence);
  }

  // Returns the sequence number below which all operations are finished.
  uint64_t Watermark() const {
    std::lock_guard lock(mutex_);
    return open_.empty() ? last_sequence_ + 1 : *open_.begin();
  }

 private:
  const uint64_t session_;
  mutable std::mutex mutex_;  // guards the rest
  uint64_t last_sequence_ = 0;
  std::set<uint64_t> open_;
};

}  // namespace kvfs::client
