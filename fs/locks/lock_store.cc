#include "fs/locks/lock_store.h"

#include <algorithm>

#include "fs/model/keys.h"
#include "kvcore/env/task_set.h"

namespace kvfs::fs {
namespace {

// How long it takes such a mount to notice that other machines have come or gone.
constexpr int64_t kReconnectMicros = 2'000'000;

// An outage that lasts this long after it was noticed is no mere hiccup of the link.
constexpr int64_t kOfflineMicros = 1'000'000;
constexpr int64_t kOfflinePollMicros = 200'000;

bool IsOffline(const client::LocalReplica* replica) {
  return replica != nullptr && replica->offline_micros() >= kOfflineMicros;
}

}  // namespace

EntryOwner LockStore::self() const {
  const client::LocalReplica* const replica = client_->local_replica();
  const bool can_correct = replica != nullptr && !replica->is_read_only();
  return {.session = session_, .node = can_correct ? replica->node_id() : 0};
}

Task<FsResult<LockStore::Stored>> LockStore::Load(InodeRef ref) {
  client::ItemKey key(keys::DirectoryPk(ref.home), keys::Lock(ref.ino));
  const auto item = co_await client_->Get(std::move(key));
  KVFS_CO_RETURN_IF_ERROR(ToErrno(item.status()));
  Stored stored;
  if (item->has_value()) {
    Result<LockRecord> record = DecodeLocks(**item);
    KVFS_CO_RETURN_IF_ERROR(ToErrno(record.status()));
    stored.record = std::move(*record);
    stored.version = (*item)->version;
  }
  co_return stored;
}

Task<void> LockStore::FetchRevocations() {
  client::LocalReplica* const replica = client_->local_replica();
  const int64_t until = env_.clock->MonotonicMicros() + kReconnectMicros;
  for (bool is_last = false; !is_last;) {
    is_last = env_.clock->MonotonicMicros() >= until;
    if (replica->isolation() == 0 || is_last) {
      // After a suspend, this call is the first to find that the connections have closed.
      const uint64_t connectivity = replica->connectivity();
      const Status fetched = co_await replica->Acquire();
      if (fetched.ok() && replica->connectivity() == connectivity) {
        co_return;
      }
    }
    co_await env::SleepFor(env_.scheduler, options_.poll_micros);
  }
}

Task<Status> LockStore::RefreshReplica(LockedFile* file) {
  client::LocalReplica* const replica = client_->local_replica();
  const auto now = [this] { return env_.clock->MonotonicMicros(); };
  if (table_->HoldsExpired(*file)) {
    co_await FetchRevocations();
  }
  const Bytes pk = keys::DirectoryPk(file->ref.home);
  Status refreshed = co_await replica->RefreshLocks(pk);
  // The request may fail just before the replica finds itself offline, and answers alone.
  for (const int64_t until = now() + kReconnectMicros;
       refreshed.code() == Code::kUnavailable && now() < until;) {
    co_await env::SleepFor(env_.scheduler, options_.poll_micros);
    refreshed = co_await replica->RefreshLocks(pk);
  }
  co_return refreshed;
}

Task<Errno> LockStore::Read(LockedFile* file, bool may_be_old) {
  {
    std::lock_guard lock(table_->mutex);
    file->is_stale = false;  // what is told from now on is perhaps not in what is read
    if (file->is_local) {
      file->record = {};
      file->is_known = true;
      co_return Errno();
    }
    may_be_old = may_be_old && file->mine.empty() && !file->is_unclear && !file->kept.is_kept();
  }
  file->is_known = false;
  Status refreshed;
  if (policy_.commits_to_journal && !may_be_old) {
    refreshed = co_await RefreshReplica(file);
  }
  FsResult<Stored> stored = Stored();
  if (refreshed.ok()) {
    stored = co_await Load(file->ref);
  } else {
    stored = ToErrno(refreshed);
  }
  if (!stored.ok()) {
    // Nor can others read and write perhaps, or renew: their leases begin anew.
    file->seen.Clear();
    co_return stored.error();
  }
  file->record = std::move(stored->record);
  file->version = stored->version;
  file->has_asked = file->has_asked && file->record.wanted;
  file->is_known = true;
  const int64_t now = env_.clock->MonotonicMicros();
  {
    std::lock_guard lock(table_->mutex);
    file->kept.NoteRecordRead(file->record, now);
    file->has_others = HasOtherSessions(file->record, session_);
    if (file->has_others) {
      table_->hand_overs.NoteUse(file->ref.ino);
    }
  }
  if (IsKeptByOthers(file->record, session_) && !file->record.wanted) {
    file->seen.Clear();  // a lease that may be resting runs from the request
  }
  file->seen.Observe(file->record.sessions, now);
  NoteLoss(file);
  const EntryOwner owner = self();
  if (std::lock_guard lock(table_->mutex);
      HasOutdatedEntry(file->record, owner, file->mine, file->kept.is_kept())) {
    file->is_unclear = true;  // so that a renewal corrects it if the caller writes nothing
  }
  AdoptEndedSessions(owner, &file->record);
  co_return Errno();
}

void LockStore::NoteLoss(LockedFile* file) {
  if (file->record.sessions.contains(session_) || table_->Mine(*file).empty()) {
    return;
  }
  if (on_loss_) {
    on_loss_(file->ref.ino);
  }
  {
    std::lock_guard lock(table_->mutex);
    file->LoseAll();
    file->is_unclear = false;
    file->WakeAll();
  }
  table_->Warn(
      "the locks on inode " + std::to_string(file->ref.ino) +
      " are lost: their lease expired and another mount revoked them; close and reopen the file");
}

Task<Errno> LockStore::Write(LockedFile* file, LockList mine, Others others) {
  if (std::lock_guard lock(table_->mutex); file->is_local) {
    file->is_unclear = false;
    co_return Errno(mine.size() > std::max(options_.max_locks, file->mine.size()) ? ENOLCK : 0);
  }
  if (mine.empty() && others == Others::kSame && !file->record.sessions.contains(session_)) {
    std::lock_guard lock(table_->mutex);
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
  const bool keep = table_->MayKeep(*file, mine);
  if (!mine.empty() || keep) {
    next.locks.Add(mine);
    next.sessions[session_] = {.renewals = renewals_.fetch_add(1),
                               .lease_millis = static_cast<uint32_t>(options_.lease_micros / 1000),
                               .keeps = keep,
                               .machine = options_.machine,
                               .node = self().node};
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
      std::lock_guard lock(table_->mutex);
      file->is_unclear = true;
      co_return stored.ok() ? Errno(EAGAIN) : stored;
    }
    if (!released.ok()) {
      co_return ToErrno(released);
    }
  }
  co_return co_await Store(file, std::move(next), keep);
}

Task<Errno> LockStore::Store(LockedFile* file, LockRecord next, bool keep) {
  std::optional<Presence> rests_in;
  if (std::lock_guard lock(table_->mutex); keep) {
    file->is_extending = table_->KeepsLocked(*file) && next.locks.locks() == file->mine.locks();
    if (table_->MayRest(*file)) {
      rests_in = table_->PresenceNow();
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
  if (!next.sessions.empty() && !policy_.commits_to_journal) {
    // So that nothing is left behind by an inode that goes.
    client::Assert exists;
    exists.kind = client::Assert::Kind::kPresent;
    exists.ck = keys::Record(file->ref);
    txn.asserts.push_back(std::move(exists));
  }
  txn.writes.push_back(std::move(write));
  client::Commit commit;
  commit.may_use_reserve = next.locks.size() <= file->record.locks.size();
  commit.txns.push_back(std::move(txn));
  const int64_t began = env_.clock->MonotonicMicros();
  const auto result = co_await client_->Submit(std::move(commit));
  std::lock_guard lock(table_->mutex);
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
      policy_.commits_to_journal &&
      (result.states.empty() ||
       (!file->mine.empty() && file->lease.IsOver(began) && !table_->IsPresumed(*file)));
  file->lease.Renew(began, !result.degraded && !is_doubtful, !file->mine.empty());
  if (rests_in.has_value() && file->kept.IdleTime(began) > 0) {  // else it was used meanwhile
    file->lease.Rest(*rests_in);
  }
  file->is_unclear = false;
  co_return Errno();
}

Task<Errno> LockStore::WriteMine(LockedFile* file) {
  for (int attempt = 0; attempt < kMaxLockAttempts; ++attempt) {
    if (table_->IsStale(*file)) {
      const Errno read = co_await Read(file);
      if (!read.ok()) {
        co_return read;
      }
    }
    const Errno written = co_await Write(file, table_->Mine(*file), Others::kSame);
    if (written != Errno(EAGAIN)) {
      co_return written;
    }
  }
  co_return Errno(EIO);
}

Task<FsResult<bool>> LockStore::HasOwnEntry(InodeRef ref) {
  KVFS_CO_ASSIGN_OR_RETURN(const Stored stored, co_await Load(ref));
  co_return HasEntryOf(stored.record, self());
}

Task<Errno> LockStore::CorrectOwnEntry(LockedFile* file) {
  KVFS_CO_ASSIGN_OR_RETURN(const Stored stored, co_await Load(file->ref));
  // A machine without a majority sees its old copy of the trunk again when another has moved the
  // correction there. The two would go on correcting each other.
  if (stored.version == file->corrected) {
    co_return Errno();
  }
  const EntryOwner owner = self();
  {
    std::lock_guard lock(table_->mutex);
    const bool keeps = file->kept.StaysKept(stored.record);
    if (file->is_local || !HasOutdatedEntry(stored.record, owner, file->mine, keeps)) {
      co_return Errno();
    }
    file->is_stale = true;
    file->is_unclear = true;
  }
  file->corrected = stored.version;
  co_return co_await WriteMine(file);
}

bool LockStore::TakeAway(LockedFile* file, uint64_t session, int64_t* again_micros) {
  const int64_t now = env_.clock->MonotonicMicros();
  // Offline, no renewal can arrive, so waiting for the lease would end the same way.
  const client::LocalReplica* const replica = client_->local_replica();
  const bool is_offline = IsOffline(replica);
  if (replica != nullptr && replica->offline_micros() > 0) {
    *again_micros = std::min(*again_micros, kOfflinePollMicros);
  }
  std::lock_guard lock(table_->mutex);
  // Time asleep does not count: the holder may have slept too, on the same machine.
  const std::optional<int64_t> end = file->seen.EndOf(session, table_->pauses.AwakeSince(now));
  if (!end.has_value()) {
    return false;
  }
  // An idle mount held no lock, so there is little reason to wait for one that is off. A quorum
  // mount cannot tell, and gives it a quarter of the lease.
  const LockSession& holder = file->record.sessions.at(session);
  const bool is_idle = holder.idle_node != 0;
  const bool is_gone = is_idle && replica != nullptr && replica->IsAbsent(holder.idle_node);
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

Task<Errno> LockStore::AskToTell(LockedFile* file, bool* is_told, int64_t* again_micros) {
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
  // A request that was there before may have arrived while the keeper's machine had no mount.
  if (file->has_asked && others == Others::kAsked) {
    co_return Errno();
  }
  const Errno written = co_await Write(file, table_->Mine(*file), others);
  *is_told = written.ok() && !IsKeptByOthers(file->record, session_);
  file->has_asked = written.ok() && !*is_told;
  co_return written == Errno(EAGAIN) ? Errno() : written;  // it is looked at again
}

Task<Errno> LockStore::HaveTold(LockedFilePtr file) {
  // It writes the item at least so often, and finds out then if nobody has told it.
  const int64_t deadline = env_.clock->MonotonicMicros() + options_.lease_micros / 3;
  for (int64_t poll = options_.poll_micros;; poll *= 2) {
    const env::Completion<bool> wake(env_.scheduler);
    {
      std::lock_guard lock(table_->mutex);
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
    std::lock_guard lock(table_->mutex);
    std::erase(file->waiting, wake);
    if (!asked.ok() || is_told || is_over || table_->ending) {
      co_return !asked.ok() || is_told ? asked : Errno(EAGAIN);
    }
  }
}

}  // namespace kvfs::fs
