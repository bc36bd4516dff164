#include "fs/admin/stand_ins.h"

#include "fs/model/posix.h"

namespace kvfs::fs {
namespace {

// Adds the clone to `clones`, also if it fails afterwards.
Task<FsResult<StandIn>> MakeStandIn(client::Client* client, Vfs* vfs, InodeRef file,
                                    std::vector<CreateReply>* clones) {
  KVFS_CO_ASSIGN_OR_RETURN(const Attr attr, co_await vfs->PeekAttr(file.ino));
  const Credentials owner{.uid = attr.uid, .gid = attr.gid};
  KVFS_CO_ASSIGN_OR_RETURN(
      const CreateReply clone,
      co_await vfs->CreateUnnamed(kRootIno, S_IRUSR, O_WRONLY | O_EXCL, owner));
  clones->push_back(clone);
  uint64_t size = 0;
  for (uint64_t copied = 1; copied > 0 && size < attr.size; size += copied) {
    KVFS_CO_ASSIGN_OR_RETURN(
        copied, co_await vfs->CopyRange(file.ino, size, clone.attr.ino, size, attr.size - size));
  }
  KVFS_CO_RETURN_IF_ERROR(co_await vfs->Flush(clone.attr.ino, clone.open.handle));
  KVFS_CO_ASSIGN_OR_RETURN(const LoadedInode inode, co_await LoadInode(client, file));
  StandIn stand_in{.record = inode.record, .clone = {.ino = clone.attr.ino, .home = kRootIno}};
  stand_in.record.set_size(size);
  KVFS_CO_ASSIGN_OR_RETURN(stand_in.xattrs, co_await history::ReadXattrs(client, &inode));
  co_return stand_in;
}

}  // namespace

Task<FsResult<StandIns>> WithStandIns(client::Client* client, Vfs* vfs,
                                      std::function<Task<Errno>()> use) {
  StandIns stand_ins;
  std::vector<CreateReply> clones;
  Errno done;
  for (const InodeRef file : vfs->HeldFiles()) {
    const FsResult<StandIn> stand_in = co_await MakeStandIn(client, vfs, file, &clones);
    if (stand_in.ok()) {
      stand_ins.emplace(file.ino, *stand_in);
      continue;
    }
    const bool is_closed = stand_in.error() == Errno(ESTALE);
    // A temporary file may be the next version of a local one, so it must not enter the shared
    // store.
    const bool is_private = stand_in.error() == Errno(EXDEV);
    if (done.ok() && !is_closed && !is_private) {
      done = stand_in.error();
    }
  }
  if (done.ok()) {
    done = co_await use();
  }
  for (const CreateReply& clone : clones) {
    const Errno released = co_await vfs->Release(clone.attr.ino, clone.open.handle);
    done = done.ok() ? released : done;
    vfs->Forget(clone.attr.ino, 1);
  }
  KVFS_CO_RETURN_IF_ERROR(done);
  co_return stand_ins;
}

}  // namespace kvfs::fs
