// VfsImpl: gives an LMDB database to one mount at a time (lock/lmdb_locks.h).

#include "fs/vfs/core/vfs_impl.h"
#include "fs/vfs/lock/lmdb_locks.h"

namespace kvfs::fs {

std::optional<EntryName> VfsImpl::LmdbDataOf(Ino ino, const FileLock& wanted) {
  if (!lmdb_locks::IsUseLock(wanted)) {
    return std::nullopt;
  }
  for (const EntryName& entry : kernel_.names().NamesOf(ino)) {
    if (auto data = DatabaseOf(entry.name, FileRole::kLmdbLock)) {
      return EntryName{entry.parent, std::move(*data)};
    }
  }
  return std::nullopt;
}

// The read lock must not wait for another mount either: the process would then trust the mutexes
// and the transaction number which that mount has left in the file.
Task<Errno> VfsImpl::LockLmdb(OpenFile* file, Bytes data_name, FileLock wanted,
                              std::shared_ptr<LockWait> wait) {
  const Ino ino = file->ref.ino;
  if (wanted.exclusive) {
    file->lacks_lmdb_write_lock = true;
  }
  if (wanted.exclusive || !file->lacks_lmdb_write_lock) {
    co_return co_await locks_->Set(file->ref, wanted, std::move(wait));
  }
  if (locks_->HoldsAny(ino) || locks_->IsOwn(ino)) {
    co_return co_await locks_->Set(file->ref, wanted, std::move(wait), lmdb_locks::kUseRange);
  }
  if (options_.locks.warn && last_refused_lmdb_.exchange(ino) != ino) {
    options_.locks.warn("refused to open the LMDB database " + data_name +
                        ", which another machine is using; close it there and try again");
  }
  co_return Errno(EAGAIN);
}

// A process that only reads opens the data file before it takes the lock.
Task<Errno> VfsImpl::WatchLmdbData(Ino lock_file, EntryName entry) {
  const std::optional<InodeRef> data = inodes_.Find(kernel_.names().InodeAt(entry));
  if (!data.has_value() || !open_set_.IsOpen(data->ino)) {
    co_return Errno();
  }
  const Errno refreshed = co_await kernel_.Revalidate(*data);
  if (refreshed.ok()) {
    fence_.AddCompanion(lock_file, FileRole::kLmdbData, *data);
  }
  co_return refreshed;
}

void VfsImpl::NoteLmdbData(const EntryName& entry, InodeRef ref) {
  for (Bytes& name : NamesBeside(entry.name, FileRole::kLmdbLock)) {
    if (const Ino lock_file = kernel_.names().InodeAt({entry.parent, std::move(name)})) {
      fence_.AddCompanion(lock_file, FileRole::kLmdbData, ref);
    }
  }
}

}  // namespace kvfs::fs
