// Throttle: slows the local writer down to the rate at which its records are merged, so that the
// backlog of a connected machine stays bounded. Without a majority only the disk bounds it.
// Thread-safe.
#pragma once

#include <mutex>

#include "kvcore/journal/state/shared.h"

namespace kvfs::journal {

class Throttle {
 public:
  // A record weighs its bytes plus this, for the work of merging it.
  static constexpr uint64_t kRecordWeight = 4096;

  Throttle(const Shared& shared, uint64_t max_weight)
      : shared_(shared), max_weight_(max_weight), allowed_(max_weight) {}

  // Waits until the writer may add a record.
  Task<void> Admit();

 private:
  uint64_t RecordedWeight() const;
  // The same with the held files.
  uint64_t WrittenWeight() const;
  bool HasRoom();

  const Shared shared_;
  const uint64_t max_weight_;
  std::atomic<uint64_t> allowed_;  // the limit of WrittenWeight()

  std::mutex mutex_;  // guards the rest
  uint64_t merged_weight_ = 0;
  uint64_t excess_ = 0;  // backlog from before, which the writer need not wait for at once
};

}  // namespace kvfs::journal
