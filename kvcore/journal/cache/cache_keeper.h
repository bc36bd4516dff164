// CacheKeeper: the background job of a thin member's cache. It decides when to evict, and makes
// readers and writers wait when they are faster. Borrows its parts. Thread-safe.
#pragma once

#include <atomic>
#include <mutex>

#include "kvcore/journal/cache/evictor.h"

namespace kvfs::journal {

class CacheKeeper {
 public:
  // Has the content of all files fetched in the background.
  using Filler = std::function<Task<Status>()>;

  CacheKeeper(const Shared& shared, CacheIndex* index, const FullMembers* full, Evictor* evictor,
              uint64_t limit_bytes, Filler fill)
      : shared_(shared),
        index_(index),
        full_(full),
        evictor_(evictor),
        fill_(std::move(fill)),
        limit_bytes_(limit_bytes) {}

  // Starts the job if this node is or was thin. It ends when the node is full again.
  void StartIfNeeded();
  env::BackgroundJob* job() { return &job_; }

  uint64_t limit_bytes() const { return limit_bytes_; }
  void SetLimit(uint64_t bytes);
  void SetMayEvict(bool may_evict);
  // Has the cache measured again although it has not grown.
  void Reconsider();
  // Follows an addition. Waits while the cache is too far above its limit and eviction can help.
  Task<void> AwaitRoom();
  // Waits until the index lists all content. A node that has just become thin must build it first.
  Task<Status> AwaitIndex();
  // Whether the cache is above its limit and the latest eviction has failed.
  bool is_stuck() const;

 private:
  // What the latest pass has left.
  struct Level {
    client::ContentCache::Usage usage;
    uint64_t added_bytes = 0;  // of the index, when the pass began
    Frontier sent;             // as is this
    bool has_failed = false;
  };

  bool CanEvict() const { return may_evict_ && shared_.caches() && !full_->Reachable().empty(); }
  // Whether the cache may be above its limit, and has grown by `growth` since the latest pass.
  bool IsOverBy(uint64_t growth) const;
  bool IsUrgent() const;
  bool IsDue() const;
  // Returns the identity of the only full member's store, or nothing.
  Bytes OnlyStore() const;
  env::BackgroundJob::Spec JobSpec();
  Task<env::PassResult> RunPass();
  Task<Status> Keep();
  Task<Status> HandBackToNewStore();
  Task<Status> Shrink(Level* level);

  const Shared shared_;
  CacheIndex* const index_;
  const FullMembers* const full_;
  Evictor* const evictor_;
  const Filler fill_;
  std::atomic<uint64_t> limit_bytes_;
  std::atomic<bool> is_running_{false};
  std::atomic<bool> may_evict_{false};
  std::atomic<bool> is_outdated_{true};
  // Only the job uses these two.
  Bytes known_store_;
  int64_t survey_micros_ = 0;

  mutable std::mutex mutex_;  // guards level_, which only the job changes
  Level level_;
  env::BackgroundJob job_{shared_.scheduler, shared_.jobs, JobSpec()};
};

}  // namespace kvfs::journal
