// Decides what history keeps, so that its size follows what people do and not how often programs
// rewrite their files. Pure, and not thread-safe.
#pragma once

#include <vector>
#include "fs/history/entries/items.h"

namespace kvfs::fs::history {

inline constexpr int64_t kHour = 3600 * kSecond;
inline constexpr int64_t kThinnedPeriod = 600 * kSecond;

// Returns how much earlier than the time asked for a rewind may go, when that time is so long ago.
int64_t AllowedGap(int64_t age_micros);
// Returns how much history has to give up so that `needed` bytes fit, and some room is left.
uint64_t LackingBytes(uint64_t total, uint64_t available, uint64_t needed);

// Whether a change gets an entry: what it replaces must have rested for a second. A clone costs a
// reference for each chunk, so a version in place needs a second for each 64 MiB.
bool HasRested(const Entry& entry);

// What thinning does to the entries of one directory, which are in the order of their keys.
struct Thinned {
  Entries erased;
  Entries extended;  // each now also stands for the erased ones that followed it
};
Thinned ThinEntries(const Entries& entries, int64_t now);

// Remembers which names have REPLACED as their last entry. Such a name would seem to exist for
// ever, so its removal needs an entry although the file has not rested.
class Replacements {
 public:
  // Call it for each entry of a name.
  void NoteRecorded(Ino directory, const Entry& entry);
  bool IsEndedBy(Ino directory, const Entry& entry);

 private:
  // A collision forgets the replacement.
  struct Replacement {
    uint64_t key = 0;
    Ino removed = 0;  // by the commit that ends it, which may be attempted again
    int64_t removed_at = 0;
  };
  Replacement& SlotOf(uint64_t key);

  std::vector<Replacement> replacements_;
};

}  // namespace kvfs::fs::history
