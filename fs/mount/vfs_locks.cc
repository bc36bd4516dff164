// VfsImpl: locks.

#include <utility>

#include "fs/mount/vfs_impl.h"

namespace kvfs::fs {
namespace {

FileLock ToLock(const LockRequest& request, LockOwner owner) {
  FileLock lock;
  lock.owner = owner;
  lock.exclusive = request.exclusive;
  lock.begin = request.begin;
  lock.last = request.last;
  lock.pid = request.pid;
  return lock;
}

}  // namespace

Task<FsResult<std::optional<FileLock>>> VfsImpl::TestLock(Ino ino, LockRequest request) {
  auto ref = Ref(ino);
  if (!ref.ok()) {
    co_return ref.error();
  }
  if (locks_ == nullptr) {
    co_return Errno(ENOSYS);
  }
  const FileLock wanted = ToLock(request, locks_->Owner(request.owner, request.kind));
  auto found = co_await locks_->Test(*ref, wanted);
  co_return found;
}

Task<Errno> VfsImpl::SetLock(Ino ino, uint64_t handle, LockRequest request,
                             std::shared_ptr<LockWait> wait) {
  CountOperation();
  auto file = handles_.Find(handle);
  if (file == nullptr) {
    co_return EBADF;
  }
  if (locks_ == nullptr) {
    co_return ENOSYS;
  }
  files_->EndReading(file->ref.ino, file->file);  // the holder must see the latest content
  if (files_->HoldOf(ino) == HoldKind::kNewFile) {  // else others would lock a file of their own
    const Errno shown = co_await files_->EndHold(file->ref, file->file);
    KVFS_CO_RETURN_IF_ERROR(shown);
  }
  const LockOwner owner = locks_->Owner(request.owner, request.kind);
  co_await locks_->UseHandle(file->ref, owner, handle);
  const FileLock wanted = ToLock(request, owner);
  const LockList before = locks_->HeldBy(ino, owner);
  const bool is_database =
      wait == nullptr && !file->is_stale && sqlite_locks::BeginsAccess(wanted, before);
  const std::optional<EntryName> lmdb_data = databases_.LmdbDataOf(ino, wanted);
  Task<Errno> setting =
      is_database ? databases_.LockSqlite(file->ref, wanted)
      : lmdb_data ? databases_.LockLmdb(file.get(), lmdb_data->name, wanted, std::move(wait))
                  : locks_->Set(file->ref, wanted, std::move(wait));
  Errno outcome = co_await setting;
  if (!outcome.ok()) {
    co_return outcome;
  }
  if (!locks_->IsOwn(ino) && !file->is_wal_index) {
    // A lock over stale content would lose updates.
    outcome = co_await locks_->CatchUp(ino);
    if (outcome.ok()) {
      outcome = co_await kernel_.Revalidate(file->ref);
    }
    if (outcome.ok() && policy_.kernel_keeps_until_told) {
      co_await kernel_.AwaitNames();  // the last holder may have left a journal
    }
  }
  // SQLite would retry a failed lock on its WAL index. It reports the read or write that follows.
  if (outcome.ok() && !file->is_wal_index) {
    if (file->is_stale || (is_database && IsStale(handle))) {
      outcome = ESTALE;
    } else {
      locks_->WasRead(ino);
      fence_.Watch(file->ref);
      // The refresh may have taken so long that the lock was revoked before the watch began.
      outcome = locks_->HeldBy(ino, owner).empty() && locks_->Holds(ino, owner) ? EIO : 0;
    }
  }
  if (outcome.ok() && lmdb_data.has_value() && before.empty()) {
    outcome = co_await databases_.WatchLmdbData(ino, *lmdb_data);
  }
  if (outcome.ok() && request.confirm && !request.confirm()) {
    outcome = EINTR;
  }
  if (outcome.ok()) {
    file->lacks_lmdb_write_lock = false;
  } else {
    (void)co_await locks_->Reduce(file->ref, owner, request.begin, request.last, before);
  }
  co_return outcome;
}

Task<Errno> VfsImpl::ClearLock(Ino, uint64_t handle, LockRequest request) {
  CountOperation();
  auto file = handles_.Find(handle);
  if (file == nullptr) {
    co_return EBADF;
  }
  if (locks_ == nullptr) {
    co_return ENOSYS;
  }
  const LockOwner owner = locks_->Owner(request.owner, request.kind);
  if (!locks_->Holds(file->ref.ino, owner)) {
    co_return Errno();
  }
  co_await PublishLocked(file->ref, file->file);
  const Errno cleared = co_await locks_->Clear(file->ref, owner, request.begin, request.last);
  fence_.Prune(file->ref.ino);
  co_return cleared;
}

Task<void> VfsImpl::DropLocks(Ino ino, uint64_t owner) {
  auto ref = inodes_.Find(ino);
  if (locks_ == nullptr || !ref) {
    co_return;
  }
  const LockOwner whose = locks_->Owner(owner, LockKind::kPosix);
  if (locks_->Holds(ino, whose)) {
    // A killed program closes its database before the companions.
    co_await fence_.PublishCompanions(ino);
    if (files_->HoldOf(ino).has_value()) {  // the flush has committed it
      co_await PublishLocked(*ref, 0);
    } else {
      co_await EndClosedHolds();
    }
    co_await locks_->Drop(*ref, whose);
    fence_.Prune(ino);
  }
}

Task<void> VfsImpl::DropLocksOf(InodeRef ref, uint64_t handle) {
  const LockManager::Closing closing = co_await locks_->CloseHandle(ref.ino, handle);
  if (closing.owners.empty()) {
    co_return;
  }
  co_await PublishLocked(ref, 0);
  for (const LockOwner& owner : closing.owners) {
    co_await locks_->Drop(ref, owner);
  }
  fence_.Prune(ref.ino);
}

Task<void> VfsImpl::PublishLocked(InodeRef ref, FileHandle handle) {
  co_await fence_.PublishCompanions(ref.ino);
  const Errno published = co_await files_->EndHold(ref, handle);
  if (!published.ok()) {
    fence_.NoteUnpublished(ref.ino);
  }
  co_await EndClosedHolds();
}

// A program that exits flushes all its files, and drops its locks, before it releases any.
Task<void> VfsImpl::EndClosedHolds() {
  for (const auto& [handle, file] : closing_.LikelyClosed()) {
    // The release tries again.
    (void)(co_await files_->EndHold(file, /*handle=*/0)).ok();
    closing_.NoteFinished(handle);
  }
  co_await closing_.Await();
}

bool VfsImpl::IsStale(uint64_t handle) {
  const auto file = handles_.Find(handle);
  return file != nullptr && (file->is_stale || files_->HasLost(file->ref.ino, file->file));
}

bool VfsImpl::IsFenced(uint64_t handle) {
  const auto file = handles_.Find(handle);
  return file != nullptr && file->is_stale;
}

Task<FsResult<std::optional<Bytes>>> VfsImpl::LockedOn(InodeRef ref) {
  std::optional<Bytes> machine;
  if (locks_ == nullptr) {
    co_return machine;
  }
  // Most files have no item, and reading it asks no other machine.
  const client::ItemKey key(keys::DirectoryPk(ref.home), keys::Lock(ref.ino));
  const auto item = co_await client_->Get(key);
  KVFS_CO_RETURN_IF_ERROR(ToErrno(item.status()));
  if (!item->has_value()) {
    co_return machine;
  }
  const Result<LockRecord> record = DecodeLocks(**item);
  KVFS_CO_RETURN_IF_ERROR(ToErrno(record.status()));
  for (const LockKind kind : {LockKind::kPosix, LockKind::kFlock}) {
    const FileLock all{.owner = locks_->Owner(0, kind), .exclusive = true};
    KVFS_CO_ASSIGN_OR_RETURN(const auto held, co_await locks_->Test(ref, all));
    // A lock without a session stands for a machine that does not answer.
    if (held.has_value() && held->owner.session != all.owner.session && held->owner.session != 0) {
      const auto session = record->sessions.find(held->owner.session);
      machine = session != record->sessions.end() ? session->second.machine : Bytes();
    }
  }
  co_return machine;
}

Task<Errno> VfsImpl::CatchUpWithLocks(InodeRef ref) {
  if (locks_ == nullptr) {
    co_return Errno();
  }
  // The two kinds do not exclude each other, and programs use either.
  for (const LockKind kind : {LockKind::kPosix, LockKind::kFlock}) {
    const FileLock all{.owner = locks_->Owner(0, kind), .exclusive = true};
    Errno done = co_await locks_->Set(ref, all, nullptr);
    // flock(2) needs no open for writing, so the holder can be the very program that asks.
    if (done == Errno(EAGAIN) && kind == LockKind::kFlock && locks_->HoldsAny(ref.ino)) {
      continue;
    }
    KVFS_CO_RETURN_IF_ERROR(done);
    done = co_await locks_->CatchUp(ref.ino);
    co_await locks_->Drop(ref, all.owner);
    KVFS_CO_RETURN_IF_ERROR(done);
  }
  co_return Errno();
}

env::BackgroundJob::Spec VfsImpl::RenewalSpec() {
  return {.kind = kRenewLocksJob,
          .pass = [this] { return RenewLocks(); },
          .pause_micros = options_.locks.lease_micros / 6,
          .idle_micros = [this] { return locks_->is_unused() ? env::kUntilWoken : 0; },
          .priority = env::Priority::kBackground};
}

Task<env::PassResult> VfsImpl::RenewLocks() {
  locks_->Renew();
  fence_.PruneAll();
  co_await locks_->NoteArrivals();
  co_return env::PassEnd::kUnreported;  // each renewal reports when it has ended
}

void VfsImpl::EndLockWaits() {
  if (locks_ != nullptr) {
    locks_->EndWaits();
  }
}

}  // namespace kvfs::fs
