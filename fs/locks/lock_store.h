// LockStore: reads and writes the item that holds a file's locks for all mounts. Owned by the
// LockManager. Thread-safe.
#pragma once

#include <atomic>
#include <functional>
#include <utility>

#include "fs/locks/lock_table.h"
#include "fs/locks/own_entry.h"
#include "fs/model/errno.h"
#include "fs/model/mount_policy.h"

namespace kvfs::fs {

// Each lost race means that another mount has advanced, so more than this in a row is a bug.
inline constexpr int kMaxLockAttempts = 1000;

class LockStore {
 public:
  explicit LockStore(LockTable* table) : table_(table) {}

  // See LockManager::SetLossListener.
  void SetLossListener(std::function<void(Ino)> listener) { on_loss_ = std::move(listener); }
  // Has another mount that keeps the locks write them into the item. EAGAIN: it has not.
  Task<Errno> HaveTold(LockedFilePtr file);
  // Whether this machine's copy of the item has an entry of this mount.
  Task<FsResult<bool>> HasOwnEntry(InodeRef ref);

  // REQUIRES for the rest: file->storing held.

  // With `may_be_old`, a local-first mount asks no other machine.
  Task<Errno> Read(LockedFile* file, bool may_be_old = false);
  // How file->record differs from the item: not at all, by revoked locks, or by a request for kept
  // ones.
  enum class Others : uint8_t { kSame, kFewer, kAsked };
  // Writes the item with `mine` as this mount's locks. EAGAIN: another mount has changed it.
  Task<Errno> Write(LockedFile* file, LockList mine, Others others);
  // Writes file->mine, and retries after a lost race.
  Task<Errno> WriteMine(LockedFile* file);
  // Does that if this machine's copy of the item has an outdated entry of this mount.
  Task<Errno> CorrectOwnEntry(LockedFile* file);
  // Removes the session's locks from file->record if its lease is over, and returns whether it was.
  // Otherwise it may lower `*again_micros`, the time until the next look.
  bool TakeAway(LockedFile* file, uint64_t session, int64_t* again_micros);

 private:
  struct Stored {
    LockRecord record;
    client::VersionId version;
  };

  EntryOwner self() const;
  // Reads the item as the client shows it.
  Task<FsResult<Stored>> Load(InodeRef ref);
  // Fetches the journals of the machines that answer soon. A machine without a majority records a
  // revocation only there, so a renewal would succeed in spite of it.
  Task<void> FetchRevocations();
  // Brings a local-first mount's copy of the item up to date.
  Task<Status> RefreshReplica(LockedFile* file);
  void NoteLoss(LockedFile* file);
  // Replaces the item with `next`. `keep`: it says that this mount keeps the locks.
  Task<Errno> Store(LockedFile* file, LockRecord next, bool keep);
  // One attempt of HaveTold(). It takes file->storing itself.
  Task<Errno> AskToTell(LockedFile* file, bool* is_told, int64_t* again_micros);

  LockTable* const table_;
  const LockOptions& options_ = table_->options;
  client::Client* const client_ = table_->client;
  const MountPolicy policy_ = PolicyOf(/*is_shared=*/true, client_);
  const env::Env env_ = table_->env;
  const uint64_t session_ = table_->session;
  std::function<void(Ino)> on_loss_;
  std::atomic<uint64_t> renewals_{1};
};

}  // namespace kvfs::fs
