// LockManager: the locks that this mount holds on files for its processes, against those of other
// mounts: items of the store that every mount reads and changes by transactions that assert what
// they have read (doc/design/filesystem.md).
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

#include "fs/model/mount_policy.h"
#include "fs/model/types.h"
#include "fs/locks/hand_overs.h"
#include "fs/locks/holding.h"
#include "fs/locks/lease.h"
#include "fs/locks/lock_list.h"
#include "fs/locks/lock_record.h"
#include "fs/locks/lock_store.h"
#include "fs/locks/lock_wait.h"
#include "kvcore/api/client.h"
#include "kvcore/env/async_mutex.h"
#include "kvcore/env/completion.h"
#include "kvcore/env/env.h"
#include "kvcore/env/job_board.h"
#include "kvcore/env/task_set.h"

namespace kvfs::fs {

inline constexpr env::JobKind kRenewLocksJob{"lock-renewal", "renew file locks"};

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
  // Any lock of another mount within `unshared` also forbids it, and is not waited for.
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
  void SetLossListener(std::function<void(Ino)> listener) {
    store_.SetLossListener(std::move(listener));
  }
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
  void Changed(InodeRef ref, bool is_from_journal = false);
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
  LockedFilePtr FileOf(InodeRef ref);
  // Keeps the file's lease from resting, or ends its rest.
  void NoteUse(const LockedFilePtr& file);
  // REQUIRES: table_.mutex held.
  void NoteStale(const LockedFilePtr& file, std::vector<LockedFilePtr>* kept);
  void StartRenewing(std::vector<LockedFilePtr> files);
  // EAGAIN: somebody forbids it; looking again is worth it after `*again_micros`, if not told
  // before. kNow: only what is read from now on forbids anything; kLately: what was read since
  // others were last known to change it, too.
  enum class Forbids : uint8_t { kNow, kLately };
  Task<Errno> Try(LockedFilePtr file, FileLock wanted, std::optional<ByteRange> unshared,
                  Forbids what, int64_t* again_micros);
  // The same, but asks the mounts that keep the locks for them.
  Task<Errno> TryAsking(LockedFilePtr file, FileLock wanted, std::optional<ByteRange> unshared,
                        Forbids what, int64_t* again_micros);
  // Corrects this mount's entry in the file's item, for as long as that keeps changing.
  Task<void> CheckOwnEntry(InodeRef ref);
  // Returns false, and ends the check, unless the item has changed since the last call.
  bool ContinueCheck(Ino ino);
  Task<void> RenewFile(LockedFilePtr file);
  void ReportRenewal(Errno outcome) const;
  Task<void> AwaitRenewal(LockedFilePtr file);
  void RenewSoon(LockedFilePtr file);

  LockTable table_;
  const LockOptions& options_ = table_.options;
  client::Client* const client_ = table_.client;
  const MountPolicy policy_ = PolicyOf(/*is_shared=*/true, client_);
  const env::Env env_ = table_.env;
  const uint64_t session_ = table_.session;
  LockStore store_{&table_};
  env::TaskSet tasks_;
};

}  // namespace kvfs::fs
