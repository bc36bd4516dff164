// WriteBursts: divides the writes through one descriptor into bursts. Before a burst, the file is
// likely to be in a state worth keeping. Thread-safe.
#pragma once

#include <atomic>
#include "fs/history/entries/items.h"

namespace kvfs::fs::history {

class WriteBursts {
 public:
  // Notes a write, and returns whether it begins a burst.
  bool Begins(uint64_t offset, uint64_t size, int64_t now_micros) {
    const bool continues = end_.exchange(offset + size) == offset;  // as a download does
    const bool has_paused = now_micros - written_at_.exchange(now_micros) >= kSecond;
    return has_paused && !continues;
  }
  // The file was created or truncated when it was opened.
  void NoteEmpty() { end_ = 0; }

 private:
  std::atomic<uint64_t> end_{UINT64_MAX};
  std::atomic<int64_t> written_at_{INT64_MIN / 2};
};

}  // namespace kvfs::fs::history
