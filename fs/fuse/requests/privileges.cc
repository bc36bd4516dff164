#include "fs/fuse/requests/privileges.h"

#include "fs/model/posix.h"
#include "fs/model/xattr_names.h"

namespace kvfs::fs {

Task<Errno> DropSetIds(FuseServer* server, Ino ino, Credentials who) {
  constexpr uint32_t kGroupRuns = S_ISGID | S_IXGRP;
  FsResult<Attr> attr = co_await server->vfs().PeekAttr(ino);
  if (!attr.ok()) {
    co_return attr.error();
  }
  if ((attr->mode & S_ISUID) == 0 && (attr->mode & kGroupRuns) != kGroupRuns) {
    co_return Errno();
  }
  SetAttrRequest change;
  change.kill_suid_sgid = true;
  attr = co_await server->vfs().SetAttr(ino, change, who);
  if (!attr.ok()) {
    co_return attr.error();
  }
  server->InvalidateAttributes(ino);  // before the answer: nobody may run it as it was
  co_return Errno();
}

uint32_t StorableMode(const IdMap& ids, uint32_t mode) {
  return ids.is_identity() || S_ISDIR(mode) ? mode : mode & ~uint32_t{S_ISUID | S_ISGID};
}

Errno CheckFileType(const IdMap& ids, uint32_t mode) {
  return !ids.is_identity() && (S_ISCHR(mode) || S_ISBLK(mode)) ? EPERM : 0;
}

Task<FsResult<uint32_t>> Disarm(FuseServer* server, Ino ino, Credentials who) {
  assert(!server->ids().is_identity());
  KVFS_CO_ASSIGN_OR_RETURN(const Attr attr, co_await server->vfs().PeekAttr(ino));
  KVFS_CO_RETURN_IF_ERROR(CheckFileType(server->ids(), attr.mode));
  if (const uint32_t mode = StorableMode(server->ids(), attr.mode); mode != attr.mode) {
    const SetAttrRequest change{.set_mode = true, .mode = mode & ALLPERMS};
    const FsResult<Attr> changed = co_await server->vfs().SetAttr(ino, change, who);
    if (!changed.ok()) {
      co_return changed.error();
    }
    server->InvalidateAttributes(ino);
  }
  // Reading first spares most files a commit.
  const Bytes name(kCapabilityName);
  const FsResult<Bytes> capabilities = co_await server->vfs().GetXattr(ino, name);
  Errno error = capabilities.ok() ? Errno() : capabilities.error();
  if (capabilities.ok()) {
    error = co_await server->vfs().RemoveXattr(ino, name);
  }
  if (!error.ok() && error != ENODATA) {
    co_return error;
  }
  const uint32_t type = attr.mode & S_IFMT;
  co_return type;
}

}  // namespace kvfs::fs
