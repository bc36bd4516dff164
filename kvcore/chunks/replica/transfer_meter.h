// TransferMeter: counts the data chunks that the journal exchanges with each peer, and remembers
// the latest, so that `status` can name the file in transit. Thread-safe.
#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <utility>

#include "kvcore/model/types.h"
#include "kvcore/proto/storage.pb.h"

namespace kvfs::replication {

enum class TransferDirection : uint8_t { kSending, kReceiving };

class TransferMeter {
 public:
  struct Reading {
    uint64_t chunks = 0;  // since the start
    ChunkRef latest{};
  };

  void Note(uint64_t peer, TransferDirection direction, const pb::ChunkRef& ref) {
    if (ref.level() != 0) {
      return;
    }
    const std::lock_guard lock(mutex_);
    Reading& reading = readings_[{peer, direction}];
    ++reading.chunks;
    reading.latest = {.home = ref.home(), .ino = ref.ino(), .position = ref.position()};
  }

  Reading Read(uint64_t peer, TransferDirection direction) const {
    const std::lock_guard lock(mutex_);
    const auto found = readings_.find({peer, direction});
    return found != readings_.end() ? found->second : Reading();
  }

 private:
  mutable std::mutex mutex_;  // guards the next
  std::map<std::pair<uint64_t, TransferDirection>, Reading> readings_;
};

}  // namespace kvfs::replication
