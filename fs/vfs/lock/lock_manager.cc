#include "fs/vfs/lock/lock_manager.h"

#include <algorithm>
#include <utility>

#include "fs/meta/model/inode_store.h"
#include "fs/meta/model/keys.h"
#include "fs/vfs/lock/kept_locks.h"
#include "fs/vfs/lock/lock_record.h"

namespace kvfs::fs {
namespace {

// Each lost race means that somebody else got on; more than this of them in a row is a bug.
constexpr int kMaxAttempts = 1000;
// What is known of a file that nobody has locked is forgotten after this time.
constexpr int64_t kIdleMicros = 60'000'000;
// How long a program on a local-first mount waits for an overdue renewal.
constexpr int64_t kOverdueRenewalMicros = 3'000'000;
// How long it takes such a mount to notice that other machines have come or gone.
constexpr int64_t kReconnectMicros = 2'000'000;

// An outage that lasts this long after it was noticed is no mere hiccup of the link.
constexpr int64_t kOfflineMicros = 1'000'000;
constexpr int64_t kOfflinePollMicros = 200'000;
// Bounds on the unlocked files that a local-first mount keeps.
constexpr size_t kMaxRestingFiles = 256;
constexpr int64_t kMaxRestMicros = int64_t{7} * 86'400'000'000;

bool IsOffline(const client::LocalReplica* replica) {
  return replica != nullptr && replica->offline_micros() >= kOfflineMicros;
}

uint64_t NonZero(env::Random* random) {
  uint64_t number = 0;
  while (number == 0) {
    number = random->Next();
  }
  return number;
}

}  // namespace

void LockWait::Interrupt() {
  std::lock_guard lock(mutex_);
  interrupted_ = true;
  if (wake_.has_value()) {
    wake_->Set(true);
  }
}

bool LockWait::IsInterrupted() {
  std::lock_guard lock(mutex_);
  return interrupted_;
}

bool LockWait::Begin(const env::Completion<bool>& wake) {
  std::lock_guard lock(mutex_);
  wake_ = wake;
  return !interrupted_;
}

struct LockManager::File {
  File(InodeRef file, uint64_t session, const LockOptions& options, env::Scheduler* scheduler)
      : ref(file),
        closing(scheduler),
        storing(scheduler),
        lease(options.lease_micros),
        kept(session, options.keep_micros) {}

  // REQUIRES for both: LockManager::mutex_ held.
  void EndHoldingIfEmpty() {
    is_refreshed = is_refreshed && !mine.empty();
    has_revoked = has_revoked && !mine.empty();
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

  // Guarded by LockManager::mutex_.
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

LockManager::LockManager(const LockOptions& options, client::Client* client, env::Env env)
    : options_(options),
      client_(client),
      env_(env),
      session_(NonZero(env.random)),
      pauses_(options.lease_micros / 2, env.clock->MonotonicMicros()),
      tasks_(env.scheduler) {}

LockManager::~LockManager() = default;

void LockManager::Warn(const std::string& text) const {
  if (options_.warn) {
    options_.warn(text);
  }
}

LockManager::FilePtr LockManager::FileOf(InodeRef ref) {
  std::unique_lock lock(mutex_);
  FilePtr& file = files_[ref.ino];
  if (file == nullptr) {
    file = std::make_shared<File>(ref, session_, options_, env_.scheduler);
  }
  FilePtr used = file;
  lock.unlock();
  NoteUse(used);
  return used;
}

void LockManager::NoteUse(const FilePtr& file) {
  env::Wake(options_.jobs);
  {
    std::lock_guard lock(mutex_);
    const int64_t now = env_.clock->MonotonicMicros();
    file->kept.NoteUse(now);
    if (!file->lease.is_resting()) {
      return;
    }
    file->lease.Resume(now);
    if (std::exchange(file->is_renewing, true)) {
      return;
    }
  }
  tasks_.Start(RenewSoon(file));
}

Presence LockManager::PresenceNow() const {
  const client::LocalReplica* const replica = client_->local_replica();
  return {replica == nullptr ? 0 : replica->connectivity(),
          pauses_.AwakeSince(env_.clock->MonotonicMicros())};
}

bool LockManager::IsPresumed(const File& file) const {
  return file.lease.IsPresumed(env_.clock->MonotonicMicros(), PresenceNow());
}

// A mount of feature level 1 may revoke kept locks without asking.
bool LockManager::MayRest(const File& file) const {
  const bool is_worth_it =
      !file.mine.empty() || (!file.lease.is_resting() && files_.size() <= kMaxRestingFiles);
  return file.kept.is_kept() && is_worth_it &&
         file.kept.IdleTime(env_.clock->MonotonicMicros()) >= options_.keep_micros &&
         PresenceNow().connectivity != 0 && HasContentRules(client_);
}

bool LockManager::IsRenewalDue(const File& file) const {
  const int64_t now = env_.clock->MonotonicMicros();
  if (file.is_local || (file.mine.empty() && !file.kept.is_kept())) {
    return false;
  }
  if (!file.lease.is_resting() || file.is_stale || !file.kept.is_kept()) {
    return file.lease.IsRenewalDue(now);
  }
  return file.mine.empty() ? file.kept.IdleTime(now) >= kMaxRestMicros : !IsPresumed(file);
}

bool LockManager::ChangeDuringRenewal(File* file, const std::function<bool()>& change) {
  std::lock_guard lock(mutex_);
  return file->is_extending && KeepsLocked(*file) && change();
}

LockManager::FilePtr LockManager::Find(Ino ino) const {
  std::lock_guard lock(mutex_);
  const auto found = files_.find(ino);
  return found == files_.end() ? nullptr : found->second;
}

LockList LockManager::Mine(const File& file) const {
  std::lock_guard lock(mutex_);
  return file.mine;
}

bool LockManager::HoldsExpired(const File& file) const {
  std::lock_guard lock(mutex_);
  return !file.mine.empty() && file.lease.IsOver(env_.clock->MonotonicMicros()) &&
         !IsPresumed(file);
}

bool LockManager::IsStale(const File& file) const {
  if (HoldsExpired(file)) {
    return true;
  }
  std::lock_guard lock(mutex_);
  return !file.is_known || file.is_stale;
}

// ---- the item ---------------------------------------------------------------

Task<Status> LockManager::RefreshReplica(File* file) {
  client::LocalReplica* const replica = client_->local_replica();
  const auto now = [this] { return env_.clock->MonotonicMicros(); };
  if (HoldsExpired(*file)) {
    // A machine without a majority records a revocation only in its own journal. Fetch that if
    // possible; a renewal would succeed without it.
    for (const int64_t until = now() + kReconnectMicros;
         replica->isolation() != 0 && now() < until;) {
      co_await env::SleepFor(env_.scheduler, options_.poll_micros);
    }
    (void)(co_await replica->Acquire()).ok();
  }
  const Bytes pk = keys::DirectoryPk(file->ref.home);
  Status refreshed = co_await replica->Refresh(pk);
  // The request may fail just before the replica finds itself offline, and answers alone.
  for (const int64_t until = now() + kReconnectMicros;
       refreshed.code() == Code::kUnavailable && now() < until;) {
    co_await env::SleepFor(env_.scheduler, options_.poll_micros);
    refreshed = co_await replica->Refresh(pk);
  }
  co_return refreshed;
}

Task<Errno> LockManager::Read(File* file, bool may_be_old) {
  {
    std::lock_guard lock(mutex_);
    file->is_stale = false;  // what is told from now on is perhaps not in what is read
    if (file->is_local) {
      file->record = {};
      file->is_known = true;
      co_return Errno();
    }
    may_be_old = may_be_old && file->mine.empty() && !file->is_unclear && !file->kept.is_kept();
  }
  file->is_known = false;
  client::ItemKey key(keys::DirectoryPk(file->ref.home), keys::Lock(file->ref.ino));
  Status refreshed;
  if (client_->local_replica() != nullptr && !may_be_old) {
    refreshed = co_await RefreshReplica(file);
  }
  Result<std::optional<client::Item>> item = std::optional<client::Item>();
  if (refreshed.ok()) {
    item = co_await client_->Get(std::move(key));
  } else {
    item = refreshed;
  }
  if (!item.ok()) {
    // Nor can others read and write perhaps, or renew: their leases begin anew.
    file->seen.Clear();
    co_return ToErrno(item.error());
  }
  file->record = {};
  file->version = {};
  if (item->has_value()) {
    auto record = DecodeLocks(**item);
    if (!record.ok()) {
      co_return ToErrno(record.status());
    }
    file->record = std::move(*record);
    file->version = (*item)->version;
  }
  file->is_known = true;
  const int64_t now = env_.clock->MonotonicMicros();
  {
    std::lock_guard lock(mutex_);
    file->kept.NoteRecordRead(file->record, now);
    file->has_others = HasOtherSessions(file->record, session_);
    if (file->has_others) {
      hand_overs_.NoteUse(file->ref.ino);
    }
  }
  if (IsKeptByOthers(file->record, session_) && !file->record.wanted) {
    file->seen.Clear();  // a lease that may be resting runs from the request
  }
  file->seen.Observe(file->record.sessions, now);
  NoteLoss(file);
  co_return Errno();
}

void LockManager::NoteLoss(File* file) {
  if (file->record.sessions.contains(session_) || Mine(*file).empty()) {
    return;
  }
  if (on_loss_) {
    on_loss_(file->ref.ino);
  }
  {
    std::lock_guard lock(mutex_);
    file->LoseAll();
    file->is_unclear = false;
    WakeAll(file);
  }
  Warn("the locks on inode " + std::to_string(file->ref.ino) +
       " are lost: their lease expired and another mount revoked them; close and reopen the file");
}

bool LockManager::KeepsLocked(const File& file) const {
  // Whoever wants to take them away waits for the whole lease, from later on.
  return file.kept.is_kept() && !file.is_stale && !file.is_unclear && !ending_ &&
         (file.lease.IsCurrent(env_.clock->MonotonicMicros()) || IsPresumed(file));
}

bool LockManager::Keeps(const File& file) const {
  std::lock_guard lock(mutex_);
  return file.is_known && KeepsLocked(file);
}

bool LockManager::MayKeep(const File& file, const LockList& mine) const {
  const int64_t now = env_.clock->MonotonicMicros();
  std::lock_guard lock(mutex_);
  return !ending_ && file.kept.ShouldKeep(file.record, !mine.empty() || MayRest(file), now);
}

Task<Errno> LockManager::Write(File* file, LockList mine, Others others) {
  if (std::lock_guard lock(mutex_); file->is_local) {
    file->is_unclear = false;
    co_return Errno(mine.size() > std::max(options_.max_locks, file->mine.size()) ? ENOLCK : 0);
  }
  if (mine.empty() && others == Others::kSame && !file->record.sessions.contains(session_)) {
    std::lock_guard lock(mutex_);
    file->is_unclear = false;
    co_return Errno();
  }
  LockRecord next;
  next.locks = file->record.locks.Without(session_);
  for (const FileLock& lock : next.locks.locks()) {
    next.sessions[lock.owner.session] = file->record.sessions[lock.owner.session];
  }
  for (const auto& [session, state] : file->record.sessions) {
    if (session != session_ && state.keeps) {
      next.sessions[session] = state;
      next.wanted = true;
    }
  }
  const bool keep = MayKeep(*file, mine);
  if (!mine.empty() || keep) {
    next.locks.Add(mine);
    next.sessions[session_] = {renewals_.fetch_add(1),
                               static_cast<uint32_t>(options_.lease_micros / 1000), keep};
  }
  if (next.locks.size() > options_.max_locks && next.locks.size() > file->record.locks.size()) {
    co_return Errno(ENOLCK);
  }
  // The next holder must find what was written under the locks. A renewal hands nothing over, and
  // must not wait behind a backlog.
  const auto own = file->record.sessions.find(session_);
  const bool hands_over = own != file->record.sessions.end() && !keep &&
                          (own->second.keeps || next.locks.locks() != file->record.locks.locks());
  if (client::LocalReplica* const replica = client_->local_replica(); replica && hands_over) {
    const Status released = co_await replica->Release(options_.lease_micros / 6);
    if (released.code() == Code::kBusy) {
      LockRecord renewed = file->record;
      renewed.sessions[session_].renewals = renewals_.fetch_add(1);
      const Errno stored = co_await Store(file, std::move(renewed), /*keep=*/false);
      std::lock_guard lock(mutex_);
      file->is_unclear = true;
      co_return stored.ok() ? Errno(EAGAIN) : stored;
    }
    if (!released.ok()) {
      co_return ToErrno(released);
    }
  }
  co_return co_await Store(file, std::move(next), keep);
}

Task<Errno> LockManager::Store(File* file, LockRecord next, bool keep) {
  std::optional<Presence> rests_in;
  if (std::lock_guard lock(mutex_); keep) {
    file->is_extending = KeepsLocked(*file) && next.locks.locks() == file->mine.locks();
    if (MayRest(*file)) {
      rests_in = PresenceNow();
      next.sessions[session_].idle_node =
          next.locks.empty() ? client_->local_replica()->node_id() : 0;
    }
  }
  client::Txn txn;
  txn.pk = keys::DirectoryPk(file->ref.home);
  client::Assert unchanged;
  unchanged.kind = client::Assert::Kind::kVersion;
  unchanged.ck = keys::Lock(file->ref.ino);
  unchanged.version = file->version;
  txn.asserts.push_back(std::move(unchanged));
  client::Write write;
  write.ck = keys::Lock(file->ref.ino);
  if (next.sessions.empty()) {
    write.kind = client::Write::Kind::kErase;
  } else {
    write.value = EncodeLocks(next);
  }
  // On a local-first mount, the file may be in the journal only, behind any amount of data.
  if (!next.sessions.empty() && client_->local_replica() == nullptr) {
    // So that nothing is left behind by an inode that goes.
    client::Assert exists;
    exists.kind = client::Assert::Kind::kPresent;
    exists.ck = keys::Record(file->ref);
    txn.asserts.push_back(std::move(exists));
  }
  txn.writes.push_back(std::move(write));
  client::Commit commit;
  commit.may_use_reserve = next.locks.size() <= file->record.locks.size();
  commit.prefers_majority = true;
  commit.txns.push_back(std::move(txn));
  const int64_t began = env_.clock->MonotonicMicros();
  const auto result = co_await client_->Submit(std::move(commit));
  std::lock_guard lock(mutex_);
  file->is_extending = false;
  if (result.status.code() == Code::kConflict) {
    file->is_known = false;
    co_return Errno(result.failed_assert == 0 ? EAGAIN : ESTALE);
  }
  if (!result.status.ok()) {
    file->is_known = false;
    file->is_unclear = true;
    // The link has dropped during the commit. The record can be written again, to the journal.
    const client::LocalReplica* const replica = client_->local_replica();
    const bool is_cut = result.status.code() == Code::kOutcomeUnknown && replica != nullptr &&
                        replica->isolation() != 0;
    co_return is_cut ? Errno(EAGAIN) : ToErrno(result.status);
  }
  file->version = next.sessions.empty() ? client::VersionId{} : result.versions[0];
  file->kept.NoteRecordWritten(keep);
  file->has_others = HasOtherSessions(next, session_);
  file->record = std::move(next);
  // A commit to the local journal reports no state of the trunk. And an expired lease may have been
  // revoked in a journal that the majority has not seen yet.
  const bool is_doubtful =
      client_->local_replica() != nullptr &&
      (result.states.empty() ||
       (!file->mine.empty() && file->lease.IsOver(began) && !IsPresumed(*file)));
  file->lease.Renew(began, !result.degraded && !is_doubtful, !file->mine.empty());
  if (rests_in.has_value() && file->kept.IdleTime(began) > 0) {  // else it was used meanwhile
    file->lease.Rest(*rests_in);
  }
  file->is_unclear = false;
  co_return Errno();
}

Task<Errno> LockManager::WriteMine(File* file) {
  for (int attempt = 0; attempt < kMaxAttempts; ++attempt) {
    if (IsStale(*file)) {
      const Errno read = co_await Read(file);
      if (!read.ok()) {
        co_return read;
      }
    }
    const Errno written = co_await Write(file, Mine(*file), Others::kSame);
    if (written != Errno(EAGAIN)) {
      co_return written;
    }
  }
  co_return Errno(EIO);
}

// ---- locks that a mount keeps -----------------------------------------------

Task<Errno> LockManager::AskToTell(File* file, bool* is_told, int64_t* again_micros) {
  auto guard = co_await file->storing.Lock();
  const Errno read = co_await Read(file);
  if (!read.ok()) {
    co_return read;
  }
  *is_told = !IsKeptByOthers(file->record, session_);
  if (*is_told) {
    co_return Errno();
  }
  Others others = Others::kAsked;
  const std::map<uint64_t, LockSession> sessions = file->record.sessions;
  for (const auto& [session, state] : sessions) {
    if (session != session_ && state.keeps && TakeAway(file, session, again_micros)) {
      others = Others::kFewer;
    }
  }
  if (file->record.wanted && others == Others::kAsked) {
    co_return Errno();
  }
  const Errno written = co_await Write(file, Mine(*file), others);
  *is_told = written.ok() && !IsKeptByOthers(file->record, session_);
  co_return written == Errno(EAGAIN) ? Errno() : written;  // it is looked at again
}

Task<Errno> LockManager::HaveTold(FilePtr file) {
  // It writes the item at least so often, and finds out then if nobody has told it.
  const int64_t deadline = env_.clock->MonotonicMicros() + options_.lease_micros / 3;
  for (int64_t poll = options_.poll_micros;; poll *= 2) {
    const env::Completion<bool> wake(env_.scheduler);
    {
      std::lock_guard lock(mutex_);
      file->waiting.push_back(wake);
    }
    bool is_told = false;
    int64_t again = options_.most_poll_micros;
    const Errno asked = co_await AskToTell(file.get(), &is_told, &again);
    const bool is_over = env_.clock->MonotonicMicros() >= deadline;
    if (asked.ok() && !is_told && !is_over) {
      const auto timer = env_.scheduler->PostAfter(
          std::min(poll, again), env::Priority::kForeground, [wake] { wake.Set(false); });
      (void)co_await wake.Get();
      env_.scheduler->Cancel(timer);
    }
    std::lock_guard lock(mutex_);
    std::erase(file->waiting, wake);
    if (!asked.ok() || is_told || is_over || ending_) {
      co_return !asked.ok() || is_told ? asked : Errno(EAGAIN);
    }
  }
}

bool LockManager::IsOwn(Ino ino) const {
  std::lock_guard lock(mutex_);
  const auto found = files_.find(ino);
  return found != files_.end() && found->second->kept.has_content() && KeepsLocked(*found->second);
}

Task<void> LockManager::NoteArrivals() {
  if (client::LocalReplica* const replica = client_->local_replica()) {
    const uint64_t connectivity = replica->connectivity();
    const bool has_arrived = co_await replica->AwaitIncoming(0);
    if (std::lock_guard lock(mutex_); has_arrived) {
      hand_overs_.NoteArrived(connectivity);
    }
  }
}

Task<Errno> LockManager::CatchUp(Ino ino) {
  client::LocalReplica* const replica = client_->local_replica();
  co_await NoteArrivals();
  uint64_t began = 0;
  {
    std::lock_guard lock(mutex_);
    if (replica == nullptr || !hand_overs_.MustCatchUp(ino, replica->connectivity())) {
      co_return Errno();
    }
    began = hand_overs_.clock();
  }
  const Status caught_up = co_await replica->Acquire();
  if (std::lock_guard lock(mutex_); caught_up.ok()) {
    hand_overs_.NoteCaughtUp(began);
  }
  co_return ToErrno(caught_up);
}

void LockManager::WasRead(Ino ino) {
  std::lock_guard lock(mutex_);
  const auto found = files_.find(ino);
  if (found != files_.end()) {
    found->second->kept.NoteContentRead();
    found->second->is_refreshed = !found->second->mine.empty();
  }
}

// ---- taking and giving back -------------------------------------------------

bool LockManager::TakeAway(File* file, uint64_t session, int64_t* again_micros) {
  const int64_t now = env_.clock->MonotonicMicros();
  // Offline, no renewal can arrive, so waiting for the lease would end the same way.
  const client::LocalReplica* const replica = client_->local_replica();
  const bool is_offline = IsOffline(replica);
  if (replica != nullptr && replica->offline_micros() > 0) {
    *again_micros = std::min(*again_micros, kOfflinePollMicros);
  }
  std::lock_guard lock(mutex_);
  // Time asleep does not count: the holder may have slept too, on the same machine.
  const std::optional<int64_t> end = file->seen.EndOf(session, pauses_.AwakeSince(now));
  if (!end.has_value()) {
    return false;
  }
  // An idle mount held no lock, so there is little reason to wait for one that is off. A quorum
  // mount cannot tell, and gives it a quarter of the lease.
  const LockSession& holder = file->record.sessions.at(session);
  const bool is_idle = holder.idle_node != 0;
  const bool is_gone =
      is_idle && replica != nullptr &&
      (holder.idle_node == replica->node_id() || replica->IsAbsent(holder.idle_node));
  const int64_t left =
      *end - now - (is_idle && replica == nullptr ? int64_t{holder.lease_millis} * 750 : 0);
  if (left > 0 && !is_offline && !is_gone) {
    *again_micros = std::min({*again_micros, left, is_idle ? kOfflinePollMicros : left});
    return false;
  }
  file->has_revoked = file->has_revoked || !is_idle;
  file->record.locks = file->record.locks.Without(session);
  file->record.sessions.erase(session);
  return true;
}

Task<Errno> LockManager::Try(FilePtr file, FileLock wanted, std::optional<ByteRange> unshared,
                             Forbids what, int64_t* again_micros) {
  const bool is_granted = ChangeDuringRenewal(file.get(), [&] {
    const bool is_free = !file->lost.contains(wanted.owner) && !file->mine.Conflict(wanted) &&
                         file->mine.size() + 2 <= options_.max_locks;
    if (is_free) {
      file->mine.Set(wanted);
    }
    return is_free;
  });
  if (is_granted) {
    co_return Errno();
  }
  auto guard = co_await file->storing.Lock();
  for (int attempt = 0; attempt < kMaxAttempts; ++attempt) {
    bool is_fresh = false;
    if (IsStale(*file)) {
      // The commit finds out if the local replica was behind.
      const bool may_be_old = attempt == 0 && client_->local_replica() != nullptr;
      const Errno read = co_await Read(file.get(), may_be_old);
      if (!read.ok()) {
        co_return read;
      }
      is_fresh = !may_be_old;
    }
    LockList mine;
    {
      std::lock_guard lock(mutex_);
      if (file->lost.contains(wanted.owner)) {
        co_return Errno(EIO);
      }
      mine = file->mine;
    }
    if (IsKeptByOthers(file->record, session_)) {
      if (is_fresh) {
        co_return Errno(EBUSY);
      }
      file->is_known = false;
      continue;
    }
    LockList all = file->record.locks.Without(session_);
    all.Add(mine);
    auto conflict = all.Conflict(wanted);
    if (!conflict.has_value() && unshared.has_value()) {
      const FileLock alone{wanted.owner, /*exclusive=*/true, unshared->begin, unshared->last};
      conflict = all.Without(session_).Conflict(alone);
    }
    if (conflict.has_value() && conflict->owner.session == session_) {
      co_return Errno(EAGAIN);
    }
    if (conflict.has_value() && !is_fresh) {
      if (what == Forbids::kLately) {
        co_return Errno(EAGAIN);  // of many that wait, one has looked
      }
      file->is_known = false;
      continue;
    }
    if (conflict.has_value()) {
      if (!TakeAway(file.get(), conflict->owner.session, again_micros)) {
        co_return Errno(EAGAIN);
      }
      // By a write of its own, asserting what was read; then this is looked at again.
      const Errno taken = co_await Write(file.get(), mine, Others::kFewer);
      if (!taken.ok() && taken != Errno(EAGAIN)) {
        co_return taken;
      }
      if (taken.ok()) {
        Warn("revoked another mount's locks on inode " + std::to_string(file->ref.ino) +
             " because their lease expired or this machine is offline");
      }
      continue;
    }
    LockList next = mine;
    next.Set(wanted);
    if (Keeps(*file) && next.size() <= options_.max_locks) {
      std::lock_guard lock(mutex_);
      file->mine = std::move(next);
      co_return Errno();
    }
    const Errno written = co_await Write(file.get(), next, Others::kSame);
    if (written == Errno(EAGAIN)) {
      continue;
    }
    if (written.ok()) {
      std::lock_guard lock(mutex_);
      file->mine = std::move(next);
    }
    co_return written;
  }
  co_return Errno(EIO);
}

Task<FsResult<std::optional<FileLock>>> LockManager::Test(InodeRef ref, FileLock wanted) {
  const FilePtr file = FileOf(ref);
  if (std::lock_guard lock(mutex_); KeepsLocked(*file) && client_->local_replica() != nullptr) {
    co_return file->mine.Conflict(wanted);
  }
  auto guard = co_await file->storing.Lock();
  Errno read = co_await Read(file.get());
  if (read.ok() && IsKeptByOthers(file->record, session_)) {
    guard.Release();
    read = co_await HaveTold(file);
    if (read == Errno(EAGAIN)) {  // as Set refuses every lock then
      FileLock everything;
      everything.exclusive = true;
      co_return std::optional(everything);
    }
    guard = co_await file->storing.Lock();
  }
  while (read.ok()) {
    LockList all = file->record.locks.Without(session_);
    all.Add(Mine(*file));
    auto conflict = all.Conflict(wanted);
    if (!conflict.has_value() || conflict->owner.session == session_) {
      co_return conflict;
    }
    conflict->pid = 0;  // of another machine
    int64_t again = 0;
    if (!TakeAway(file.get(), conflict->owner.session, &again)) {
      co_return conflict;
    }
    const Errno taken = co_await Write(file.get(), Mine(*file), Others::kFewer);
    if (taken == Errno(EAGAIN)) {
      read = co_await Read(file.get());
    } else if (!taken.ok()) {
      co_return conflict;  // it is held still
    }
  }
  co_return read;
}

Task<Errno> LockManager::Set(InodeRef ref, FileLock wanted, std::shared_ptr<LockWait> wait,
                             std::optional<ByteRange> unshared) {
  const FilePtr file = FileOf(ref);
  int64_t poll = options_.poll_micros;
  Forbids what = Forbids::kNow;
  while (true) {
    // From before it is looked, so that nothing that happens meanwhile is missed.
    const env::Completion<bool> wake(env_.scheduler);
    {
      std::lock_guard lock(mutex_);
      if (ending_) {
        co_return Errno(EINTR);
      }
      file->waiting.push_back(wake);
    }
    int64_t again = options_.most_poll_micros;
    Errno outcome = co_await Try(file, wanted, unshared, what, &again);
    if (outcome == Errno(EBUSY)) {
      outcome = co_await HaveTold(file);
      if (outcome.ok()) {
        outcome = co_await Try(file, wanted, unshared, Forbids::kNow, &again);
      }
      outcome = outcome == Errno(EBUSY) ? Errno(EAGAIN) : outcome;  // by a third one meanwhile
    }
    if (outcome == Errno(EAGAIN) && wanted.owner.kind == LockKind::kFlock) {
      // As flock(2) has it: what is to be converted goes before anything is waited for.
      (void)co_await Clear(ref, wanted.owner, 0, kLastByte);
    }
    bool looks_again = false;
    if (outcome == Errno(EAGAIN) && wait != nullptr) {
      if (wait->Begin(wake)) {
        const auto timer = env_.scheduler->PostAfter(
            std::min(poll, again), env::Priority::kForeground, [wake] { wake.Set(false); });
        const bool was_told = co_await wake.Get();
        env_.scheduler->Cancel(timer);
        what = was_told ? Forbids::kLately : Forbids::kNow;
        poll = was_told ? options_.poll_micros : std::min(poll * 2, options_.most_poll_micros);
      }
      looks_again = !wait->IsInterrupted();
      outcome = EINTR;
    }
    {
      std::lock_guard lock(mutex_);
      std::erase(file->waiting, wake);
    }
    if (!looks_again) {
      co_return outcome;
    }
  }
}

Task<Errno> LockManager::Clear(InodeRef ref, LockOwner owner, uint64_t begin, uint64_t last) {
  return Reduce(ref, owner, begin, last, LockList());
}

Task<Errno> LockManager::Reduce(InodeRef ref, LockOwner owner, uint64_t begin, uint64_t last,
                                LockList limit) {
  const FilePtr file = Find(ref.ino);
  if (file == nullptr) {
    co_return Errno();
  }
  {
    std::lock_guard lock(mutex_);
    if (file->lost.contains(owner)) {
      co_return Errno(EIO);
    }
    if (!file->mine.Holds(owner, begin, last)) {
      co_return Errno();
    }
  }
  if (client_->local_replica() != nullptr) {
    NoteUse(file);
  }
  const auto reduce = [&] {
    file->mine.Reduce(owner, begin, last, limit);
    file->EndHoldingIfEmpty();
    return true;
  };
  Errno cleared;
  if (!ChangeDuringRenewal(file.get(), reduce)) {
    auto guard = co_await file->storing.Lock();
    const bool is_kept = Keeps(*file);
    {
      // Before it is written: whatever becomes of that, it is not held any more.
      std::lock_guard lock(mutex_);
      reduce();
      file->is_unclear = file->is_unclear || !is_kept;
    }
    if (!is_kept) {
      cleared = co_await WriteMine(file.get());
    }
  }
  std::lock_guard lock(mutex_);
  WakeAll(file.get());
  co_return cleared;
}

Task<void> LockManager::Drop(InodeRef ref, LockOwner owner) {
  // What cannot be written now is written with the next renewal.
  (void)co_await Clear(ref, owner, 0, kLastByte);
  if (const FilePtr file = Find(ref.ino)) {
    std::lock_guard lock(mutex_);
    file->lost.erase(owner);
  }
}

bool LockManager::Holds(Ino ino, LockOwner owner) const {
  std::lock_guard lock(mutex_);
  const auto found = files_.find(ino);
  return found != files_.end() &&
         (found->second->mine.Holds(owner) || found->second->lost.contains(owner));
}

bool LockManager::HoldsAny(Ino ino) const {
  const FilePtr file = Find(ino);
  return file != nullptr && !Mine(*file).empty();
}

LockList LockManager::HeldBy(Ino ino, LockOwner owner) const {
  const FilePtr file = Find(ino);
  std::vector<FileLock> locks = file == nullptr ? std::vector<FileLock>() : Mine(*file).locks();
  std::erase_if(locks, [&](const FileLock& lock) { return lock.owner != owner; });
  return LockList(std::move(locks));
}

Task<void> LockManager::UseHandle(InodeRef ref, LockOwner owner, uint64_t handle) {
  const FilePtr file = FileOf(ref);
  const auto guard = co_await file->closing.Lock();
  std::lock_guard lock(mutex_);
  file->handles[owner] = handle;
}

Task<LockManager::Closing> LockManager::CloseHandle(Ino ino, uint64_t handle) {
  Closing closing;
  const FilePtr file = Find(ino);
  if (file == nullptr) {
    co_return closing;
  }
  closing.file = file;
  closing.guard = co_await file->closing.Lock();
  std::lock_guard lock(mutex_);
  std::erase_if(file->handles, [&](const auto& entry) {
    const auto& [owner, used] = entry;
    if (used == handle && (file->mine.Holds(owner) || file->lost.contains(owner))) {
      closing.owners.push_back(owner);
    }
    return used == handle;
  });
  co_return closing;
}

bool LockManager::is_unused() const {
  std::lock_guard lock(mutex_);
  return files_.empty();
}

size_t LockManager::held() const {
  std::lock_guard lock(mutex_);
  size_t count = 0;
  for (const auto& [ino, file] : files_) {
    count += file->mine.size();
  }
  return count;
}

void LockManager::MakeLocal(InodeRef ref) {
  const FilePtr file = FileOf(ref);
  std::lock_guard lock(mutex_);
  if (file->mine.empty() && !file->kept.is_kept() && !file->is_unclear) {
    file->is_local = true;
    file->is_stale = true;
  }
}

// ---- expired locks ----------------------------------------------------------

Holding LockManager::HoldingOf(Ino ino) const {
  const FilePtr file = Find(ino);
  std::lock_guard lock(mutex_);
  if (file == nullptr || !file->is_refreshed || file->is_local) {
    return {};
  }
  return {.locks = file->mine,
          .is_current = file->lease.IsCurrent(env_.clock->MonotonicMicros()),
          .is_broken = file->lease.is_broken(),
          .has_revoked = file->has_revoked};
}

Task<Errno> LockManager::ConfirmLease(Ino ino, bool may_presume) {
  const FilePtr file = Find(ino);
  if (file == nullptr || HoldingOf(ino).is_current) {
    co_return Errno();
  }
  if (client_->local_replica() == nullptr) {
    const auto guard = co_await file->storing.Lock();
    if (HoldingOf(ino).is_current) {
      co_return Errno();
    }
    co_return co_await WriteMine(file.get());
  }
  NoteUse(file);
  if (std::lock_guard lock(mutex_); may_presume && IsPresumed(*file) && !file->is_stale) {
    co_return Errno();
  }
  // The periodic renewal is under way, or about to start after a suspend.
  const int64_t deadline = env_.clock->MonotonicMicros() + kOverdueRenewalMicros;
  for (Holding held = HoldingOf(ino); !held.is_current && !held.is_broken; held = HoldingOf(ino)) {
    co_await env::SleepFor(env_.scheduler, options_.poll_micros);
    if (std::lock_guard lock(mutex_); env_.clock->MonotonicMicros() >= deadline) {
      file->lease.Break();
    }
  }
  co_return Errno();
}

void LockManager::BreakLease(Ino ino) {
  if (const FilePtr file = Find(ino)) {
    std::lock_guard lock(mutex_);
    file->lease.Break();
  }
}

Task<bool> LockManager::Forfeit(Ino ino) {
  const FilePtr file = Find(ino);
  if (file == nullptr) {
    co_return false;
  }
  const auto guard = co_await file->storing.Lock();
  std::lock_guard lock(mutex_);
  if (file->mine.empty()) {
    co_return false;
  }
  file->LoseAll();
  file->is_unclear = true;  // the next renewal writes it
  WakeAll(file.get());
  co_return true;
}

Task<FsResult<bool>> LockManager::IsLockedElsewhere(InodeRef ref) {
  const FilePtr file = FileOf(ref);
  const auto guard = co_await file->storing.Lock();
  const Errno read = co_await Read(file.get());
  if (!read.ok()) {
    co_return read;
  }
  co_return HasOtherSessions(file->record, session_);
}

bool LockManager::WasLockedElsewhere(Ino ino) const {
  const FilePtr file = Find(ino);
  std::lock_guard lock(mutex_);
  return file != nullptr && file->has_others;
}

// ---- others -----------------------------------------------------------------

void LockManager::WakeAll(File* file) {
  for (const env::Completion<bool>& wake : file->waiting) {
    wake.Set(true);
  }
}

void LockManager::Changed(Ino ino) {
  std::vector<FilePtr> kept;
  {
    std::lock_guard lock(mutex_);
    hand_overs_.NoteUse(ino);
    if (const auto found = files_.find(ino); found != files_.end()) {
      NoteStale(found->second, &kept);
    }
  }
  StartRenewing(std::move(kept));
}

void LockManager::ChangedAny() {
  std::vector<FilePtr> kept;
  {
    std::lock_guard lock(mutex_);
    hand_overs_.NoteAnyUse();
    for (const auto& [ino, file] : files_) {
      NoteStale(file, &kept);
    }
  }
  StartRenewing(std::move(kept));
}

void LockManager::NoteStale(const FilePtr& file, std::vector<FilePtr>* kept) {
  file->is_stale = true;
  WakeAll(file.get());
  if (file->kept.is_kept() && !std::exchange(file->is_renewing, true)) {
    kept->push_back(file);  // perhaps somebody else wants them
  }
}

void LockManager::StartRenewing(std::vector<FilePtr> files) {
  for (FilePtr& file : files) {
    tasks_.Start(RenewSoon(std::move(file)));
  }
}

// Not in the course of whatever call has brought the news.
Task<void> LockManager::RenewSoon(FilePtr file) {
  co_await env::SleepFor(env_.scheduler, 0);
  co_await RenewFile(std::move(file));
}

void LockManager::Renew() {
  const int64_t now = env_.clock->MonotonicMicros();
  std::vector<FilePtr> due;
  {
    std::lock_guard lock(mutex_);
    pauses_.Tick(now);
    std::erase_if(files_, [&](const auto& entry) {
      const File& file = *entry.second;
      return entry.second.use_count() == 1 && file.mine.empty() && file.lost.empty() &&
             !file.is_unclear && !file.kept.is_kept() && file.kept.IdleTime(now) >= kIdleMicros;
    });
    for (const auto& [ino, file] : files_) {
      if ((IsRenewalDue(*file) || file->is_unclear) && !file->is_renewing) {
        file->is_renewing = true;
        due.push_back(file);
      }
    }
    if (std::ranges::none_of(files_, [](const auto& entry) { return entry.second->is_renewing; })) {
      env::Job(options_.jobs, kRenewLocksJob).ReportIdle();
    }
  }
  for (FilePtr& file :
       due) {  // each by itself: one that hangs must not cost the others their lease
    tasks_.Start(RenewFile(std::move(file)));
  }
}

Task<void> LockManager::RenewFile(FilePtr file) {
  {
    auto guard = co_await file->storing.Lock();
    const Errno renewed = co_await WriteMine(file.get());
    env::Job(options_.jobs, kRenewLocksJob).Report(ToJobStatus(renewed), options_.lease_micros / 6);
  }
  std::lock_guard lock(mutex_);
  file->is_renewing = false;
}

void LockManager::EndWaits() {
  std::lock_guard lock(mutex_);
  ending_ = true;
  for (const auto& [ino, file] : files_) {
    WakeAll(file.get());
  }
}

Task<void> LockManager::Close() {
  EndWaits();
  std::vector<FilePtr> left;
  {
    std::lock_guard lock(mutex_);
    for (const auto& [ino, file] : files_) {
      if (!file->mine.empty() || file->is_unclear || file->kept.is_kept()) {
        file->mine = {};
        file->is_unclear = true;
        left.push_back(file);
      }
    }
  }
  for (FilePtr& file : left) {
    tasks_.Start(RenewFile(std::move(file)));
  }
  co_await tasks_.Drain();
}

}  // namespace kvfs::fs
