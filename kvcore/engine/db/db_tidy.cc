// When what deletes hide is flushed and compacted away: deletes reach the blobs they hide only by
// compaction, which they would wait long for, a delete being small and a blob not. And many deletes
// are in the way of whoever walks over them.
#include <algorithm>

#include "kvcore/engine/db/db_impl.h"

namespace kvfs::engine {

namespace {
constexpr int64_t kTidyMicros = 2'000'000;
constexpr int64_t kAgedTidyMicros = 60'000'000;
constexpr int64_t kScavengeMicros = 5'000'000;
// What deletes hide is seen to at once; or soon, where it is this much and this share of what is
// needed; or after a while, however little, where it is a larger share.
constexpr uint64_t kHiddenNow = 64u << 20;
constexpr uint64_t kHiddenSoon = 4u << 20;
constexpr uint64_t kHiddenShare = 32;
constexpr uint64_t kAgedShare = 8;
// Deletes lie all over the keys, so seeing to them may write every table anew. A store that takes
// so many entries within kTidyMicros does that only where it frees this share of the tables' bytes.
constexpr uint64_t kBusyEntries = 1000;
constexpr uint64_t kPayingShare = 4;
constexpr uint64_t kBytesFreedByDelete = 32;  // itself, and a small entry, compressed
}  // namespace

uint64_t DbImpl::HiddenBytes() const {
  uint64_t hidden = active_->hidden_bytes.load(std::memory_order_relaxed);
  for (const auto& memlog : immutable_) {
    hidden += memlog->hidden_bytes.load(std::memory_order_relaxed);
  }
  return hidden + versions_.current()->HiddenBytes();
}

uint64_t DbImpl::NeededBlobBytes() const {
  uint64_t bytes = 0;
  for (const auto& [logical, state] : versions_.blobs()) {
    bytes += state.live_bytes + state.unflushed_bytes;
  }
  return bytes;
}

bool DbImpl::HidesMuch(uint64_t hidden) const {
  return hidden >= std::max(kHiddenSoon, NeededBlobBytes() / kHiddenShare);
}

bool DbImpl::TidyPays() const {
  uint64_t table_bytes = 0;
  uint64_t deletes = active_->deletes.load(std::memory_order_relaxed);
  for (const TableList& level : versions_.current()->levels) {
    for (const auto& table : level) {
      table_bytes += table->meta.file_bytes;
      deletes += table->meta.deletes;
    }
  }
  return table_bytes <= options_.table_bytes ||
         deletes * kBytesFreedByDelete + HiddenBytes() >= table_bytes / kPayingShare;
}

// After a delete that hides a blob, or many deletes: look in a while whether it is time to see to
// that.
void DbImpl::ArmTidy() {
  has_deleted_ = true;
  if (!tidy_posted_ && active_->hidden_bytes.load(std::memory_order_relaxed) >= kHiddenNow) {
    tidy_posted_ = true;
    tasks_.Post(env::Priority::kBackground, [this] { Tidy(false); });
  }
  if (!tidy_armed_) {
    tidy_armed_ = true;
    tasks_.PostAfter(kTidyMicros, env::Priority::kBackground,
                     [this, armed_at = LastPosition()] { TidyUnlessBusy(armed_at); });
  }
  if (!tidy_aging_) {
    tidy_aging_ = true;
    tasks_.PostAfter(kAgedTidyMicros, env::Priority::kBackground, [this] {
      {
        const std::lock_guard lock(mutex_);
        tidy_aging_ = false;
      }
      Tidy(true);
    });
  }
}

void DbImpl::ScavengeSoon() {
  const int64_t now = env_.clock->MonotonicMicros();
  const std::lock_guard lock(mutex_);
  if (has_deleted_ && now >= scavenges_until_) {
    has_deleted_ = false;
    scavenges_until_ = now + kScavengeMicros;
    ++pending_scavenges_;
    tasks_.Post(env::Priority::kBackground, [this] { Scavenge(); });
  }
}

// Callers give up history, or refuse a write, if space is short after this. So it ends only with
// room that the work under way cannot take back, or when a whole round of work has freed nothing.
Task<void> DbImpl::Reclaim(uint64_t bytes) {
  constexpr int64_t kPollMicros = 10'000;
  // For a disk that hangs, or a reader that does not let go of obsolete files.
  constexpr int64_t kStuckMicros = 60'000'000;
  bool has_begun = false;
  uint64_t least_garbage = UINT64_MAX;
  uint64_t garbage_before_round = UINT64_MAX;
  int64_t progress_at = 0;
  while (!options_.read_only) {
    // Before the space, so that what is freed in between counts twice instead of not at all.
    std::unique_lock lock(mutex_);
    const uint64_t garbage = GarbageBytes();
    const bool can_work = background_error_.ok();
    const bool is_busy = can_work && !retry_armed_ && (Busy() || pending_scavenges_ > 0);
    const bool is_working = is_busy || deleter_.WaitingBytes() > 0;
    lock.unlock();
    const Result<env::SpaceInfo> space = GetSpace();
    if (!space.ok()) {
      break;
    }
    const int64_t now = env_.clock->MonotonicMicros();
    if (garbage < least_garbage) {
      least_garbage = garbage;
      progress_at = now;
    }
    // A rewrite takes the space of its output before it gives back that of its input.
    const uint64_t headroom = is_busy ? options_.blob_file_bytes : 0;
    const bool has_room = space->available_bytes >= bytes + headroom;
    // A scavenge costs a flush, so it is only for garbage that can close the gap.
    const bool can_help = space->available_bytes + garbage >= bytes;
    const bool is_exhausted = !is_working && (!can_work || garbage >= garbage_before_round);
    if (has_room || !can_help || is_exhausted || now - progress_at >= kStuckMicros) {
      break;
    }
    lock.lock();
    bool scavenges = false;
    if (!has_begun && space->available_bytes < bytes) {
      has_begun = true;
      ++reclaims_;
      scavenges = std::exchange(has_deleted_, false);
      pending_scavenges_ += scavenges ? 1 : 0;
    }
    // The last round may have passed over garbage that nobody was waiting for.
    const bool begins_round = !is_working && !scavenges;
    if (begins_round) {
      garbage_before_round = garbage;
      retry_armed_ = false;  // work that had no room may have it by now, and the caller waits
    }
    lock.unlock();
    if (scavenges) {
      Scavenge();
    } else if (begins_round) {
      Tidy(true);  // deletes would otherwise wait for the timer
    }
    deleter_.Hurry();
    co_await Delay(env_.scheduler, kPollMicros);
    space_.AskDiskAgain();
  }
  if (has_begun) {
    const std::lock_guard lock(mutex_);
    --reclaims_;
  }
}

uint64_t DbImpl::GarbageBytes() const {
  uint64_t stored = blobs_.GrowingBytes();
  for (const auto& [logical, state] : versions_.blobs()) {
    stored += state.meta.record_bytes;
  }
  // A delete does not say how large a value it hides in the tables.
  uint64_t deletes = active_->deletes.load(std::memory_order_relaxed);
  for (const auto& memlog : immutable_) {
    deletes += memlog->deletes.load(std::memory_order_relaxed);
  }
  for (const TableList& level : versions_.current()->levels) {
    for (const auto& table : level) {
      deletes += table->meta.deletes;
    }
  }
  return stored - std::min(stored, NeededBlobBytes()) + HiddenBytes() +
         deletes * options_.blob_threshold_bytes + deleter_.WaitingBytes();
}

void DbImpl::Scavenge() {
  blobs_.CloseCurrent();  // only a finished file is rewritten
  const Status flushed = FlushMemtable();
  if (!flushed.ok() && flushed.code() != Code::kNoSpace) {
    (void)SetBackgroundError(flushed);
  }
  const std::lock_guard lock(mutex_);
  --pending_scavenges_;
  shed_hidden_ = true;
  work_wanted_ = true;
  Schedule();
}

void DbImpl::TidyUnlessBusy(Position armed_at) {
  {
    const std::lock_guard lock(mutex_);
    tidy_armed_ = false;
    tidy_put_off_ = LastPosition() - armed_at >= kBusyEntries && !space_short_ && !TidyPays();
    if (tidy_put_off_) {
      ArmTidy();
      return;
    }
  }
  Tidy(false);
}

void DbImpl::Tidy(bool aged) {
  std::unique_lock lock(mutex_);
  tidy_posted_ = false;
  const uint64_t hidden = HiddenBytes();
  const bool late = aged && hidden > 0 && hidden >= NeededBlobBytes() / kAgedShare;
  const bool much = HidesMuch(hidden) || late;
  const bool many =
      active_->deletes.load(std::memory_order_relaxed) >= (aged ? kSomeDeletes : kManyDeletes);
  if (many || (much && active_->hidden_bytes.load(std::memory_order_relaxed) > 0)) {
    lock.unlock();
    const Status flushed = FlushMemtable();
    if (!flushed.ok() && flushed.code() != Code::kNoSpace) {
      (void)SetBackgroundError(flushed);
    }
    lock.lock();
  }
  // Also without a flush: there may be tables whose deletes have waited.
  shed_hidden_ = shed_hidden_ || late;
  tidying_ = true;
  work_wanted_ = true;
  Schedule();
}

}  // namespace kvfs::engine
