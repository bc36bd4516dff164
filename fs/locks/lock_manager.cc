#include "fs/locks/lock_manager.h"

#include <algorithm>
#include <utility>

namespace kvfs::fs {
namespace {

// What is known of a file that nobody has locked is forgotten after this time.
constexpr int64_t kIdleMicros = 60'000'000;
// How long a program on a local-first mount waits for an overdue renewal.
constexpr int64_t kOverdueRenewalMicros = 3'000'000;
}  // namespace

LockManager::LockManager(const LockOptions& options, client::Client* client, env::Env env)
    : table_(options, client, env), tasks_(env.scheduler) {}

LockManager::~LockManager() = default;

LockedFilePtr LockManager::FileOf(InodeRef ref) {
  std::unique_lock lock(table_.mutex);
  LockedFilePtr& file = table_.files[ref.ino];
  if (file == nullptr) {
    file = std::make_shared<LockedFile>(ref, session_, options_, env_.scheduler);
  }
  LockedFilePtr used = file;
  lock.unlock();
  NoteUse(used);
  return used;
}

void LockManager::NoteUse(const LockedFilePtr& file) {
  env::Wake(options_.jobs);
  {
    std::lock_guard lock(table_.mutex);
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
  RenewSoon(file);
}

// ---- content under the locks ------------------------------------------------

bool LockManager::IsOwn(Ino ino) const {
  std::lock_guard lock(table_.mutex);
  const auto found = table_.files.find(ino);
  return found != table_.files.end() && found->second->kept.has_content() &&
         table_.KeepsLocked(*found->second);
}

Task<void> LockManager::NoteArrivals() {
  if (client::LocalReplica* const replica = client_->local_replica()) {
    const uint64_t connectivity = replica->connectivity();
    const bool has_arrived = co_await replica->AwaitIncoming(0);
    if (std::lock_guard lock(table_.mutex); has_arrived) {
      table_.hand_overs.NoteArrived(connectivity);
    }
  }
}

Task<Errno> LockManager::CatchUp(Ino ino) {
  client::LocalReplica* const replica = client_->local_replica();
  co_await NoteArrivals();
  uint64_t began = 0;
  {
    std::lock_guard lock(table_.mutex);
    if (replica == nullptr || !table_.hand_overs.MustCatchUp(ino, replica->connectivity())) {
      co_return Errno();
    }
    began = table_.hand_overs.clock();
  }
  const Status caught_up = co_await replica->Acquire();
  if (std::lock_guard lock(table_.mutex); caught_up.ok()) {
    table_.hand_overs.NoteCaughtUp(began);
  }
  co_return ToErrno(caught_up);
}

void LockManager::WasRead(Ino ino) {
  std::lock_guard lock(table_.mutex);
  const auto found = table_.files.find(ino);
  if (found != table_.files.end()) {
    found->second->kept.NoteContentRead();
    found->second->is_refreshed = !found->second->mine.empty();
  }
}

// ---- taking and giving back -------------------------------------------------

Task<Errno> LockManager::Try(LockedFilePtr file, FileLock wanted, std::optional<ByteRange> unshared,
                             Forbids what, int64_t* again_micros) {
  const bool is_granted = table_.ChangeDuringRenewal(file.get(), [&] {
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
  for (int attempt = 0; attempt < kMaxLockAttempts; ++attempt) {
    bool is_fresh = false;
    if (table_.IsStale(*file)) {
      // The commit finds out if the local replica was behind.
      const bool may_be_old = attempt == 0 && policy_.commits_to_journal;
      const Errno read = co_await store_.Read(file.get(), may_be_old);
      if (!read.ok()) {
        co_return read;
      }
      is_fresh = !may_be_old;
    }
    LockList mine;
    {
      std::lock_guard lock(table_.mutex);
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
      if (!store_.TakeAway(file.get(), conflict->owner.session, again_micros)) {
        co_return Errno(EAGAIN);
      }
      // By a write of its own, asserting what was read; then this is looked at again.
      const Errno taken = co_await store_.Write(file.get(), mine, LockStore::Others::kFewer);
      if (!taken.ok() && taken != Errno(EAGAIN)) {
        co_return taken;
      }
      if (taken.ok()) {
        table_.Warn("revoked another mount's locks on inode " + std::to_string(file->ref.ino) +
                    " because their lease expired or this machine is offline");
      }
      continue;
    }
    LockList next = mine;
    next.Set(wanted);
    if (table_.Keeps(*file) && next.size() <= options_.max_locks) {
      std::lock_guard lock(table_.mutex);
      file->mine = std::move(next);
      co_return Errno();
    }
    const Errno written = co_await store_.Write(file.get(), next, LockStore::Others::kSame);
    if (written == Errno(EAGAIN)) {
      continue;
    }
    if (written.ok()) {
      std::lock_guard lock(table_.mutex);
      file->mine = std::move(next);
    }
    co_return written;
  }
  co_return Errno(EIO);
}

Task<Errno> LockManager::TryAsking(LockedFilePtr file, FileLock wanted,
                                   std::optional<ByteRange> unshared, Forbids what,
                                   int64_t* again_micros) {
  Errno outcome = co_await Try(file, wanted, unshared, what, again_micros);
  // A merge that is still arriving, or a third mount, can add a keeper after the last has answered.
  const int64_t deadline = env_.clock->MonotonicMicros() + options_.lease_micros / 3;
  for (int attempt = 0; outcome == Errno(EBUSY); ++attempt) {
    if (attempt == kMaxLockAttempts || env_.clock->MonotonicMicros() >= deadline) {
      co_return Errno(EAGAIN);
    }
    outcome = co_await store_.HaveTold(file);
    if (outcome.ok()) {
      outcome = co_await Try(file, wanted, unshared, Forbids::kNow, again_micros);
    }
  }
  co_return outcome;
}

Task<FsResult<std::optional<FileLock>>> LockManager::Test(InodeRef ref, FileLock wanted) {
  const LockedFilePtr file = FileOf(ref);
  if (std::lock_guard lock(table_.mutex);
      table_.KeepsLocked(*file) && policy_.commits_to_journal) {
    co_return file->mine.Conflict(wanted);
  }
  auto guard = co_await file->storing.Lock();
  Errno read = co_await store_.Read(file.get());
  if (read.ok() && IsKeptByOthers(file->record, session_)) {
    guard.Release();
    read = co_await store_.HaveTold(file);
    if (read == Errno(EAGAIN)) {  // as Set refuses every lock then
      FileLock everything;
      everything.exclusive = true;
      co_return std::optional(everything);
    }
    guard = co_await file->storing.Lock();
  }
  while (read.ok()) {
    LockList all = file->record.locks.Without(session_);
    all.Add(table_.Mine(*file));
    auto conflict = all.Conflict(wanted);
    if (!conflict.has_value() || conflict->owner.session == session_) {
      co_return conflict;
    }
    conflict->pid = 0;  // of another machine
    int64_t again = 0;
    if (!store_.TakeAway(file.get(), conflict->owner.session, &again)) {
      co_return conflict;
    }
    const Errno taken =
        co_await store_.Write(file.get(), table_.Mine(*file), LockStore::Others::kFewer);
    if (taken == Errno(EAGAIN)) {
      read = co_await store_.Read(file.get());
    } else if (!taken.ok()) {
      co_return conflict;  // it is held still
    }
  }
  co_return read;
}

Task<Errno> LockManager::Set(InodeRef ref, FileLock wanted, std::shared_ptr<LockWait> wait,
                             std::optional<ByteRange> unshared) {
  const LockedFilePtr file = FileOf(ref);
  int64_t poll = options_.poll_micros;
  Forbids what = Forbids::kNow;
  while (true) {
    // From before it is looked, so that nothing that happens meanwhile is missed.
    const env::Completion<bool> wake(env_.scheduler);
    {
      std::lock_guard lock(table_.mutex);
      if (table_.ending) {
        co_return Errno(EINTR);
      }
      file->waiting.push_back(wake);
    }
    int64_t again = options_.most_poll_micros;
    Errno outcome = co_await TryAsking(file, wanted, unshared, what, &again);
    if (outcome == Errno(EAGAIN) && wanted.owner.kind == LockKind::kFlock) {
      // As flock(2) has it: what is to be converted goes before anything is waited for.
      (void)co_await Clear(ref, wanted.owner, 0, kLastByte);
    }
    bool looks_again = false;
    const bool may_wait = wait != nullptr && !(unshared.has_value() && WasLockedElsewhere(ref.ino));
    if (outcome == Errno(EAGAIN) && may_wait) {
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
      std::lock_guard lock(table_.mutex);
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
  const LockedFilePtr file = table_.Find(ref.ino);
  if (file == nullptr) {
    co_return Errno();
  }
  {
    std::lock_guard lock(table_.mutex);
    if (file->lost.contains(owner)) {
      co_return Errno(EIO);
    }
    if (!file->mine.Holds(owner, begin, last)) {
      co_return Errno();
    }
  }
  if (policy_.commits_to_journal) {
    NoteUse(file);
  }
  const auto reduce = [&] {
    file->mine.Reduce(owner, begin, last, limit);
    file->EndHoldingIfEmpty();
    return true;
  };
  Errno cleared;
  if (!table_.ChangeDuringRenewal(file.get(), reduce)) {
    auto guard = co_await file->storing.Lock();
    const bool is_kept = table_.Keeps(*file);
    {
      // Before it is written: whatever becomes of that, it is not held any more.
      std::lock_guard lock(table_.mutex);
      reduce();
      file->is_unclear = file->is_unclear || !is_kept;
    }
    if (!is_kept) {
      cleared = co_await store_.WriteMine(file.get());
    }
  }
  std::lock_guard lock(table_.mutex);
  file->WakeAll();
  co_return cleared;
}

Task<void> LockManager::Drop(InodeRef ref, LockOwner owner) {
  // What cannot be written now is written with the next renewal.
  (void)co_await Clear(ref, owner, 0, kLastByte);
  if (const LockedFilePtr file = table_.Find(ref.ino)) {
    std::lock_guard lock(table_.mutex);
    file->lost.erase(owner);
  }
}

bool LockManager::Holds(Ino ino, LockOwner owner) const {
  std::lock_guard lock(table_.mutex);
  const auto found = table_.files.find(ino);
  return found != table_.files.end() &&
         (found->second->mine.Holds(owner) || found->second->lost.contains(owner));
}

bool LockManager::HoldsAny(Ino ino) const {
  const LockedFilePtr file = table_.Find(ino);
  return file != nullptr && !table_.Mine(*file).empty();
}

LockList LockManager::HeldBy(Ino ino, LockOwner owner) const {
  const LockedFilePtr file = table_.Find(ino);
  std::vector<FileLock> locks =
      file == nullptr ? std::vector<FileLock>() : table_.Mine(*file).locks();
  std::erase_if(locks, [&](const FileLock& lock) { return lock.owner != owner; });
  return LockList(std::move(locks));
}

Task<void> LockManager::UseHandle(InodeRef ref, LockOwner owner, uint64_t handle) {
  const LockedFilePtr file = FileOf(ref);
  const auto guard = co_await file->closing.Lock();
  std::lock_guard lock(table_.mutex);
  file->handles[owner] = handle;
}

Task<LockManager::Closing> LockManager::CloseHandle(Ino ino, uint64_t handle) {
  Closing closing;
  const LockedFilePtr file = table_.Find(ino);
  if (file == nullptr) {
    co_return closing;
  }
  closing.file = file;
  closing.guard = co_await file->closing.Lock();
  std::lock_guard lock(table_.mutex);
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
  std::lock_guard lock(table_.mutex);
  return table_.files.empty();
}

size_t LockManager::held() const {
  std::lock_guard lock(table_.mutex);
  size_t count = 0;
  for (const auto& [ino, file] : table_.files) {
    count += file->mine.size();
  }
  return count;
}

void LockManager::MakeLocal(InodeRef ref) {
  const LockedFilePtr file = FileOf(ref);
  std::lock_guard lock(table_.mutex);
  if (file->mine.empty() && !file->kept.is_kept() && !file->is_unclear) {
    file->is_local = true;
    file->is_stale = true;
  }
}

// ---- expired locks ----------------------------------------------------------

Holding LockManager::HoldingOf(Ino ino) const {
  const LockedFilePtr file = table_.Find(ino);
  std::lock_guard lock(table_.mutex);
  if (file == nullptr || !file->is_refreshed || file->is_local) {
    return {};
  }
  return {.locks = file->mine,
          .is_current = file->lease.IsCurrent(env_.clock->MonotonicMicros()),
          .is_broken = file->lease.is_broken(),
          .has_revoked = file->has_revoked};
}

Task<Errno> LockManager::ConfirmLease(Ino ino, bool may_presume) {
  const LockedFilePtr file = table_.Find(ino);
  if (file == nullptr || HoldingOf(ino).is_current) {
    co_return Errno();
  }
  if (!policy_.commits_to_journal) {
    const auto guard = co_await file->storing.Lock();
    if (HoldingOf(ino).is_current) {
      co_return Errno();
    }
    co_return co_await store_.WriteMine(file.get());
  }
  NoteUse(file);
  if (std::lock_guard lock(table_.mutex);
      may_presume && table_.IsPresumed(*file) && !file->is_stale) {
    co_return Errno();
  }
  co_await AwaitRenewal(file);
  co_return Errno();
}

// The periodic renewal is under way, or about to start after a suspend.
Task<void> LockManager::AwaitRenewal(LockedFilePtr file) {
  const int64_t began = env_.clock->MonotonicMicros();
  int64_t deadline = began + kOverdueRenewalMicros;
  while (!HoldingOf(file->ref.ino).is_current) {
    const bool has_arrived = co_await client_->local_replica()->AwaitIncoming(0);
    const int64_t now = env_.clock->MonotonicMicros();
    // The records that are known to be on their way may contain a revocation.
    if (!has_arrived && table_.HoldsExpired(*file) && now < began + options_.lease_micros) {
      deadline = now + kOverdueRenewalMicros;
    }
    {
      const std::lock_guard lock(table_.mutex);
      if (!file->lease.MustAwaitRenewal(now)) {
        co_return;
      }
      if (now >= deadline) {
        file->lease.GiveUpWaiting();
        co_return;
      }
    }
    co_await env::SleepFor(env_.scheduler, options_.poll_micros);
  }
}

void LockManager::BreakLease(Ino ino) {
  if (const LockedFilePtr file = table_.Find(ino)) {
    std::lock_guard lock(table_.mutex);
    file->lease.Break();
  }
}

Task<bool> LockManager::Forfeit(Ino ino) {
  const LockedFilePtr file = table_.Find(ino);
  if (file == nullptr) {
    co_return false;
  }
  const auto guard = co_await file->storing.Lock();
  std::lock_guard lock(table_.mutex);
  if (file->mine.empty()) {
    co_return false;
  }
  file->LoseAll();
  file->is_unclear = true;  // the next renewal writes it
  file->WakeAll();
  co_return true;
}

Task<FsResult<bool>> LockManager::IsLockedElsewhere(InodeRef ref) {
  const LockedFilePtr file = FileOf(ref);
  const auto guard = co_await file->storing.Lock();
  const Errno read = co_await store_.Read(file.get());
  if (!read.ok()) {
    co_return read;
  }
  co_return HasOtherSessions(file->record, session_);
}

bool LockManager::WasLockedElsewhere(Ino ino) const {
  const LockedFilePtr file = table_.Find(ino);
  std::lock_guard lock(table_.mutex);
  return file != nullptr && file->has_others;
}

// ---- others -----------------------------------------------------------------

void LockManager::Changed(InodeRef ref, bool is_from_journal) {
  // On a quorum mount, each check would be a round trip. Machines that meet only in a vault grant
  // all locks anyway, and their corrections could cross and undo each other for ever.
  const client::LocalReplica* const replica = client_->local_replica();
  const bool is_worth_a_check =
      replica != nullptr && (!is_from_journal || replica->offline_micros() == 0);
  std::vector<LockedFilePtr> kept;
  bool starts_check = false;
  {
    std::lock_guard lock(table_.mutex);
    table_.hand_overs.NoteUse(ref.ino);
    if (const auto found = table_.files.find(ref.ino); found != table_.files.end()) {
      NoteStale(found->second, &kept);
    }
    if (is_worth_a_check && kept.empty()) {  // a renewal corrects the entry too
      starts_check = table_.checks.insert_or_assign(ref.ino, true).second;
    }
  }
  StartRenewing(std::move(kept));
  if (starts_check) {
    tasks_.Post(env::Priority::kForeground, [this, ref] { return CheckOwnEntry(ref); });
  }
}

bool LockManager::ContinueCheck(Ino ino) {
  std::lock_guard lock(table_.mutex);
  const bool has_changed = std::exchange(table_.checks[ino], false);
  if (!has_changed) {
    table_.checks.erase(ino);
  }
  return has_changed;
}

Task<void> LockManager::CheckOwnEntry(InodeRef ref) {
  while (ContinueCheck(ref.ino)) {
    LockedFilePtr file = table_.Find(ref.ino);
    if (file == nullptr) {
      // Most changes concern only other mounts. An error recurs below, and is reported there.
      const FsResult<bool> has_entry = co_await store_.HasOwnEntry(ref);
      if (has_entry.ok() && !*has_entry) {
        continue;
      }
      file = FileOf(ref);
    }
    const auto guard = co_await file->storing.Lock();
    const Errno corrected = co_await store_.CorrectOwnEntry(file.get());
    ReportRenewal(corrected);
  }
}

void LockManager::ChangedAny() {
  std::vector<LockedFilePtr> kept;
  {
    std::lock_guard lock(table_.mutex);
    table_.hand_overs.NoteAnyUse();
    for (const auto& [ino, file] : table_.files) {
      NoteStale(file, &kept);
    }
  }
  StartRenewing(std::move(kept));
}

void LockManager::NoteStale(const LockedFilePtr& file, std::vector<LockedFilePtr>* kept) {
  file->is_stale = true;
  file->WakeAll();
  if (file->kept.is_kept() && !std::exchange(file->is_renewing, true)) {
    kept->push_back(file);  // perhaps somebody else wants them
  }
}

void LockManager::StartRenewing(std::vector<LockedFilePtr> files) {
  for (LockedFilePtr& file : files) {
    RenewSoon(std::move(file));
  }
}

// Posted, because the caller may be the client's change listener, whose mutex a commit needs.
void LockManager::RenewSoon(LockedFilePtr file) {
  tasks_.Post(env::Priority::kForeground,
              [this, file = std::move(file)] { return RenewFile(file); });
}

void LockManager::Renew() {
  const int64_t now = env_.clock->MonotonicMicros();
  std::vector<LockedFilePtr> due;
  {
    std::lock_guard lock(table_.mutex);
    table_.pauses.Tick(now);
    std::erase_if(table_.files, [&](const auto& entry) {
      const LockedFile& file = *entry.second;
      return entry.second.use_count() == 1 && file.mine.empty() && file.lost.empty() &&
             !file.is_unclear && !file.kept.is_kept() && file.kept.IdleTime(now) >= kIdleMicros;
    });
    for (const auto& [ino, file] : table_.files) {
      if ((table_.IsRenewalDue(*file) || file->is_unclear) && !file->is_renewing) {
        file->is_renewing = true;
        due.push_back(file);
      }
    }
    if (std::ranges::none_of(table_.files,
                             [](const auto& entry) { return entry.second->is_renewing; })) {
      env::Job(options_.jobs, kRenewLocksJob).ReportIdle();
    }
  }
  for (LockedFilePtr& file :
       due) {  // each by itself: one that hangs must not cost the others their lease
    tasks_.Start(RenewFile(std::move(file)));
  }
}

void LockManager::ReportRenewal(Errno outcome) const {
  env::Job(options_.jobs, kRenewLocksJob).Report(ToJobStatus(outcome), options_.lease_micros / 6);
}

Task<void> LockManager::RenewFile(LockedFilePtr file) {
  {
    auto guard = co_await file->storing.Lock();
    const Errno renewed = co_await store_.WriteMine(file.get());
    ReportRenewal(renewed);
  }
  std::lock_guard lock(table_.mutex);
  file->is_renewing = false;
}

void LockManager::EndWaits() {
  std::lock_guard lock(table_.mutex);
  table_.ending = true;
  for (const auto& [ino, file] : table_.files) {
    file->WakeAll();
  }
}

Task<void> LockManager::Close() {
  EndWaits();
  std::vector<LockedFilePtr> left;
  {
    std::lock_guard lock(table_.mutex);
    for (const auto& [ino, file] : table_.files) {
      if (!file->mine.empty() || file->is_unclear || file->kept.is_kept()) {
        file->mine = {};
        file->is_unclear = true;
        left.push_back(file);
      }
    }
  }
  for (LockedFilePtr& file : left) {
    tasks_.Start(RenewFile(std::move(file)));
  }
  co_await tasks_.Drain();
}

}  // namespace kvfs::fs
