// Thinning: decides which changes history records, so that its size follows what people do and not
// how often programs rewrite their files. Pure, and not thread-safe.
#pragma once

#include <optional>
#include <vector>
#include "fs/meta/history/items.h"

namespace kvfs::fs::history {

inline constexpr int64_t kThinnedPeriod = 600 * kSecond;

// Whether content has lasted long enough to be kept: a second for each 4 MiB, from 1 to 10 s.
bool HasLasted(int64_t from, int64_t until, uint64_t bytes);

class Thinning {
 public:
  // Returns nullopt if the entry is to be left out, and else its `thinned_until`. `subject` is the
  // inode, or the directory of the entry's name.
  std::optional<int64_t> Admit(Ino subject, const Entry& entry);

  // Remembers which names have REPLACED as their last entry. Call it for each entry of a name.
  void NoteRecorded(Ino directory, const Entry& entry);
  // Whether a removal that is not admitted must still be marked. After a REPLACED entry the name
  // would otherwise seem to exist for ever.
  bool EndsReplacement(Ino directory, const Entry& entry);

 private:
  // A token bucket, which is full again at `full_at`. A collision only refills it.
  struct Bucket {
    uint64_t key = 0;
    int64_t full_at = 0;
  };
  // A collision forgets the replacement.
  struct Replacement {
    uint64_t key = 0;
    Ino removed = 0;  // by the commit that ends it, which may be attempted again
    int64_t removed_at = 0;
  };
  Replacement& SlotOf(uint64_t key);

  std::vector<Bucket> buckets_;
  std::vector<Replacement> replacements_;
};

}  // namespace kvfs::fs::history
