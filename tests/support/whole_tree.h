// WholeTree: the specification of the derived tree. It keeps all facts in memory and derives every
// item from nothing, with no state from one time to the next. The product must show the same.
#pragma once

#include <map>
#include <string>

#include "fs/tree/render.h"

namespace kvfs::testing {

class WholeTree {
 public:
  explicit WholeTree(const SipHashKey& name_key) : name_key_(name_key) {}

  // Takes the facts of a record.
  void Apply(ByteView facts, const fs::VersionStamp& record);
  // Take facts as they are stored.
  void Set(const fs::derive::InodeFacts& inode) { inodes_[inode.ref.ino] = inode; }
  void SetNote(const Bytes& ck, const fs::derive::Facts& values) { notes_[ck] = values; }
  fs::derive::Items Derive() const;
  size_t inode_count() const { return inodes_.size(); }

 private:
  const SipHashKey name_key_;
  std::map<fs::Ino, fs::derive::InodeFacts> inodes_;
  std::map<Bytes, fs::derive::Facts> notes_;
};

// Describes the first item in which two trees differ, or returns "". Ignores `content_conflicts`,
// which each machine counts for itself.
std::string FirstDifference(const fs::derive::Items& expected, const fs::derive::Items& found);

}  // namespace kvfs::testing
