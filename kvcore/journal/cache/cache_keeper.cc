#include "kvcore/journal/cache/cache_keeper.h"

#include <cassert>

#include "kvcore/model/store_items.h"

namespace kvfs::journal {
namespace {

// A pass frees this share of the limit, and the cache may outrun it by as much.
constexpr uint64_t kCacheStepShare = 8;

}  // namespace

void CacheKeeper::StartIfNeeded() {
  if ((shared_.caches() || index_->is_built()) && !is_running_.exchange(true)) {
    is_outdated_ = true;
    job_.Start();
  }
}

void CacheKeeper::SetLimit(uint64_t bytes) {
  limit_bytes_ = bytes;
  Reconsider();
}

void CacheKeeper::SetMayEvict(bool may_evict) {
  may_evict_ = may_evict;
  if (is_running_) {
    shared_.changed->Notify();
  }
}

void CacheKeeper::Reconsider() {
  if (!is_outdated_.exchange(true)) {
    shared_.changed->Notify();
  }
}

bool CacheKeeper::IsOverBy(uint64_t growth) const {
  const std::lock_guard lock(mutex_);
  const uint64_t added = index_->added_bytes() - level_.added_bytes;
  return added >= growth &&
         level_.usage.cached_bytes + level_.usage.unsent_bytes + added > limit_bytes_;
}

bool CacheKeeper::is_stuck() const {
  const std::lock_guard lock(mutex_);
  return level_.has_failed && level_.usage.cached_bytes > limit_bytes_;
}

bool CacheKeeper::IsUrgent() const {
  return IsOverBy(limit_bytes_ / kCacheStepShare + 1) && !is_stuck() && CanEvict();
}

bool CacheKeeper::IsDue() const {
  if (!shared_.caches() || !index_->is_built()) {
    return true;
  }
  if (!CanEvict()) {
    return false;
  }
  if (is_outdated_ || IsOverBy(1) || OnlyStore() != known_store_) {
    return true;
  }
  // What was unsent at the last pass can go once a full member has it.
  return IsOverBy(0) && level_.usage.unsent_bytes > 0 && full_->Records() != level_.sent;
}

Task<void> CacheKeeper::AwaitRoom() {
  constexpr int64_t kMaxWaitMicros = 10'000'000;
  if (IsOverBy(1)) {
    shared_.changed->Notify();
    const std::function<bool()> has_room = [this] { return !IsUrgent(); };
    (void)co_await shared_.changed->Await(has_room, kMaxWaitMicros);
  }
}

Task<Status> CacheKeeper::AwaitIndex() {
  constexpr int64_t kMaxWaitMicros = 20'000'000;
  const std::function<bool()> is_ready = [this] { return index_->is_built() || !shared_.caches(); };
  const bool has_index = co_await shared_.changed->Await(is_ready, kMaxWaitMicros);
  co_return has_index ? Status::Ok()
                      : Status::Busy("this machine is still listing its content; try again later");
}

env::BackgroundJob::Spec CacheKeeper::JobSpec() {
  return {.kind = kEvictJob,
          .pass = [this] { return RunPass(); },
          .begin = env::BackgroundJob::Begin::kAtOnce,
          .signal = shared_.changed,
          .ends_pause = [this] { return IsUrgent(); },
          .is_due = [this] { return IsDue(); }};
}

Task<env::PassResult> CacheKeeper::RunPass() {
  // Unless a program waits, surveys take at most a hundredth of the time.
  constexpr int64_t kPausePerSurvey = 100;
  constexpr int64_t kMinPauseMicros = 200'000;
  const Status passed = co_await Keep();
  shared_.changed->Notify();
  if (!passed.ok()) {
    is_outdated_ = true;
    job_.set_pause(kRetryJobMicros + survey_micros_);
    co_return passed;
  }
  job_.set_pause(std::max(kMinPauseMicros, kPausePerSurvey * survey_micros_));
  const bool is_needed = shared_.caches() || index_->is_built();
  is_running_ = is_needed;
  co_return is_needed ? env::PassEnd::kChecked : env::PassEnd::kFinished;
}

Task<Status> CacheKeeper::Keep() {
  if (!shared_.caches()) {
    // While the index exists, a restart adds the jobs again.
    const Status added = co_await fill_();
    KVFS_CO_RETURN_IF_ERROR(added);
    co_return co_await index_->Erase();
  }
  if (!index_->is_built()) {
    const Status built = co_await index_->Build();
    KVFS_CO_RETURN_IF_ERROR(built);
    shared_.changed->Notify();
  }
  if (!CanEvict()) {
    co_return Status::Ok();
  }
  is_outdated_ = false;
  Level level{.added_bytes = index_->added_bytes(), .sent = full_->Records()};
  const Status shrunk = co_await Shrink(&level);
  level.has_failed = !shrunk.ok();
  {
    const std::lock_guard lock(mutex_);
    level_ = std::move(level);
  }
  KVFS_CO_RETURN_IF_ERROR(shrunk);
  co_return co_await HandBackToNewStore();
}

Task<Status> CacheKeeper::Shrink(Level* level) {
  assert(index_->is_built() && "a survey of a partial index would call the cache small");
  const uint64_t limit = limit_bytes_;
  // What a pass leaves has room for a step of new files beside the protected ones.
  const uint64_t protected_bytes = limit - 2 * (limit / kCacheStepShare);
  uint64_t& cached = level->usage.cached_bytes;
  uint64_t evicted = 0;
  do {
    const int64_t began = shared_.Now();
    KVFS_CO_ASSIGN_OR_RETURN(const Evictor::Survey survey,
                             co_await evictor_->TakeSurvey(protected_bytes));
    survey_micros_ = shared_.Now() - began;
    level->usage = survey.usage;
    if (cached > limit) {
      const uint64_t excess = cached - limit + limit / kCacheStepShare;
      KVFS_CO_ASSIGN_OR_RETURN(
          evicted, co_await evictor_->Evict(&survey.victims, excess, Evictor::Held::kStay));
      cached -= std::min(cached, evicted);
    }
  } while (cached > limit && evicted > 0);
  co_return Status::Ok();
}

Bytes CacheKeeper::OnlyStore() const {
  const auto members = shared_.members->Get();
  const std::vector<env::NodeId>& full = members->content.homes;
  const uint64_t store = full.size() == 1 ? shared_.progress->StoreIdOf(full.front()) : 0;
  return store != 0 ? EncodePair(full.front(), store) : Bytes();
}

// After the loss of the only full disk, the cache is all that is left of the content.
Task<Status> CacheKeeper::HandBackToNewStore() {
  replication::LocalStore* const store = shared_.journal->store();
  const Bytes present = OnlyStore();
  KVFS_CO_ASSIGN_OR_RETURN(const auto saved,
                           replication::StoreItems(store).Read(CacheStateKey(CacheState::kStore)));
  if (!present.empty() && saved != present) {
    const Status handed = co_await evictor_->HandBack();
    KVFS_CO_RETURN_IF_ERROR(handed);
    KVFS_CO_RETURN_IF_ERROR(WriteCacheState(store, CacheState::kStore, present));
  }
  known_store_ = present;
  co_return Status::Ok();
}

}  // namespace kvfs::journal
