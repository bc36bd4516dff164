#include "fs/locks/lock_table.h"

#include <utility>

#include "fs/model/inode_store.h"

namespace kvfs::fs {
namespace {

// Bounds on the unlocked files that a local-first mount keeps.
constexpr size_t kMaxRestingFiles = 256;
constexpr int64_t kMaxRestMicros = int64_t{7} * 86'400'000'000;

uint64_t NonZero(env::Random* random) {
  uint64_t number = 0;
  while (number == 0) {
    number = random->Next();
  }
  return number;
}

}  // namespace

LockTable::LockTable(LockOptions lock_options, client::Client* store, env::Env environment)
    : options(std::move(lock_options)),
      client(store),
      env(environment),
      session(NonZero(env.random)),
      pauses(options.lease_micros / 2, env.clock->MonotonicMicros()) {}

void LockTable::Warn(const std::string& text) const {
  if (options.warn) {
    options.warn(text);
  }
}

LockedFilePtr LockTable::Find(Ino ino) const {
  std::lock_guard lock(mutex);
  const auto found = files.find(ino);
  return found == files.end() ? nullptr : found->second;
}

LockList LockTable::Mine(const LockedFile& file) const {
  std::lock_guard lock(mutex);
  return file.mine;
}

bool LockTable::HoldsExpired(const LockedFile& file) const {
  std::lock_guard lock(mutex);
  return !file.mine.empty() && file.lease.IsOver(env.clock->MonotonicMicros()) && !IsPresumed(file);
}

bool LockTable::IsStale(const LockedFile& file) const {
  if (HoldsExpired(file)) {
    return true;
  }
  std::lock_guard lock(mutex);
  return !file.is_known || file.is_stale;
}

Presence LockTable::PresenceNow() const {
  const client::LocalReplica* const replica = client->local_replica();
  return {replica == nullptr ? 0 : replica->connectivity(),
          pauses.AwakeSince(env.clock->MonotonicMicros())};
}

bool LockTable::IsPresumed(const LockedFile& file) const {
  return file.lease.IsPresumed(env.clock->MonotonicMicros(), PresenceNow());
}

bool LockTable::MayRest(const LockedFile& file) const {
  const bool is_worth_it =
      !file.mine.empty() || (!file.lease.is_resting() && files.size() <= kMaxRestingFiles);
  return file.kept.is_kept() && is_worth_it &&
         file.kept.IdleTime(env.clock->MonotonicMicros()) >= options.keep_micros &&
         PresenceNow().connectivity != 0;
}

bool LockTable::IsRenewalDue(const LockedFile& file) const {
  const int64_t now = env.clock->MonotonicMicros();
  if (file.is_local || (file.mine.empty() && !file.kept.is_kept())) {
    return false;
  }
  if (!file.lease.is_resting() || file.is_stale || !file.kept.is_kept()) {
    return file.lease.IsRenewalDue(now);
  }
  return file.mine.empty() ? file.kept.IdleTime(now) >= kMaxRestMicros : !IsPresumed(file);
}

bool LockTable::KeepsLocked(const LockedFile& file) const {
  // Whoever wants to take them away waits for the whole lease, from later on.
  return file.kept.is_kept() && !file.is_stale && !file.is_unclear && !ending &&
         (file.lease.IsCurrent(env.clock->MonotonicMicros()) || IsPresumed(file));
}

bool LockTable::Keeps(const LockedFile& file) const {
  std::lock_guard lock(mutex);
  return file.is_known && KeepsLocked(file);
}

bool LockTable::MayKeep(const LockedFile& file, const LockList& mine) const {
  const int64_t now = env.clock->MonotonicMicros();
  std::lock_guard lock(mutex);
  return !ending && file.kept.ShouldKeep(file.record, !mine.empty() || MayRest(file), now);
}

bool LockTable::ChangeDuringRenewal(LockedFile* file, const std::function<bool()>& change) {
  std::lock_guard lock(mutex);
  return file->is_extending && KeepsLocked(*file) && change();
}

}  // namespace kvfs::fs
