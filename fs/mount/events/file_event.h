// What another machine's record means to a program that watches files. Pure.
#pragma once

#include <vector>
#include "fs/model/entry_name.h"
#include "kvcore/api/types.h"

namespace kvfs::fs {

struct FileEvent {
  enum class Kind : uint8_t { kCreate, kDelete, kMove, kWrite, kAttributes };
  Kind kind = Kind::kAttributes;
  EntryName entry{};  // empty for a change to a file with several links
  EntryName to{};     // of a move
  InodeRef inode{};   // empty for a deletion
  bool is_directory = false;
  bool is_new = false;  // a directory that the record has made
  Ino displaced = 0;    // what the kernel had under the name that is deleted or replaced
};

// Returns the event that asks a watcher to look at the whole directory.
FileEvent DirectoryEvent(Ino directory);
// Returns the events of one record, which may hold many calls: deletions with children first, then
// creations with parents first, then changes of inodes.
std::vector<FileEvent> EventsOf(const std::vector<client::Change>& changes);

}  // namespace kvfs::fs
