// Makes the copy of an inode through a Vfs. Whatever copies into a store uses these three steps, so
// that all copies treat holes, rights and times alike.
#pragma once

#include <map>

#include "fs/mount/vfs.h"

namespace kvfs::fs::vfs_sink {

// Makes an empty inode with the type and the owner of `original`, for that owner alone. `target` is
// that of a symbolic link.
Task<FsResult<NodeReply>> Make(Vfs* vfs, Ino directory, Bytes name, Attr original, Bytes target);

// Fills a regular file. The caller awaits Close() once, also after a failure.
class Content {
 public:
  static Task<FsResult<Content>> Open(Vfs* vfs, Ino file);

  // What is not written stays a hole.
  Task<Errno> Write(uint64_t offset, Bytes bytes);
  // Gives the file its size, and commits it.
  Task<Errno> Close(uint64_t size);

 private:
  Content(Vfs* vfs, Ino file, uint64_t handle) : vfs_(vfs), file_(file), handle_(handle) {}

  Vfs* vfs_;
  Ino file_;
  uint64_t handle_;
  uint64_t end_ = 0;  // of what was written
};

// Gives the copy exactly this owner, these extended attributes, this mode and these times.
Task<Errno> SetAttributes(Vfs* vfs, Ino copy, Attr original, std::map<Bytes, Bytes> xattrs);

}  // namespace kvfs::fs::vfs_sink
