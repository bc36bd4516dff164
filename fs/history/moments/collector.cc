#include "fs/history/moments/collector.h"

#include <algorithm>

#include "fs/history/entries/thinning.h"
#include "fs/history/moments/purge_orders.h"
#include "fs/history/moments/schedule.h"
#include "fs/history/moments/sweep.h"
#include "fs/history/moments/version_walk.h"
#include "kvcore/model/pk_items.h"

namespace kvfs::fs::moments {
namespace {

using history::kSecond;

constexpr int64_t kFreeingMicros = 5 * kSecond;
constexpr int64_t kRetryPassMicros = 60 * kSecond;
constexpr uint64_t kSweepWriteBytes = 256U << 10;  // of one step, at most

Status Stopping() { return Status::Unavailable("the node is stopping"); }

// Returns the first row of a table.
Result<std::optional<std::pair<Bytes, Bytes>>> FirstIn(replication::LocalStore* store, Table table,
                                                       const Bytes& from) {
  const auto rows = store->Scan(std::max(from, PrefixOf(table)), keys::PrefixEnd(PrefixOf(table)));
  KVFS_RETURN_IF_ERROR(rows->status());
  return rows->Valid() ? std::optional(std::pair(Bytes(rows->key()), Bytes(rows->value())))
                       : std::nullopt;
}

// Returns the tag before which content must go so that half of `max_bytes` is left, or 0.
int64_t FirstContent(const std::vector<pb::Moment>& moments, uint64_t max_bytes) {
  uint64_t bytes = 0;
  int64_t first = kPresent;
  for (auto moment = moments.rbegin(); moment != moments.rend(); ++moment) {
    bytes += moment->usage().content_bytes();
    first = bytes <= max_bytes / 2 ? moment->tag() : first;
  }
  return bytes > max_bytes ? first : 0;
}

}  // namespace

// ---- Scheduling ----

void Collector::NoteGrowth() {
  const int64_t now = log_->clock().Now();
  if (now - checked_at_ < kSecond) {
    RunIn(kBusyMicros);  // it may be the last of a burst
    return;
  }
  checked_at_ = now;
  const Result<uint64_t> lacking = LackingBytes(0);
  const bool is_short =
      !lacking.ok() || *lacking > 0 || log_->Usage().content_bytes() > host_->max_content_bytes();
  RunIn(is_short ? 0
                 : std::min(history::kThinnedPeriod, std::max(log_->keep_micros() / 32, kSecond)));
}

void Collector::NoteFullDisk() {
  if (log_->is_on()) {
    is_disk_full_ = true;
    RunIn(0);
  }
}

env::BackgroundJob::Spec Collector::JobSpec() {
  return {.kind = kMomentsJob,
          .pass = [this] { return Run(); },
          .pause_micros = kRetryPassMicros,
          .begin = env::BackgroundJob::Begin::kOnRequest,
          .priority = env::Priority::kFlush};
}

Task<env::PassResult> Collector::Run() {
  const auto guard = co_await mutex_.Lock();
  const Result<int64_t> pause = co_await Pass();
  if (!pause.ok() || *pause != env::kUntilWoken) {
    RunIn(pause.ok() ? *pause : kRetryPassMicros);
  }
  co_return env::CheckedUnless(pause.status());
}

// An idle machine wakes as often as the gaps that its newest moment may have.
int64_t Collector::TimeUntilNextPass() const {
  const std::vector<pb::Moment> moments = log_->List();
  if (moments.size() == 1 && log_->garbage_bytes() == 0) {
    return env::kUntilWoken;
  }
  const int64_t gap = history::AllowedGap(log_->clock().Now() - moments.back().since());
  return std::min(std::max(gap, history::kThinnedPeriod),
                  std::max(log_->keep_micros() / 32, kSecond));
}

Task<Result<int64_t>> Collector::Pass() {
  KVFS_CO_RETURN_IF_ERROR(log_->ReadSetting());  // a shorter period may have become due
  Status status = co_await RunPurges();
  KVFS_CO_RETURN_IF_ERROR(status);
  const int64_t now = log_->clock().Now();
  KVFS_CO_RETURN_IF_ERROR(log_->Drop(Thin(log_->List(), now, log_->keep_micros())));
  // A sweep reads all rows, so it waits until it can free a fair share of them.
  const pb::MomentUsage usage = log_->Usage();
  const uint64_t garbage = log_->garbage_bytes();
  const bool has_fair_share = garbage >= usage.bytes() / 8;
  const bool is_overdue = now - swept_at_ >= log_->keep_micros() / 32;
  if ((garbage > 0 && (has_fair_share || is_overdue)) ||
      usage.content_bytes() > host_->max_content_bytes()) {
    status = co_await RunSweep();
    KVFS_CO_RETURN_IF_ERROR(status);
  }
  if (log_->Usage().bytes() > host_->max_bytes) {
    status = co_await Shrink();
    KVFS_CO_RETURN_IF_ERROR(status);
  }
  status = co_await ReleaseChunks();
  KVFS_CO_RETURN_IF_ERROR(status);
  KVFS_CO_ASSIGN_OR_RETURN(const bool is_freeing, co_await FreeSpace(0));
  co_return is_freeing ? kFreeingMicros : TimeUntilNextPass();
}

// ---- Space ----

Result<uint64_t> Collector::LackingBytes(uint64_t needed_bytes) const {
  constexpr uint64_t kFullDiskBytes = 64U << 20;  // a guess at what the other machines send
  KVFS_ASSIGN_OR_RETURN(const auto space, host_->store->GetSpace());
  return std::max(history::LackingBytes(space.total_bytes, space.available_bytes, needed_bytes),
                  is_disk_full_ ? kFullDiskBytes : 0);
}

Task<Result<bool>> Collector::FreeSpace(uint64_t needed_bytes) {
  const bool is_disk_full = is_disk_full_;
  KVFS_CO_ASSIGN_OR_RETURN(uint64_t lacking, LackingBytes(needed_bytes));
  is_disk_full_ = false;
  // The pause is only for the job. A writer waits for the space itself.
  if (lacking == 0 || (needed_bytes == 0 && log_->clock().Now() < freeing_until_)) {
    rounds_ = lacking == 0 ? 0 : rounds_;
    co_return lacking > 0;
  }
  Status status = co_await ReleaseChunks();  // of a sweep that Settle() has run
  KVFS_CO_RETURN_IF_ERROR(status);
  const uint64_t kept = log_->Usage().bytes() + log_->garbage_bytes();
  if (kept == 0) {
    co_return false;
  }
  // Garbage and history may suffice only together.
  co_await host_->store->Reclaim(needed_bytes - std::min(needed_bytes, kept));
  KVFS_CO_ASSIGN_OR_RETURN(const auto space, host_->store->GetSpace());
  // History is not given up for a write that would not fit even without it.
  if (space.available_bytes + kept < needed_bytes) {
    co_return false;
  }
  if (!is_disk_full) {  // garbage goes first, however long the engine takes over the last round's
    co_await host_->store->Reclaim(history::LackingBytes(space.total_bytes, 0, needed_bytes));
    KVFS_CO_ASSIGN_OR_RETURN(lacking, LackingBytes(needed_bytes));
    if (lacking == 0) {
      rounds_ = 0;
      co_return true;
    }
  }
  // Versions share content with the present, so a round may free little. The next one doubles.
  const uint64_t wanted = lacking << std::min(rounds_++, 16);
  std::vector<int64_t> oldest;
  uint64_t bytes = 0;
  for (const pb::Moment& moment : log_->List()) {
    if (bytes < wanted && moment.tag() != kPresent) {
      bytes += moment.usage().bytes();
      oldest.push_back(moment.tag());
    }
  }
  KVFS_CO_RETURN_IF_ERROR(log_->Drop(oldest));
  status = co_await RunSweep();
  KVFS_CO_RETURN_IF_ERROR(status);
  status = co_await ReleaseChunks();
  KVFS_CO_RETURN_IF_ERROR(status);
  if (needed_bytes > 0) {  // a writer on another machine cannot wait for this engine
    co_await host_->store->Reclaim(needed_bytes);
  }
  freeing_until_ = log_->clock().Now() + kFreeingMicros;
  co_return true;
}

// The latest moment stays, since it has what the last mistake has removed.
Task<Status> Collector::Shrink() {
  const std::vector<pb::Moment> moments = log_->List();
  uint64_t bytes = log_->Usage().bytes();
  std::vector<int64_t> oldest;
  for (size_t i = 0; i + 2 < moments.size() && bytes > host_->max_bytes; ++i) {
    bytes -= std::min(bytes, moments[i].usage().bytes());
    oldest.push_back(moments[i].tag());
  }
  if (oldest.empty()) {
    co_return Status::Ok();
  }
  KVFS_CO_RETURN_IF_ERROR(log_->Drop(oldest));
  co_return co_await RunSweep();
}

Task<Result<bool>> Collector::MakeRoom(uint64_t bytes) {
  const auto guard = co_await mutex_.Lock();
  co_return co_await FreeSpace(bytes);
}

// ---- Erasing ----

Task<Result<env::AsyncMutex::Guard>> Collector::Settle() {
  env::AsyncMutex::Guard guard = co_await mutex_.Lock();
  Status status = co_await RunPurges();
  if (status.ok() && log_->garbage_bytes() > 0) {
    status = co_await RunSweep();
    RunIn(0);  // for its chunks
  }
  KVFS_CO_RETURN_IF_ERROR(status);
  co_return std::move(guard);
}

Task<Status> Collector::Forget(std::set<Ino> files) {
  const auto guard = co_await mutex_.Lock();
  ++sweep_;
  log_->NoteErased();  // first, so that a name which comes back meanwhile gets a new row
  KVFS_CO_RETURN_IF_ERROR(PurgeFiles(rows_, files));
  log_->NoteErased();
  const Status swept = co_await RunSweep();  // which counts again
  KVFS_CO_RETURN_IF_ERROR(swept);
  co_return co_await ReleaseChunks();
}

Task<Status> Collector::RunPurges() {
  KVFS_CO_ASSIGN_OR_RETURN(const auto orders, ReadPurgeOrders(host_->store, log_->clock().Now()));
  Writes done;
  for (const PurgeOrder& order : orders) {
    if (order.is_due) {
      ++sweep_;
      KVFS_CO_RETURN_IF_ERROR(Purge(rows_, order.path));
      done.push_back(replication::WriteOf(order.key, std::nullopt));
    }
  }
  if (done.empty()) {
    co_return Status::Ok();
  }
  KVFS_CO_RETURN_IF_ERROR(host_->store->Apply(std::move(done), {}).status());
  log_->NoteErased();
  co_return co_await RunSweep();  // which counts again
}

Task<Status> Collector::RunSweep() {
  ++sweep_;
  const uint64_t garbage = log_->garbage_bytes();
  // First, because a moment that the list lacks has a later tag.
  const int64_t now = log_->clock().Now();
  const std::vector<pb::Moment> moments = log_->List();
  Sweep::Plan plan{
      .tags = {}, .newer = now, .first_content = FirstContent(moments, host_->max_content_bytes())};
  for (size_t i = 0; i + 1 < moments.size(); ++i) {
    plan.tags.push_back(moments[i].tag());
  }
  Sweep sweep(rows_, std::move(plan));
  for (bool has_more = true; has_more;) {
    const Status admitted = co_await replication::AdmitEvenIfFull(host_->store, kSweepWriteBytes);
    if (job_.is_stopping()) {
      co_return Stopping();
    }
    KVFS_CO_RETURN_IF_ERROR(admitted);
    KVFS_CO_ASSIGN_OR_RETURN(has_more, sweep.Step());
    co_await env::SleepFor(host_->scheduler, 1);  // lets other tasks have the thread
  }
  swept_at_ = now;
  co_return log_->NoteSwept(moments, garbage, sweep.usage());
}

Task<Status> Collector::ReleaseChunks() {
  constexpr size_t kChunksPerTurn = 256;
  Bytes next;
  for (size_t count = 1; !job_.is_stopping(); ++count) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto chunk, FirstIn(host_->store, Table::kRelease, next));
    if (!chunk.has_value()) {
      co_return Status::Ok();
    }
    next = chunk->first;
    if (count % kChunksPerTurn == 0) {
      const Status admitted = co_await replication::AdmitEvenIfFull(host_->store, kSweepWriteBytes);
      KVFS_CO_RETURN_IF_ERROR(admitted);
      co_await env::SleepFor(host_->scheduler, 1);
    }
    const client::ChunkId id = ChunkOfKey(next);
    const auto guard = co_await host_->lock_chunk(id);
    KVFS_CO_RETURN_IF_ERROR(log_->Release(id));
  }
  co_return Stopping();
}

}  // namespace kvfs::fs::moments
