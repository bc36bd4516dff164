// RescuedPaths: finds the paths of some shared files in what is left of a store, for messages.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>

#include "fs/model/types.h"
#include "kvcore/base/bytes.h"
#include "kvcore/journal/log/record.h"

namespace kvfs::fs {

// Keeps the places of all directories, and of the wanted files. A later call outweighs an earlier.
class RescuedPaths {
 public:
  explicit RescuedPaths(std::set<Ino> wanted) : wanted_(std::move(wanted)) {}

  void AddRecord(const journal::pb::Record& record);
  // Takes a commit of a burst. It does not outweigh a later record.
  void AddCommit(const journal::pb::Record& commit);
  // Ignores all keys but the inodes of the tree.
  void AddItem(ByteView key, ByteView value);

  // Returns the path below the top of the folder, with "?" for an unknown part. Returns nothing for
  // a file that is deleted or unknown.
  std::optional<std::string> PathOf(Ino file) const;

 private:
  struct Link {
    Ino parent = 0;
    Bytes name;
  };

  void AddInode(InodeRef inode, const Bytes& value);
  void AddPlace(InodeRef inode, Ino parent, const Bytes& name);

  const std::set<Ino> wanted_;
  std::map<Ino, Link> links_;
  std::map<Ino, uint64_t> orders_;  // of the latest record that has given a place
};

}  // namespace kvfs::fs
