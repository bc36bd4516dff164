#include "fs/mount/open/database_access.h"

#include "fs/files/content_reader.h"
#include "fs/locks/lmdb_locks.h"
#include "fs/locks/sqlite_locks.h"
#include "fs/model/sqlite_format.h"
#include "fs/programs/unit_keeper.h"

namespace kvfs::fs {

Task<FsResult<bool>> DatabaseAccess::MayUseWal(InodeRef database) {
  const auto pieces = co_await parts_.files->Read(database, 0, sqlite_locks::kHeaderBytes);
  if (!pieces.ok()) {
    co_return pieces.error();
  }
  co_return sqlite_locks::MayUseWal(JoinPieces(*pieces));
}

Task<FsResult<bool>> DatabaseAccess::EndsTransaction(InodeRef wal, uint64_t end) {
  KVFS_CO_ASSIGN_OR_RETURN(const auto header,
                           co_await parts_.files->Read(wal, 0, sqlite::kWalHeaderBytes));
  const std::optional<uint64_t> start = sqlite::FrameEndingAt(JoinPieces(header), end);
  if (!start.has_value()) {
    co_return false;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto frame,
                           co_await parts_.files->Read(wal, *start, sqlite::kFrameHeaderBytes));
  co_return sqlite::IsCommitFrame(JoinPieces(frame));
}

// The header may be outdated when the pending byte is locked. That lock refreshes it and keeps
// writers out, so it is exact for the lock on the shared range, which decides.
Task<Errno> DatabaseAccess::LockSqlite(InodeRef database, FileLock wanted) {
  const bool has_stale_handles = parts_.fence->HasStaleHandles(database.ino);
  // Without other users the journal mode makes no difference, which saves reading the header.
  const bool seems_unused = !has_stale_handles && !parts_.locks->WasLockedElsewhere(database.ino);
  if (seems_unused) {
    const Errno set =
        co_await parts_.locks->Set(database, wanted, nullptr, sqlite_locks::kSharedRange);
    if (set != Errno(EAGAIN)) {
      co_return set;
    }
  }
  const FsResult<bool> is_wal = co_await MayUseWal(database);
  if (!is_wal.ok()) {
    co_return is_wal.error();
  }
  if (!*is_wal) {
    co_return co_await parts_.locks->Set(database, wanted, nullptr);
  }
  // A stale connection would share its mapping of the WAL index with the new one.
  if (seems_unused || has_stale_handles) {
    co_return Errno(EAGAIN);
  }
  co_return co_await parts_.locks->Set(database, wanted, nullptr, sqlite_locks::kSharedRange);
}

void DatabaseAccess::NoteCompanion(Ino ino, uint64_t handle) {
  if (parts_.locks == nullptr) {
    return;
  }
  const auto file = parts_.handles->Find(handle);
  for (const EntryName& entry : parts_.kernel->names().NamesOf(ino)) {
    NoteLmdbData(entry, file->ref);
    file->holds_work = file->holds_work || units::IsWorkName(entry.name);
    const auto name = sqlite::ParseCompanion(entry.name);
    if (!name.has_value()) {
      continue;
    }
    const Ino database = parts_.kernel->names().InodeAt({entry.parent, name->database});
    const bool is_in_use = parts_.fence->AddCompanion(database, name->kind, file->ref);
    file->is_wal = is_in_use && name->kind == sqlite::Companion::kWal;
    if (is_in_use && name->kind == sqlite::Companion::kWalIndex) {
      file->is_wal_index = true;
      // Locks that a dead mount has left on the index would make SQLite trust its content.
      parts_.locks->MakeLocal(file->ref);
    }
  }
}

std::optional<EntryName> DatabaseAccess::LmdbDataOf(Ino ino, const FileLock& wanted) {
  if (!lmdb_locks::IsUseLock(wanted)) {
    return std::nullopt;
  }
  for (const EntryName& entry : parts_.kernel->names().NamesOf(ino)) {
    if (auto data = DatabaseOf(entry.name, FileRole::kLmdbLock)) {
      return EntryName{entry.parent, std::move(*data)};
    }
  }
  return std::nullopt;
}

// The read lock must not wait for another mount either: the process would then trust the mutexes
// and the transaction number which that mount has left in the file.
Task<Errno> DatabaseAccess::LockLmdb(OpenFile* file, Bytes data_name, FileLock wanted,
                                     std::shared_ptr<LockWait> wait) {
  const Ino ino = file->ref.ino;
  if (wanted.exclusive) {
    file->lacks_lmdb_write_lock = true;
  }
  if (wanted.exclusive || !file->lacks_lmdb_write_lock) {
    co_return co_await parts_.locks->Set(file->ref, wanted, std::move(wait));
  }
  if (parts_.locks->HoldsAny(ino) || parts_.locks->IsOwn(ino)) {
    co_return co_await parts_.locks->Set(file->ref, wanted, std::move(wait), lmdb_locks::kUseRange);
  }
  if (parts_.warn && last_refused_lmdb_.exchange(ino) != ino) {
    parts_.warn("refused to open the LMDB database " + data_name +
                ", which another machine is using; close it there and try again");
  }
  co_return Errno(EAGAIN);
}

// A process that only reads opens the data file before it takes the lock.
Task<Errno> DatabaseAccess::WatchLmdbData(Ino lock_file, EntryName entry) {
  const std::optional<InodeRef> data = parts_.inodes->Find(parts_.kernel->names().InodeAt(entry));
  if (!data.has_value() || !parts_.open_set->IsOpen(data->ino)) {
    co_return Errno();
  }
  const Errno refreshed = co_await parts_.kernel->Revalidate(*data);
  if (refreshed.ok()) {
    parts_.fence->AddCompanion(lock_file, FileRole::kLmdbData, *data);
  }
  co_return refreshed;
}

void DatabaseAccess::NoteLmdbData(const EntryName& entry, InodeRef ref) {
  for (Bytes& name : NamesBeside(entry.name, FileRole::kLmdbLock)) {
    if (const Ino lock_file = parts_.kernel->names().InodeAt({entry.parent, std::move(name)})) {
      parts_.fence->AddCompanion(lock_file, FileRole::kLmdbData, ref);
    }
  }
}

}  // namespace kvfs::fs
