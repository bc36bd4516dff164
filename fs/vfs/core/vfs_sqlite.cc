// VfsImpl: gives a SQLite database in WAL mode to one mount at a time (lock/sqlite_locks.h).

#include "fs/meta/model/sqlite_format.h"
#include "fs/vfs/core/vfs_impl.h"
#include "fs/vfs/file/content_reader.h"
#include "fs/vfs/lock/sqlite_locks.h"

namespace kvfs::fs {

Task<FsResult<bool>> VfsImpl::MayUseWal(InodeRef database) {
  const auto pieces = co_await files_->Read(database, 0, sqlite_locks::kHeaderBytes);
  if (!pieces.ok()) {
    co_return pieces.error();
  }
  co_return sqlite_locks::MayUseWal(JoinPieces(*pieces));
}

// SQLite need not sync a transaction. One that is only buffered would be dropped if its version
// lost.
Task<Errno> VfsImpl::FlushTransaction(InodeRef wal, uint64_t handle, uint64_t end) {
  KVFS_CO_ASSIGN_OR_RETURN(const auto header,
                           co_await files_->Read(wal, 0, sqlite::kWalHeaderBytes));
  const std::optional<uint64_t> start = sqlite::FrameEndingAt(JoinPieces(header), end);
  bool is_commit = false;
  if (start.has_value()) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto frame,
                             co_await files_->Read(wal, *start, sqlite::kFrameHeaderBytes));
    is_commit = sqlite::IsCommitFrame(JoinPieces(frame));
  }
  if (!is_commit) {
    co_return Errno(IsStale(handle) ? ESTALE : 0);  // the reads may have seen the winner
  }
  co_return co_await Flush(wal.ino, handle, 0);
}

// The header may be outdated when the pending byte is locked. That lock refreshes it and keeps
// writers out, so it is exact for the lock on the shared range, which decides.
Task<Errno> VfsImpl::LockDatabase(InodeRef database, FileLock wanted) {
  const bool has_stale_handles = fence_.HasStaleHandles(database.ino);
  // Without other users the journal mode makes no difference, which saves reading the header.
  const bool seems_unused = !has_stale_handles && !locks_->WasLockedElsewhere(database.ino);
  if (seems_unused) {
    const Errno set = co_await locks_->Set(database, wanted, nullptr, sqlite_locks::kSharedRange);
    if (set != Errno(EAGAIN)) {
      co_return set;
    }
  }
  const FsResult<bool> is_wal = co_await MayUseWal(database);
  if (!is_wal.ok()) {
    co_return is_wal.error();
  }
  if (!*is_wal) {
    co_return co_await locks_->Set(database, wanted, nullptr);
  }
  // A stale connection would share its mapping of the WAL index with the new one.
  if (seems_unused || has_stale_handles) {
    co_return Errno(EAGAIN);
  }
  co_return co_await locks_->Set(database, wanted, nullptr, sqlite_locks::kSharedRange);
}

void VfsImpl::NoteCompanion(Ino ino, uint64_t handle) {
  if (locks_ == nullptr) {
    return;
  }
  const auto file = handles_.Find(handle);
  for (const EntryName& entry : kernel_.names().NamesOf(ino)) {
    NoteLmdbData(entry, file->ref);
    file->begins_work = file->begins_work || units::IsWorkName(entry.name);
    const auto name = sqlite::ParseCompanion(entry.name);
    if (!name.has_value()) {
      continue;
    }
    const Ino database = kernel_.names().InodeAt({entry.parent, name->database});
    const bool is_in_use = fence_.AddCompanion(database, name->kind, file->ref);
    file->is_wal = is_in_use && name->kind == sqlite::Companion::kWal;
    if (is_in_use && name->kind == sqlite::Companion::kWalIndex) {
      file->is_wal_index = true;
      // Locks that a dead mount has left on the index would make SQLite trust its content.
      locks_->MakeLocal(file->ref);
    }
  }
}

}  // namespace kvfs::fs
