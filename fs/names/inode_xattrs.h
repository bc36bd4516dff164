// InodeXattrs: reads and changes the extended attributes and ACLs of inodes.
//
// Owned by the Namespace; borrows the client. Thread-safe.
#pragma once

#include <functional>
#include <optional>
#include <vector>

#include "fs/model/change_set.h"
#include "fs/model/inode_store.h"
#include "fs/model/xattr_names.h"

namespace kvfs::fs {

// The time of a change, by the wall clock and by the hybrid clock.
struct ChangeTime {
  TimeSpec now;
  client::HybridTime set_at = 0;
};

class InodeXattrs {
 public:
  using Loader = std::function<Task<FsResult<LoadedInode>>(InodeRef, Freshness)>;

  InodeXattrs(client::Client* client, Loader load, std::function<ChangeTime()> now)
      : client_(client), load_(std::move(load)), now_(std::move(now)) {}

  // Names and values as the kernel passes them. `create`/`replace` as in setxattr(2).
  Task<Errno> SetXattr(InodeRef ref, Bytes name, Bytes value, bool create, bool replace,
                       bool kill_sgid);
  Task<FsResult<Bytes>> GetXattr(InodeRef ref, Bytes name);  // ENODATA
  Task<FsResult<std::vector<Bytes>>> ListXattrs(InodeRef ref);
  Task<Errno> RemoveXattr(InodeRef ref, Bytes name);

  // These two read what is stored, without the attributes `user.kvfs.*`.
  Task<FsResult<std::optional<Bytes>>> ReadXattr(const LoadedInode* inode, Bytes name);
  Task<FsResult<std::vector<Bytes>>> XattrNames(Ino home, Ino ino, Bytes prefix, size_t limit);

 private:
  Task<Errno> TrySetXattr(InodeRef ref, Bytes name, Bytes value, bool create, bool replace,
                          bool kill_sgid);
  Task<Errno> TrySetAcl(LoadedInode* inode, XattrBit bit, Bytes value, bool kill_sgid);
  Task<Errno> TryRemoveXattr(InodeRef ref, Bytes name);
  // Whether the inode has an xattr of this kind beside `name`.
  Task<FsResult<bool>> HasOtherXattr(const LoadedInode* inode, XattrBit bit, Bytes name);
  // Of `user.kvfs.*`.
  Task<FsResult<Bytes>> GetOwnXattr(InodeRef ref, Bytes name);
  // ETIMEDOUT: not every home of the directory can be told.
  Task<Errno> SetConsistency(InodeRef ref, bool strong);
  Task<Errno> TrySetConsistency(InodeRef ref, bool strong);

  client::Client* const client_;
  const Loader load_;
  const std::function<ChangeTime()> now_;
};

}  // namespace kvfs::fs
