// KeptSides: the paths from which a file has gone whose side was not the one that the lists
// choose. Editors and git save a file by removing or renaming it and making a new one, which gets
// the same side. The records do not expire. They are empty directories in the root of the local
// store, so that no reader of the store takes them for a user's files. Borrows its arguments.
// Thread-safe.
#pragma once

#include <map>
#include <mutex>
#include <utility>

#include "fs/local/shadow_store.h"

namespace kvfs::fs {

enum class Side : uint8_t { kNone, kShared, kLocal };

class KeptSides {
 public:
  KeptSides(ShadowStore* store, env::JobBoard* jobs) : store_(store), jobs_(jobs) {}

  // Follows the start of the store.
  Task<Errno> Load();
  // Returns false if Find() is kNone for this name in every directory.
  bool MayHave(ByteView name) const;
  // `directory` is a path, not an inode, because git removes empty directories and makes them anew.
  Side Find(ByteView directory, ByteView name) const;
  // kNone erases the record. One that cannot be stored lasts until the unmount, and is reported.
  Task<void> Set(std::string directory, Bytes name, Side side);

 private:
  using Key = std::pair<uint64_t, uint64_t>;  // hashes of the name and the directory
  struct Record {
    uint64_t number = 0;  // rises with time
    Side side = Side::kNone;
  };

  void Add(Key key, Record record);
  // Both require the store's lock.
  Task<Errno> Erase(Key key);
  Task<Errno> Save(Bytes name);

  ShadowStore* const store_;
  env::JobBoard* const jobs_;

  mutable std::mutex mutex_;  // changing the next two requires it and the store's lock
  std::map<Key, Record> records_;
  std::map<uint64_t, Key> by_number_;
};

}  // namespace kvfs::fs
