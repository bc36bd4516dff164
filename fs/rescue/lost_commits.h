// Infers which files the unreadable commits of a store have concerned. Pure functions.
//
// A save is two commits: one creates or truncates the file, and the next has the bytes. If only the
// second is lost, the file is empty, which no program has meant it to be.
#pragma once

#include <deque>
#include <functional>
#include <optional>
#include <set>
#include <vector>

#include "fs/model/types.h"
#include "kvcore/base/bytes.h"

namespace kvfs::fs {

// The files that the latest commits have changed, the latest first.
class RecentFiles {
 public:
  void Add(InodeRef file);
  const std::deque<InodeRef>& files() const { return files_; }

 private:
  std::deque<InodeRef> files_;
};

// Consecutive commits that are unreadable.
struct LostCommits {
  uint64_t count = 1;
  RecentFiles before;
  std::vector<InodeRef> mentioned;  // in their damaged bytes
};

// Returns the inode whose record or inline content has this key.
std::optional<InodeRef> InodeOfItem(ByteView pk, ByteView ck);

// Returns the inodes whose keys are still legible in damaged bytes; none if those are encrypted.
std::vector<InodeRef> InodesMentionedIn(ByteView damaged);

// Returns the empty files that the commits may have filled. In doubt a file is among them: its name
// is all that there is to lose, and the user is told that.
std::set<Ino> FindUnfilled(const LostCommits& lost, const std::function<bool(InodeRef)>& is_empty);

}  // namespace kvfs::fs
