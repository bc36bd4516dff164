#include "fs/local/vfs_sink.h"

#include <algorithm>
#include <cassert>

#include "fs/model/posix.h"

namespace kvfs::fs::vfs_sink {

Task<FsResult<NodeReply>> Make(Vfs* vfs, Ino directory, Bytes name, Attr original, Bytes target) {
  const Credentials owner{.uid = original.uid, .gid = original.gid};
  const uint32_t type = original.mode & S_IFMT;
  if (S_ISDIR(type)) {
    return vfs->MakeDirectory(directory, std::move(name), S_IRWXU, owner);
  }
  if (S_ISLNK(type)) {
    return vfs->MakeSymlink(directory, std::move(name), std::move(target), owner);
  }
  return vfs->MakeNode(directory, std::move(name), type | S_IRUSR | S_IWUSR, original.rdev, owner);
}

Task<FsResult<Content>> Content::Open(Vfs* vfs, Ino file) {
  KVFS_CO_ASSIGN_OR_RETURN(const OpenReply open,
                           co_await vfs->Open(file, O_WRONLY, PathAttempt::kRepeated));
  co_return Content(vfs, file, open.handle);
}

Task<Errno> Content::Write(uint64_t offset, Bytes bytes) {
  KVFS_CO_ASSIGN_OR_RETURN(const uint64_t size,
                           co_await vfs_->Write(file_, handle_, offset, std::move(bytes)));
  end_ = std::max(end_, offset + size);
  co_return Errno();
}

Task<Errno> Content::Close(uint64_t size) {
  assert(handle_ != 0 && "it is closed once");
  Errno done;
  if (end_ < size) {  // it ends in a hole
    const auto grown = co_await vfs_->SetAttr(file_, {.set_size = true, .size = size}, {});
    done = grown.ok() ? Errno() : grown.error();
  }
  if (done.ok()) {
    done = co_await vfs_->Flush(file_, handle_);
  }
  const Errno released = co_await vfs_->Release(file_, std::exchange(handle_, 0));
  co_return done.ok() ? released : done;
}

Task<Errno> SetAttributes(Vfs* vfs, Ino copy, Attr original, std::map<Bytes, Bytes> xattrs) {
  // The owner comes first, since a change of it clears capabilities and the setuid bit.
  KVFS_CO_ASSIGN_OR_RETURN(const Attr made, co_await vfs->PeekAttr(copy));
  if (made.uid != original.uid || made.gid != original.gid) {
    const SetAttrRequest owner{
        .set_uid = true, .set_gid = true, .uid = original.uid, .gid = original.gid};
    KVFS_CO_ASSIGN_OR_RETURN(std::ignore, co_await vfs->SetAttr(copy, owner, {}));
  }
  // The mode would bring the entries of an inherited ACL into force.
  KVFS_CO_ASSIGN_OR_RETURN(const auto inherited, co_await vfs->ListXattrs(copy));
  for (const Bytes& name : inherited) {
    KVFS_CO_RETURN_IF_ERROR(co_await vfs->RemoveXattr(copy, name));
  }
  for (const auto& [name, value] : xattrs) {
    KVFS_CO_RETURN_IF_ERROR(co_await vfs->SetXattr(copy, name, value, 0, /*kill_sgid=*/false));
  }
  const SetAttrRequest rest{.set_mode = !S_ISLNK(original.mode),
                            .set_atime = true,
                            .set_mtime = true,
                            .mode = original.mode & ALLPERMS,
                            .atime = original.atime,
                            .mtime = original.mtime};
  KVFS_CO_ASSIGN_OR_RETURN(std::ignore, co_await vfs->SetAttr(copy, rest, {}));
  co_return Errno();
}

}  // namespace kvfs::fs::vfs_sink
