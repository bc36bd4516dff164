// Sorts the writes of a commit by the inode or name that they concern. Pure.
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "fs/model/writers.h"
#include "fs/tree/facts.h"

namespace kvfs::fs::derive {

// Whether the item follows from facts. All others are plain.
bool IsDerivedItem(ByteView pk, ByteView ck);

struct InodeWrites {
  InodeRef ref;
  std::optional<pb::Inode> record;  // or the tombstone of a directory
  bool is_removed = false;          // `record` is a tombstone
  bool is_forgotten = false;        // its record or tombstone is erased for good
  std::optional<Bytes> content;     // of c/<ino>; empty if that is erased
  std::map<Bytes, std::optional<Bytes>> xattrs;
  std::optional<pb::DirectoryTimes> times;
  std::optional<Bytes> quota;  // empty if it is erased
};

struct EntryWrite {
  Ino directory = 0;
  Bytes ck;
  Bytes name;
  std::optional<pb::Dentry> entry;
};

struct CommitItems {
  std::map<Ino, InodeWrites> inodes;
  std::vector<EntryWrite> entries;
  std::map<Bytes, Bytes> notes;  // by ck; empty if it is erased
  std::vector<writers::Writer> writers;
};

// Leaves out plain items, and those that only repeat others, such as a file's links. Fails with
// kInvalidArgument if a value is malformed.
Result<CommitItems> SortWrites(const std::vector<client::Txn>& txns);

}  // namespace kvfs::fs::derive
