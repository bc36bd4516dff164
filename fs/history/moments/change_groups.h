// Groups the changes whose step is not known: what one machine did without a pause. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <span>
#include <vector>

#include "kvcore/base/step.h"

namespace kvfs::fs::moments {

struct ChangeTime {
  uint64_t author = 0;  // 0: this machine
  int64_t tag = 0;      // of the last moment before it
  int64_t begin = 0;    // by the wall clock
  int64_t end = 0;
  int64_t resumed_at = 0;  // as in pb::SavedItem
};

// Finds the other machines' pauses by their own clocks, because the work of a day that a machine
// has spent offline arrives without any.
class AuthorPauses {
 public:
  // Returns when the author's last pause before `made_at` ended.
  int64_t ResumedAt(uint64_t author, int64_t made_at) const;
  void NoteChange(uint64_t author, int64_t made_at);
  // Whether a change at that time is the first after a pause.
  bool EndsPause(uint64_t author, int64_t made_at) const;

 private:
  struct Work {
    int64_t resumed_at = 0;
    int64_t latest_at = 0;
  };
  std::map<uint64_t, Work> work_;  // by author
};

// Returns the indexes of each group's changes in order, and the newest group first. `changes` are
// ordered by tag and begin. `marks` are the ascending tags of the moments at which a rewind began
// or ended here; this machine's groups end there, so that an undo is a group of its own.
std::vector<std::vector<size_t>> GroupChanges(std::span<const ChangeTime> changes,
                                              std::span<const int64_t> marks);

}  // namespace kvfs::fs::moments
