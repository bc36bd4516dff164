// VacatedNames: the files that this mount has just unlinked or renamed away. Many editors save by
// moving the old file aside and creating a new one, which continues the old one's ancestry.
// Thread-safe.
#pragma once

#include <array>
#include <cstdint>
#include <mutex>
#include <optional>

#include "fs/model/inode_store.h"

namespace kvfs::fs {

class VacatedNames {
 public:
  void Add(Ino directory, ByteView name, const pb::Inode& file, int64_t now_seconds);
  // Returns the record of the file that had the name a moment ago.
  std::optional<pb::Inode> Find(Ino directory, ByteView name, int64_t now_seconds) const;

 private:
  struct Entry {
    Ino directory = 0;
    Bytes name;
    pb::Inode file;
    int64_t seconds = 0;
  };

  mutable std::mutex mutex_;       // guards what follows
  std::array<Entry, 16> entries_;  // a ring
  size_t next_ = 0;
};

}  // namespace kvfs::fs
