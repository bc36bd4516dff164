// RecentSteps: the steps whose changes a node has seen lately. It tells the first change of a step
// from the others, and feeds the events without a pass over the rows. Not thread-safe.
#pragma once

#include <cstdint>
#include <deque>
#include <unordered_set>
#include <vector>

#include "fs/history/moments/moments.pb.h"
#include "fs/model/types.h"
#include "kvcore/base/step.h"

namespace kvfs::fs::moments {

// A file that a step has deleted or overwritten.
struct DisplacedFile {
  StepId step = 0;
  Ino ino = 0;
  int64_t born_at = 0;  // by the wall clock
};

class RecentSteps {
 public:
  bool Has(StepId id) const;
  // `made_at` is by the author's wall clock, and `now` by the store's clock.
  void NoteChange(const Step& step, uint64_t author, int64_t made_at, int64_t now);
  void NoteDisplaced(const DisplacedFile& file);
  // Returns them, the oldest first.
  std::vector<pb::RecentStep> List(int64_t now) const;

 private:
  struct Seen {
    Step step{};
    uint64_t author = 0;
    int64_t began_at = 0;
    int64_t latest_at = 0;
    uint64_t displaced = 0;
    std::unordered_set<Ino> counted{};  // a log or a database counts once
  };

  std::deque<Seen> steps_;  // by their latest changes
};

}  // namespace kvfs::fs::moments
