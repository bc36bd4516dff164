// ForeignChanges: what items that other mounts have changed mean for what this one and its kernel
// remember. Pure functions on values.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "fs/model/entry_name.h"
#include "fs/model/types.h"
#include "kvcore/api/types.h"

namespace kvfs::fs {

struct ForeignChanges {
  std::set<std::pair<Ino, Bytes>> names;  // (directory, name)
  std::set<Ino> attributes;               // and nothing else of the inode
  std::set<Ino> contents;                 // perhaps the content, and the attributes
  std::map<Ino, InodeRef> locks;          // who has locked the file
  std::set<Ino> offline_locks;            // those of `locks` that no majority has decided
  std::set<Ino> homes;                    // perhaps anything of what lies under these pks
  std::vector<InodeRef> records;          // that were written or erased
  // The directories that have become hidden members of a union, or are no longer.
  std::map<Ino, std::optional<Ino>> heirs;
  bool history_setting = false;
  bool everything = false;  // perhaps anything

  bool empty() const { return size() == 0 && !everything; }
  size_t size() const {
    return names.size() + attributes.size() + contents.size() + locks.size() + homes.size();
  }
};

// Keys that are none of the filesystem's, and those that nobody remembers, are left out.
ForeignChanges Understand(const std::vector<client::Change>& changes);

// Returns the names of the units whose records a local replica reports as written.
std::map<Ino, EntryName> PlacesOfUnits(const std::vector<client::Change>& changes);

}  // namespace kvfs::fs
