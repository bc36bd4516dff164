// RescuedPaths: finds the paths of some shared files in what is left of a store, for messages.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>

#include "fs/model/types.h"
#include "kvcore/base/bytes.h"
#include "kvcore/journal/log/record.h"

namespace kvfs::tools {

// Keeps the places of all directories, and of the wanted files. A later call outweighs an earlier.
class RescuedPaths {
 public:
  explicit RescuedPaths(std::set<fs::Ino> wanted) : wanted_(std::move(wanted)) {}

  void AddRecord(const journal::pb::Record& record);
  // Takes a commit of a burst. It does not outweigh a later record.
  void AddCommit(const journal::pb::Record& commit);
  // Ignores all keys but the inodes of the tree.
  void AddItem(ByteView key, ByteView value);

  // Returns the path below the top of the folder, with "?" for an unknown part. Returns nothing for
  // a file that is deleted or unknown.
  std::optional<std::string> PathOf(fs::Ino file) const;

 private:
  struct Link {
    fs::Ino parent = 0;
    Bytes name;
  };

  void AddInode(fs::InodeRef inode, const Bytes& value);
  void AddPlace(fs::InodeRef inode, fs::Ino parent, const Bytes& name);

  const std::set<fs::Ino> wanted_;
  std::map<fs::Ino, Link> links_;
  std::map<fs::Ino, uint64_t> orders_;  // of the latest record that has given a place
};

}  // namespace kvfs::tools
