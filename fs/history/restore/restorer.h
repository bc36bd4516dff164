// Restorer: writes the files and directories of a rewind. Whatever it removes or replaces enters
// history. Borrows its parts. Used by one coroutine.
#pragma once

#include <unordered_map>
#include <vector>
#include "fs/history/restore/parts.h"
#include "fs/history/restore/past_tree.h"
#include "fs/subtrees/inode_cloner.h"

namespace kvfs::fs::history {

// Whether two records have the same mode and owner.
bool HaveSameAccess(const pb::Inode& a, const pb::Inode& b);
// Whether they have the content of the same write.
bool HaveSameStamp(const pb::Inode& a, const pb::Inode& b);

class Restorer {
 public:
  // With `rejoins_links`, a hard link whose file is unchanged becomes a link to it again.
  Restorer(const Parts* parts, client::Client* past, bool rejoins_links);

  // Whether the present file is that version, with its attributes.
  Task<FsResult<bool>> Matches(const PastFile* past, const LoadedInode* present);
  Task<FsResult<Bytes>> Read(const PastFile* past, uint64_t begin, uint64_t end);

  // New files of one directory share commits, so the name may appear only with Flush().
  Task<Errno> Create(const PastFile* past, const LoadedInode* directory, Bytes name);
  Task<Errno> Replace(const PastFile* past, const LoadedInode* directory, Bytes name, Ino present);
  Task<Errno> Remove(InodeRef directory, Bytes name, InodeRef present);
  // An error is final: files that Create() has accepted are missing.
  Task<Errno> Flush();

  Task<FsResult<LoadedInode>> MakeDirectory(const PastFile* past, InodeRef parent, Bytes name);
  // Gives a directory its name back, so that it stays what programs, pins and local files know.
  Task<Errno> MoveDirectory(const LoadedInode* directory, InodeRef parent, Bytes name);
  // Sets a directory's owner, mode and extended attributes.
  Task<Errno> SetAttributes(const PastFile* past, const LoadedInode* present, bool is_new);
  Task<Errno> SetMtime(InodeRef directory, TimeSpec mtime);

 private:
  Task<Errno> Link(InodeRef file, InodeRef directory, Bytes name);

  const Parts* const parts_;
  client::Client* const past_;
  const bool rejoins_links_;
  InodeCloner cloner_;
  std::unordered_map<Ino, InodeRef> copies_;  // by origin, for its other hard links
  struct Pending {
    ChangeSet changes{};
    Ino directory = 0;
    std::vector<Bytes> names{};
    uint64_t bytes = 0;
  } pending_{};
  Errno flush_error_;
};

}  // namespace kvfs::fs::history
