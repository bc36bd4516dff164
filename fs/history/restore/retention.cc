#include "fs/history/restore/retention.h"

#include <algorithm>
#include "fs/history/restore/moment_client.h"
#include "kvcore/env/task_set.h"

namespace kvfs::fs::history {
namespace {

constexpr uint64_t kFullPeerBytes = 64U << 20;  // a guess at what it lacks
constexpr int64_t kSpacePollMicros = 50'000;

}  // namespace

Task<FsResult<int64_t>> Retention::Run() {
  KVFS_CO_ASSIGN_OR_RETURN(const auto setting, co_await parts_->recorder->LoadSetting());
  if (!setting.has_value()) {
    co_return env::kUntilWoken;
  }
  const Errno flushed = co_await parts_->recorder->Flush();
  KVFS_CO_RETURN_IF_ERROR(flushed);
  KVFS_CO_ASSIGN_OR_RETURN(const int64_t until_space, co_await ExpireForSpace(0));
  KVFS_CO_ASSIGN_OR_RETURN(const int64_t until_old, co_await ExpireOld(setting->keep_micros()));
  const Errno thinned = co_await ThinOld();
  KVFS_CO_RETURN_IF_ERROR(thinned);
  co_return std::min(until_space, until_old);
}

// A clock that jumps ahead would erase everyone's entries. This one follows it at twice the speed.
int64_t Retention::Now() const {
  const int64_t elapsed = parts_->env.clock->MonotonicMicros() - started_at_;
  return std::min(WallMicros(parts_->env.clock), started_at_wall_ + 2 * elapsed);
}

Task<Errno> Retention::ThinOld() {
  const int64_t now = Now();
  if (!parts_->recorder->is_on() || now - thinned_at_ < kThinnedPeriod) {
    co_return Errno();
  }
  for (const int64_t age : {kHour, kDay}) {
    const Errno thinned = co_await Thin(parts_, thinned_at_ - age, now - age, now, &stop_);
    KVFS_CO_RETURN_IF_ERROR(thinned);
  }
  thinned_at_ = now;
  co_return Errno();
}

Task<FsResult<int64_t>> Retention::ExpireOld(int64_t keep_micros) {
  KVFS_CO_ASSIGN_OR_RETURN(const auto oldest, co_await OldestBatch(parts_->client));
  const int64_t cutoff = Now() - keep_micros;
  // The delay gathers batches, so that an idle mount seldom wakes for them.
  const int64_t left = oldest.has_value() ? *oldest + keep_micros / 32 - cutoff : env::kUntilWoken;
  if (left > 0) {
    overdue_since_.reset();
    co_return left;
  }
  // Two machines that expire the same entries cause needless conflicts. So they take turns, and one
  // that has just woken first hears what the others have done.
  if (const client::LocalReplica* const replica = parts_->client->local_replica()) {
    const int64_t now = parts_->env.clock->MonotonicMicros();
    overdue_since_ = overdue_since_.value_or(now);
    const int64_t turn =
        *overdue_since_ + static_cast<int64_t>(replica->node_id() % 16) * 20 * kSecond;
    if (turn > now) {
      co_return turn - now;
    }
  }
  const Errno expired = co_await Expire(parts_, cutoff, 0, &stop_);
  KVFS_CO_RETURN_IF_ERROR(expired);
  co_return 0;
}

Task<FsResult<int64_t>> Retention::ExpireForSpace(uint64_t needed_bytes) {
  const auto guard = co_await mutex_.Lock();
  const auto space = co_await parts_->client->Space();
  KVFS_CO_RETURN_IF_ERROR(ToErrno(space.status()));
  const uint64_t available = space->available_bytes;
  const client::LocalReplica* const replica = parts_->client->local_replica();
  const uint64_t lacking =
      std::max(LackingBytes(space->total_bytes, available, needed_bytes),
               replica != nullptr && replica->is_any_disk_full() ? kFullPeerBytes : 0);
  if (lacking == 0) {
    rounds_ = 0;
    co_return env::kUntilWoken;
  }
  const int64_t now = parts_->env.clock->MonotonicMicros();
  if (rounds_ > 0 && now < freeing_until_) {
    co_return freeing_until_ - now;
  }
  const Errno flushed = co_await parts_->recorder->Flush();
  KVFS_CO_RETURN_IF_ERROR(flushed);
  KVFS_CO_ASSIGN_OR_RETURN(const Usage usage, co_await MeasureUsage(parts_->client));
  // An offline machine frees only what has never left it, so more rounds would be in vain.
  const bool is_stuck =
      rounds_ > 0 && needed_bytes == 0 && replica != nullptr && replica->offline_micros() > 0;
  // History is not given up for a write that would not fit even without it.
  if (usage.bytes == 0 || available + usage.bytes < needed_bytes || is_stuck) {
    co_return env::kUntilWoken;
  }
  // Versions share content, so a round may free far less than its size. The next one doubles.
  const Errno expired = co_await Expire(parts_, 0, lacking << std::min(rounds_++, 16), &stop_);
  const int64_t patience = (parts_->policy.has_other_writers ? 20 : 5) * kSecond;
  freeing_until_ = parts_->env.clock->MonotonicMicros() + patience;
  KVFS_CO_RETURN_IF_ERROR(expired);
  co_return patience;
}

Task<Errno> Retention::MakeRoom(uint64_t more_bytes) {
  const Recorder& recorder = *parts_->recorder;
  const auto needed = [&] { return more_bytes + parts_->files->GetStats().dirty_bytes; };
  bool is_freeing = true;
  for (bool has_waited = false; (recorder.is_on() || recorder.uses_moments()) && !stop_;
       has_waited = true) {
    // Also when no history is left: the background job may just have turned it into garbage.
    if (client::LocalDisk* const disk = parts_->client->capabilities().local_disk) {
      co_await disk->Reclaim(needed());
    }
    const auto space = co_await parts_->client->Space();
    KVFS_CO_RETURN_IF_ERROR(ToErrno(space.status()));
    const uint64_t bytes = needed();
    if (space->available_bytes >= bytes) {
      const auto guard = co_await mutex_.Lock();
      rounds_ = has_waited ? std::min(rounds_, 1) : rounds_;
      co_return Errno();
    }
    if (!is_freeing) {
      break;
    }
    KVFS_CO_ASSIGN_OR_RETURN(const int64_t pending, co_await ExpireForSpace(bytes));
    is_freeing = pending != env::kUntilWoken;
    if (!is_freeing && recorder.uses_moments()) {  // the entries are older, so they went first
      KVFS_CO_ASSIGN_OR_RETURN(is_freeing, co_await DropMoments(parts_->client, bytes));
    }
    if (is_freeing) {
      co_await env::SleepFor(parts_->env.scheduler, kSpacePollMicros);
    }
  }
  co_return ENOSPC;
}

}  // namespace kvfs::fs::history
