// LockManager: the locks that this mount holds on files for its processes, against those of other
// mounts: items of the store that every mount reads and changes by transactions that assert what
// they have read (doc/decisions/0064-locks-with-leases.md).
//
// A mount renews what it holds. Whoever wants a lock that one forbids which has not been renewed
// for as long as its holder said, by his own clock, takes it away. Clocks are never compared.
//
// Where nobody else has locked a file the mount keeps its locks to itself: locking and unlocking it
// again takes no message until somebody else wants to (doc/design/filesystem.md).
//
// Owned by the Vfs. Thread-safe. A call that waits holds no thread; it is woken by what others do
// here, by Changed(), and now and then by itself.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "fs/meta/model/types.h"
#include "fs/vfs/lock/hand_overs.h"
#include "fs/vfs/lock/holding.h"
#include "fs/vfs/lock/lease.h"
#include "fs/vfs/lock/lock_list.h"
#include "fs/vfs/lock/lock_record.h"
#include "kvcore/client/api/client.h"
#include "kvcore/env/async_mutex.h"
#include "kvcore/env/completion.h"
#include "kvcore/env/env.h"
#include "kvcore/env/job_board.h"
#include "kvcore/env/task_set.h"

namespace kvfs::fs {

inline constexpr env::JobKind kRenewLocksJob{"lock-renewal", "renew file locks"};

struct LockOptions {
  // Locks of a mount that has died are free after this time. 3 s .. 1 h.
  int64_t lease_micros = 15'000'000;
  size_t max_locks = 1000;  // on one file, by all mounts; more: ENOLCK. 1 .. 10,000
  // For how long the locks of a file are kept after the last use. 0: not at all. 0 .. 1 h
  int64_t keep_micros = 5'000'000;
  // Whoever waits for another mount looks again after this time, at first and at most, if he is not
  // told. 1 ms .. 1 min.
  int64_t poll_micros = 20'000;
  int64_t most_poll_micros = 1'000'000;
  // Told, for people, of locks that were lost or taken away. May be empty.
  std::function<void(const std::string&)> warn;
  env::JobBoard* jobs = nullptr;  // may be null
};

// One call that waits for a lock. Shared by it and by whoever may end it.
class LockWait {
 public:
  // The call ends with EINTR, now or when it begins to wait. Any thread.
  void Interrupt();

 private:
  friend class LockManager;
  friend class LocalLocks;
  bool IsInterrupted();
  // False: it is interrupted.
  bool Begin(const env::Completion<bool>& wake);

  std::mutex mutex_;  // guards the rest
  bool interrupted_ = false;
  std::optional<env::Completion<bool>> wake_;
};

class LockManager {
 public:
  LockManager(const LockOptions& options, client::Client* client, env::Env env);
  LockManager(const LockManager&) = delete;
  LockManager& operator=(const LockManager&) = delete;
  ~LockManager();

  // Who asks, as an owner of this mount.
  LockOwner Owner(uint64_t owner, LockKind kind) const { return {session_, owner, kind}; }

  // A lock that forbids `wanted`.
  Task<FsResult<std::optional<FileLock>>> Test(InodeRef ref, FileLock wanted);
  // `wait` null: EAGAIN where it would have to wait. EINTR. ENOLCK: too many. EIO: the owner has
  // lost locks on this file. ESTALE: the file is gone.
  // Any lock of another mount within `unshared` also forbids it.
  Task<Errno> Set(InodeRef ref, FileLock wanted, std::shared_ptr<LockWait> wait,
                  std::optional<ByteRange> unshared = std::nullopt);
  // Whether nobody else can have had a lock on the file since WasRead.
  bool IsOwn(Ino ino) const;
  // After a Set: waits until a local-first mount has what earlier holders have written.
  Task<Errno> CatchUp(Ino ino);
  // Call it now and then, so that CatchUp() need not wait for what is written later.
  Task<void> NoteArrivals();
  // After a Set: what others had written before was read.
  void WasRead(Ino ino);
  Task<Errno> Clear(InodeRef ref, LockOwner owner, uint64_t begin, uint64_t last);
  // Like Clear, but the owner keeps what `limit` allows (LockList::Reduce). With the result of an
  // earlier HeldBy, undoes a Set.
  Task<Errno> Reduce(InodeRef ref, LockOwner owner, uint64_t begin, uint64_t last, LockList limit);
  LockList HeldBy(Ino ino, LockOwner owner) const;
  // All of the owner's on the file, and that it has lost some is forgotten.
  Task<void> Drop(InodeRef ref, LockOwner owner);
  // Cheap: whether Clear would do anything.
  bool Holds(Ino ino, LockOwner owner) const;
  bool HoldsAny(Ino ino) const;

  // Calls `listener` on finding that another mount has revoked a file's locks, while HoldingOf
  // still shows them. To be set before the first call.
  void SetLossListener(std::function<void(Ino)> listener) { on_loss_ = std::move(listener); }
  Holding HoldingOf(Ino ino) const;
  // Renews the lease on the file's locks unless it is current, which may reveal their loss. A
  // local-first mount waits only briefly, and then goes on with a broken lease instead of failing.
  // With `may_presume`, it does not wait for the renewal of a lease that has rested.
  Task<Errno> ConfirmLease(Ino ino, bool may_presume);
  // Reports that another machine may have granted the same locks while it was offline.
  void BreakLease(Ino ino);
  // Gives up all locks on the file as if they had been revoked. Returns whether there were any.
  Task<bool> Forfeit(Ino ino);
  // Whether the file's lock record names another mount: now, or when it was last seen.
  Task<FsResult<bool>> IsLockedElsewhere(InodeRef ref);
  bool WasLockedElsewhere(Ino ino) const;
  // Confines the locks of a file that has none yet to this mount, until they fall out of use.
  void MakeLocal(InodeRef ref);

  // The kernel releases a handle late, and meanwhile the same owner number may lock the file
  // through another handle: a process that opened it again, or a new open file at the old one's
  // address. So an owner's locks belong to the handle that it used last. Call before each Set.
  Task<void> UseHandle(InodeRef ref, LockOwner owner, uint64_t handle);
  struct Closing {
    std::vector<LockOwner> owners;  // to be dropped by the caller
    std::shared_ptr<void> file;     // keeps the mutex below alive
    env::AsyncMutex::Guard guard;   // UseHandle waits while it is held
  };
  Task<Closing> CloseHandle(Ino ino, uint64_t handle);

  // Others may have changed the locks on this file, or on any.
  void Changed(Ino ino);
  void ChangedAny();

  // Renews what is held, and writes what could not be written before. To be called at least every
  // third of the lease; returns at once.
  void Renew();
  // Those who wait get EINTR, and nobody can from now on.
  void EndWaits();
  // Gives everything back. Nothing may be called any more.
  Task<void> Close();

  // Whether Renew() has nothing to look after.
  bool is_unused() const;
  size_t held() const;  // locks, of this mount

 private:
  struct File;
  using FilePtr = std::shared_ptr<File>;

  FilePtr FileOf(InodeRef ref);
  FilePtr Find(Ino ino) const;
  // Keeps the file's lease from resting, or ends its rest.
  void NoteUse(const FilePtr& file);
  // REQUIRES for these four: mutex_ held.
  Presence PresenceNow() const;
  bool IsPresumed(const File& file) const;
  bool MayRest(const File& file) const;
  bool IsRenewalDue(const File& file) const;
  // Changes the kept locks without waiting for a renewal that is under way. Returns false if the
  // caller must take the usual way, or `change` does.
  bool ChangeDuringRenewal(File* file, const std::function<bool()>& change);
  // The rest with file->storing held.
  // With `may_be_old`, a local-first mount asks no other machine.
  Task<Errno> Read(File* file, bool may_be_old = false);
  // Brings a local-first mount's copy of the item up to date.
  Task<Status> RefreshReplica(File* file);
  bool HoldsExpired(const File& file) const;
  // The item as it shall be with these of this mount. EAGAIN: others changed it meanwhile.
  // Whether file->record has all of theirs; asked: one of them keeps its locks and is to tell them.
  enum class Others : uint8_t { kSame, kFewer, kAsked };
  Task<Errno> Write(File* file, LockList mine, Others others);
  // Replaces the item with `next`. `keep`: it says that this mount keeps the locks.
  Task<Errno> Store(File* file, LockRecord next, bool keep);
  // The item says that this mount keeps the locks, and nobody can have taken them away.
  bool Keeps(const File& file) const;
  bool KeepsLocked(const File& file) const;  // REQUIRES: mutex_ held
  bool MayKeep(const File& file, const LockList& mine) const;
  // Another mount keeps the locks: has it say which it has. EAGAIN: it has not.
  Task<Errno> HaveTold(FilePtr file);
  Task<Errno> AskToTell(File* file, bool* is_told, int64_t* again_micros);
  // REQUIRES: mutex_ held.
  void NoteStale(const FilePtr& file, std::vector<FilePtr>* kept);
  void StartRenewing(std::vector<FilePtr> files);
  Task<Errno> WriteMine(File* file);
  // EAGAIN: somebody forbids it; looking again is worth it after `*again_micros`, if not told
  // before. kNow: only what is read from now on forbids anything; kLately: what was read since
  // others were last known to change it, too.
  enum class Forbids : uint8_t { kNow, kLately };
  Task<Errno> Try(FilePtr file, FileLock wanted, std::optional<ByteRange> unshared, Forbids what,
                  int64_t* again_micros);
  bool IsStale(const File& file) const;
  void NoteLoss(File* file);
  // True: its lease is over by this mount's clock, and its locks were taken out of file->record.
  bool TakeAway(File* file, uint64_t session, int64_t* again_micros);
  LockList Mine(const File& file) const;

  Task<void> RenewFile(FilePtr file);
  Task<void> RenewSoon(FilePtr file);
  void WakeAll(File* file);  // REQUIRES: mutex_ held
  void Warn(const std::string& text) const;

  const LockOptions options_;
  client::Client* const client_;
  const env::Env env_;
  const uint64_t session_;
  std::function<void(Ino)> on_loss_;
  std::atomic<uint64_t> renewals_{1};
  mutable std::mutex mutex_;  // guards what follows, and what File says; innermost
  bool ending_ = false;
  PauseDetector pauses_;  // ticked by Renew
  HandOvers hand_overs_;
  std::map<Ino, FilePtr> files_;
  env::TaskSet tasks_;
};

}  // namespace kvfs::fs
