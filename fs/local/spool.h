// Spool: a file in the root of the local store that has the content of a private file. Its name
// says of which, so that the next mount finds it. Borrows the store. Not thread-safe.
#pragma once

#include <memory>
#include <optional>

#include "fs/local/vfs_tree.h"

namespace kvfs::fs {

// A file that is open in one of the two stores.
struct StoredHandle {
  Vfs* store = nullptr;
  Ino ino = 0;
  uint64_t handle = 0;
};

class Spool {
 public:
  // The private file, and the directory in which it was made.
  struct Owner {
    Ino file = 0;
    Ino directory = 0;
  };

  // Opens the spool, and makes it if need be. The caller awaits Close() before it destroys it.
  static Task<FsResult<std::shared_ptr<Spool>>> Open(Vfs* local, Owner owner, Credentials who);
  static Task<FsResult<std::vector<Owner>>> List(Vfs* local);

  Spool(Bytes name, HeldNode node, StoredHandle file)
      : name_(std::move(name)), node_(std::move(node)), file_(file) {}

  const StoredHandle& file() const { return file_; }
  // Commits the bytes that `target` lacks, and the mtime. Returns false, and changes nothing, if
  // `target` has other bytes or no name. It can be repeated after a failure or a crash.
  Task<FsResult<bool>> CopyTo(StoredHandle target);
  // Makes it an ordinary file in a directory of the local store.
  Task<Errno> MoveTo(Ino directory, Bytes name);
  // Removes its name, if it still has one. The content stays until Close().
  Task<Errno> Unlink();
  Task<Errno> Close();

 private:
  Task<FsResult<bool>> HasSameStart(StoredHandle other, uint64_t size);
  Task<Errno> CopyRest(const Attr* content, StoredHandle target, uint64_t offset);

  Bytes name_;  // empty once it has left the root
  const HeldNode node_;
  const StoredHandle file_;
};

}  // namespace kvfs::fs
