// Sweep: erases the rows that no moment sees any more, and counts the others.
//
// It spares the *last version* of each name and each file, the one that the present has replaced,
// although its moment is gone. So a file that was made and deleted between two moments stays.
//
// Commits may go on meanwhile. Borrows the rows. Used once, by one coroutine.
#pragma once

#include <map>

#include "fs/history/moments/rows.h"

namespace kvfs::fs::moments {

class Sweep {
 public:
  struct Plan {
    std::vector<int64_t> tags;  // of the moments that stay, ascending
    int64_t newer = 0;          // moments from this tag on may be taken meanwhile
    int64_t first_content = 0;  // the data chunks of rows before this tag go too
  };

  Sweep(const Rows* rows, Plan plan) : rows_(rows), plan_(std::move(plan)) {}

  // Does a bounded part of the work. Returns false after the last.
  Result<bool> Step();
  // By the tag of the moment.
  const std::map<int64_t, pb::MomentUsage>& usage() const { return usage_; }

 private:
  // Whether a moment that stays lies in (after, until].
  bool IsSeen(int64_t after, int64_t until) const;
  Status FindLastVersion(const Subject& subject, const std::vector<Row>& rows);
  bool IsNeeded(const Subject& subject, const std::vector<Row>& rows, size_t index) const;
  // Whether the last row that stays says that the subject was absent, as it is now.
  Result<bool> IsRedundant(ByteView key, const Row& last, const Row& erased) const;
  Status SweepSubject(ByteView key, const std::vector<Row>& rows, Writes* writes);
  void Count(ByteView key, const Row& row);

  const Rows* const rows_;
  const Plan plan_;
  size_t pass_ = 0;
  Bytes next_;                                 // in that pass; empty at its beginning
  std::multimap<Ino, int64_t> last_versions_;  // the tags at which an inode stays readable
  client::ChunkId counted_chunk_{};
  std::map<int64_t, pb::MomentUsage> usage_;
};

// Whether the row is the last version of its name.
bool IsLastOfName(const std::vector<Row>& rows, size_t index);

}  // namespace kvfs::fs::moments
