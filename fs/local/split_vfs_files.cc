// The calls of SplitVfsImpl on one inode: its attributes, handles, content and locks.
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "fs/local/split_vfs_impl.h"
#include "fs/model/posix.h"

namespace kvfs::fs {

// ---- Attributes ----

Task<FsResult<Attr>> SplitVfsImpl::PeekAttr(Ino ino) {
  return OnFile(ino, 0, [this](Ino file, uint64_t /*handle*/) { return PeekStored(file); });
}

Task<FsResult<Attr>> SplitVfsImpl::PeekStored(Ino ino) {
  return Shown(IsLocalIno(ino), Of(ino)->PeekAttr(InoInStore(ino)));
}

Task<FsResult<Attr>> SplitVfsImpl::GetAttr(Ino ino) {
  return OnFile(ino, 0, [this](Ino file, uint64_t /*handle*/) {
    return Shown(IsLocalIno(file), Of(file)->GetAttr(Stored(file)));
  });
}

Task<FsResult<Attr>> SplitVfsImpl::SetAttr(Ino ino, SetAttrRequest request, Credentials who,
                                           uint64_t handle) {
  return OnFile(ino, handle, [=, this](Ino file, uint64_t open) {
    auto held = FindPrivate(file);
    return Shown(IsLocalIno(file),
                 held != nullptr ? private_.SetAttr(std::move(held), request, who)
                                 : Of(file)->SetAttr(Stored(file), request, who, Plain(open)));
  });
}

Task<Errno> SplitVfsImpl::SetXattr(Ino ino, Bytes name, Bytes value, int flags, bool kill_sgid) {
  return OnFile(ino, 0, [=, this](Ino file, uint64_t /*handle*/) {
    return Of(file)->SetXattr(Stored(file), name, value, flags, kill_sgid);
  });
}

Task<FsResult<Bytes>> SplitVfsImpl::GetXattr(Ino ino, Bytes name) {
  return OnFile(ino, 0, [=, this](Ino file, uint64_t /*handle*/) {
    return Of(file)->GetXattr(Stored(file), name);
  });
}

Task<FsResult<std::vector<Bytes>>> SplitVfsImpl::ListXattrs(Ino ino) {
  return OnFile(
      ino, 0, [this](Ino file, uint64_t /*handle*/) { return Of(file)->ListXattrs(Stored(file)); });
}

Task<Errno> SplitVfsImpl::RemoveXattr(Ino ino, Bytes name) {
  return OnFile(ino, 0, [=, this](Ino file, uint64_t /*handle*/) {
    return Of(file)->RemoveXattr(Stored(file), name);
  });
}

// ---- Opening and closing ----

Task<FsResult<CreateReply>> SplitVfsImpl::CreateUnnamed(Ino ino, uint32_t mode, int flags,
                                                        Credentials who) {
  return Shown(IsLocalIno(ino), Of(ino)->CreateUnnamed(Stored(ino), mode, flags, who));
}

Task<FsResult<OpenReply>> SplitVfsImpl::Open(Ino ino, int flags, PathAttempt attempt,
                                             Credentials who) {
  return (flags & O_TRUNC) != 0 && !lists_.IsKnownAbsent(kRootIno)
             ? OpenAfterLists(ino, flags, attempt, who)
             : OpenFile(ino, flags, attempt, who);
}

// The file may be a list that no name has needed yet, and that is about to be spoilt.
Task<FsResult<OpenReply>> SplitVfsImpl::OpenAfterLists(Ino ino, int flags, PathAttempt attempt,
                                                       Credentials who) {
  (void)co_await lists_.Get(kRootIno);  // the next new name meets the same error
  co_return co_await OpenFile(ino, flags, attempt, who);
}

Task<FsResult<OpenReply>> SplitVfsImpl::OpenFile(Ino ino, int flags, PathAttempt attempt,
                                                 Credentials who) {
  auto moved = moved_.FindOpen(ino);
  return moved != nullptr ? OpenMoved(std::move(moved), flags, attempt, who)
                          : OpenStored(ino, flags, attempt, who);
}

Task<FsResult<OpenReply>> SplitVfsImpl::OpenStored(Ino ino, int flags, PathAttempt attempt,
                                                   Credentials who) {
  auto held = FindPrivate(ino);
  return held != nullptr ? private_.Open(std::move(held), flags, attempt, who)
                         : Shown(IsLocalIno(ino), Of(ino)->Open(Stored(ino), flags, attempt, who));
}

Task<Errno> SplitVfsImpl::Release(Ino ino, uint64_t handle) {
  if (IsLocalIno(ino)) {
    locks_.Release(ino, handle);
  }
  auto moved = moved_.FindOpen(ino);
  return moved != nullptr ? ReleaseMoved(std::move(moved), handle) : ReleaseStored(ino, handle);
}

Task<Errno> SplitVfsImpl::ReleaseStored(Ino ino, uint64_t handle) {
  auto held = private_.Find(ino);
  return held != nullptr ? private_.Release(std::move(held), handle)
                         : Of(ino)->Release(Stored(ino), Plain(handle));
}

// The kernel's handle is one of the original, which counts the opens and carries the locks.
Task<FsResult<OpenReply>> SplitVfsImpl::OpenMoved(MovedFile file, int flags, PathAttempt attempt,
                                                  Credentials who) {
  const auto guard = co_await file->mutex.Lock();
  const Ino ino = file->original->ino;
  if (file->copy != nullptr && (flags & O_TRUNC) != 0) {
    const Ino copy = file->copy->ino;
    const SetAttrRequest empty{.set_size = true};
    const auto emptied = co_await Of(copy)->SetAttr(Stored(copy), empty, who);
    if (!emptied.ok()) {
      co_return emptied.error();
    }
  }
  KVFS_CO_ASSIGN_OR_RETURN(OpenReply open, co_await OpenStored(ino, flags, attempt, who));
  open.keep_cache = false;  // another machine may have changed the copy
  co_return open;
}

Task<Errno> SplitVfsImpl::ReleaseMoved(MovedFile file, uint64_t handle) {
  auto guard = co_await file->mutex.Lock();
  const Ino ino = file->original->ino;
  const Errno released = co_await ReleaseStored(ino, handle);
  if (file->copy == nullptr) {
    co_return released;
  }
  guard.Release();
  co_return co_await moved_.EndIfUnused(file.get(), /*awaits_retries=*/true);
}

// ---- Content ----

Task<FsResult<ReadPieces>> SplitVfsImpl::Read(Ino ino, uint64_t handle, uint64_t offset,
                                              uint64_t size) {
  return InStore(&Vfs::Read, ino, handle, offset, size);
}

Task<FsResult<uint64_t>> SplitVfsImpl::Write(Ino ino, uint64_t handle, uint64_t offset, Bytes data,
                                             WriteOptions options) {
  return OnFile(ino, handle, [=, this, data = std::move(data)](Ino file, uint64_t open) mutable {
    const uint64_t end = offset + data.size();
    return ChangeContent(
        file, open, end, [=, this, data = std::move(data)](StoredHandle to) mutable {
          return to.store->Write(to.ino, to.handle, offset, std::move(data),
                                 to.store == shared_.get() ? options : WriteOptions());
        });
  });
}

Task<Errno> SplitVfsImpl::Flush(Ino ino, uint64_t handle, uint32_t pid) {
  const Errno flushed = co_await InStore(&Vfs::Flush, ino, handle, pid);
  lists_.NoteContent(ino);
  co_return flushed;
}

Task<Errno> SplitVfsImpl::Fallocate(Ino ino, uint64_t handle, int mode, uint64_t offset,
                                    uint64_t size) {
  return OnFile(ino, handle, [=, this](Ino file, uint64_t open) {
    return ChangeContent(file, open, offset + size, [=](StoredHandle to) {
      return to.store->Fallocate(to.ino, to.handle, mode, offset, size);
    });
  });
}

Task<FsResult<uint64_t>> SplitVfsImpl::Seek(Ino ino, uint64_t handle, uint64_t offset, int whence) {
  return InStore(&Vfs::Seek, ino, handle, offset, whence);
}

// After EXDEV the kernel copies the bytes itself.
Task<FsResult<uint64_t>> SplitVfsImpl::CopyRange(Ino from, uint64_t from_offset, Ino to,
                                                 uint64_t to_offset, uint64_t size,
                                                 CopyHandles handles) {
  const auto is_in_place = [this](Ino ino) {
    return moved_.FindOpen(ino) == nullptr && private_.Find(ino) == nullptr;
  };
  return Of(from) == Of(to) && is_in_place(from) && is_in_place(to)
             ? Of(to)->CopyRange(Stored(from), from_offset, Stored(to), to_offset, size,
                                 {.from = Plain(handles.from), .to = Plain(handles.to)})
             : Ready<FsResult<uint64_t>>(Errno(EXDEV));
}

Task<Errno> SplitVfsImpl::Fsync(Ino ino, uint64_t handle, bool data_only) {
  Task<Errno> syncing = InStore(&Vfs::Fsync, ino, handle, data_only);
  return private_.any() && !IsLocalIno(ino) ? ThenSyncBoth(std::move(syncing)) : std::move(syncing);
}

// A private file has its name in one store and its content in the other, and fsync(2) covers all
// earlier changes.
Task<Errno> SplitVfsImpl::ThenSyncBoth(Task<Errno> syncing) {
  const Errno synced = co_await syncing;
  KVFS_CO_RETURN_IF_ERROR(synced);
  co_return co_await FsyncDirectory(kRootIno);
}

Task<Errno> SplitVfsImpl::FsyncDirectory(Ino ino) {
  if (!IsLocalIno(ino) && shadows_.vfs() != nullptr) {
    private_.NoteSync();
    const Errno synced = co_await shadows_.vfs()->FsyncDirectory(kRootIno);
    KVFS_CO_RETURN_IF_ERROR(synced);
  }
  co_return co_await Of(ino)->FsyncDirectory(Stored(ino));
}

// ---- Locks ----

Task<FsResult<std::optional<FileLock>>> SplitVfsImpl::TestLock(Ino ino, LockRequest request) {
  return IsLocalIno(ino) ? Ready<FsResult<std::optional<FileLock>>>(locks_.Test(ino, request))
                         : shared_->TestLock(ino, request);
}

Task<Errno> SplitVfsImpl::SetLock(Ino ino, uint64_t handle, LockRequest request,
                                  std::shared_ptr<LockWait> wait) {
  return IsLocalIno(ino) ? locks_.Set(ino, handle, request, wait)
                         : OnceShared<Errno>(ino, [=, this] {
                             return shared_->SetLock(ino, handle, request, wait);
                           });
}

Task<Errno> SplitVfsImpl::ClearLock(Ino ino, uint64_t handle, LockRequest request) {
  if (!IsLocalIno(ino)) {
    return shared_->ClearLock(ino, handle, std::move(request));
  }
  locks_.Clear(ino, request);
  return Ready(Errno());
}

Task<void> SplitVfsImpl::DropLocks(Ino ino, uint64_t owner) {
  if (IsLocalIno(ino)) {
    locks_.Clear(ino, {.owner = owner});
  }
  return Of(ino)->DropLocks(InoInStore(ino), owner);
}

void SplitVfsImpl::EndLockWaits() {
  locks_.EndWaits();
  shared_->EndLockWaits();
}

}  // namespace kvfs::fs
