// LockTable: what this mount knows about the locks of each file, and what follows from that without
// asking the store. Owned by the LockManager, which shares it with its LockStore.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "fs/locks/hand_overs.h"
#include "fs/locks/kept_locks.h"
#include "fs/locks/lease.h"
#include "fs/locks/lock_record.h"
#include "kvcore/api/client.h"
#include "kvcore/env/async_mutex.h"
#include "kvcore/env/completion.h"
#include "kvcore/env/env.h"
#include "kvcore/env/job_board.h"

namespace kvfs::fs {

struct LockOptions {
  std::string machine{};  // the name under which other mounts report these locks
  // Locks of a mount that has died are free after this time. 3 s .. 1 h.
  int64_t lease_micros = 15'000'000;
  size_t max_locks = 1000;  // on one file, by all mounts; more: ENOLCK. 1 .. 10,000
  // For how long the locks of a file are kept after the last use. 0: not at all. 0 .. 1 h
  int64_t keep_micros = 5'000'000;
  // A call that waits for another mount looks again after this time, at first and at most, unless
  // notified. 1 ms .. 1 min.
  int64_t poll_micros = 20'000;
  int64_t most_poll_micros = 1'000'000;
  // Told, for people, of locks that were lost or taken away. May be empty.
  std::function<void(const std::string&)> warn;
  env::JobBoard* jobs = nullptr;  // may be null
};

struct LockedFile {
  LockedFile(InodeRef file, uint64_t session, const LockOptions& options, env::Scheduler* scheduler)
      : ref(file),
        closing(scheduler),
        storing(scheduler),
        lease(options.lease_micros),
        kept(session, options.keep_micros) {}

  // REQUIRES for all three: LockTable::mutex held.
  void EndHoldingIfEmpty() {
    is_refreshed = is_refreshed && !mine.empty();
    has_revoked = has_revoked && !mine.empty();
  }
  void WakeAll() const {
    for (const env::Completion<bool>& wake : waiting) {
      wake.Set(true);
    }
  }
  void LoseAll() {
    for (const FileLock& held : mine.locks()) {
      lost.insert(held.owner);
    }
    mine = {};
    EndHoldingIfEmpty();
  }

  const InodeRef ref;
  env::AsyncMutex closing;  // held while the locks of a released handle are dropped
  env::AsyncMutex storing;  // one change of the item at a time; guards what follows
  bool is_known = false;    // then these are the item as it was last read or written
  LockRecord record;
  client::VersionId version;
  ObservedLeases seen;
  bool has_asked = false;       // this mount has written the request that `record` has
  client::VersionId corrected;  // of the last item in which it has corrected its entry

  // Guarded by LockTable::mutex.
  LockList mine;             // what processes here were told that they hold
  std::set<LockOwner> lost;  // whose locks were taken away
  bool is_stale = false;     // others have changed the item since
  bool is_unclear = false;   // it does not say `mine`, or may not
  bool is_renewing = false;
  bool is_extending = false;  // a commit is under way that leaves the locks kept
  bool is_refreshed = false;  // the content was read under `mine`
  bool has_revoked = false;   // as in Holding
  bool has_others = false;    // `record` names another mount
  bool is_local = false;      // the item is neither read nor written
  OwnLease lease;
  KeptLocks kept;
  std::vector<env::Completion<bool>> waiting;
  std::map<LockOwner, uint64_t> handles;  // the one that each owner used last
};

using LockedFilePtr = std::shared_ptr<LockedFile>;

struct LockTable {
  LockTable(LockOptions lock_options, client::Client* store, env::Env environment);

  void Warn(const std::string& text) const;
  LockedFilePtr Find(Ino ino) const;
  LockList Mine(const LockedFile& file) const;
  // Changes the kept locks without waiting for a renewal that is under way. Returns false if the
  // caller must take the usual way, or `change` does.
  bool ChangeDuringRenewal(LockedFile* file, const std::function<bool()>& change);

  // REQUIRES for these: file.storing held.
  bool HoldsExpired(const LockedFile& file) const;
  bool IsStale(const LockedFile& file) const;
  // Whether the item says that this mount keeps the locks, and no mount can have revoked them.
  bool Keeps(const LockedFile& file) const;
  bool MayKeep(const LockedFile& file, const LockList& mine) const;

  // REQUIRES for these: mutex held.
  Presence PresenceNow() const;
  bool IsPresumed(const LockedFile& file) const;
  bool MayRest(const LockedFile& file) const;
  bool IsRenewalDue(const LockedFile& file) const;
  bool KeepsLocked(const LockedFile& file) const;

  const LockOptions options;
  client::Client* const client;
  const env::Env env;
  const uint64_t session;    // never 0
  mutable std::mutex mutex;  // guards the rest, and a part of each LockedFile; innermost
  bool ending = false;
  PauseDetector pauses;  // ticked by LockManager::Renew
  HandOvers hand_overs;
  std::map<Ino, LockedFilePtr> files;
  // The files whose entry is being checked, and whether the item has changed since it was read.
  std::map<Ino, bool> checks;
};

}  // namespace kvfs::fs
