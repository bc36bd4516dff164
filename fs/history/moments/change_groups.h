// Groups changes as a person sees them: what one machine did without a pause. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

namespace kvfs::fs::moments {

inline constexpr int64_t kGroupPauseMicros = 2'000'000;

struct ChangeTime {
  uint64_t author = 0;  // 0: this machine
  int64_t tag = 0;      // of the last moment before it
  int64_t begin = 0;    // by the wall clock
  int64_t end = 0;
};

// Returns the indexes of each group's changes in order, and the newest group first. `changes` are
// ordered by tag and begin. `marks` are the ascending tags of the moments at which a rewind began
// or ended here; this machine's groups end there, so that an undo is a group of its own.
std::vector<std::vector<size_t>> GroupChanges(std::span<const ChangeTime> changes,
                                              std::span<const int64_t> marks);

}  // namespace kvfs::fs::moments
