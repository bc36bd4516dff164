// SpaceBudget: whether the store has room for bytes that are only buffered yet, so that
// write(2) can say ENOSPC itself. An estimate, refreshed from the store when half of it
// is taken, and once a second. Where it was too high, the bytes go into the store's reserve.
// Owned by the FileManager; thread-safe.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>

#include "fs/model/errno.h"
#include "kvcore/base/task.h"
#include "kvcore/api/client.h"
#include "kvcore/env/clock.h"

namespace kvfs::fs {

class SpaceBudget {
 public:
  // `buffered`: bytes taken and not published yet.
  // `rewritten`: what publishing them stores besides.
  SpaceBudget(client::Client* client, env::Clock* clock, const std::atomic<int64_t>* buffered,
              const std::atomic<int64_t>* rewritten)
      : client_(client), clock_(clock), buffered_(buffered), rewritten_(rewritten) {}

  // Takes `bytes` from the estimate. ENOSPC if they do not fit and nothing more can be freed.
  Task<Errno> Take(uint64_t bytes);
  // Makes the next Take() ask the store.
  void Expire() { left_.store(-1, std::memory_order_relaxed); }
  // As in FileManager.
  void SetRoomMaker(std::function<Task<bool>(uint64_t)> make_room) {
    make_room_ = std::move(make_room);
  }

 private:
  static constexpr int64_t kRefreshMicros = 1'000'000;
  static constexpr int64_t kMarginBytes = 64 << 10;  // records, tree nodes

  // Returns what storing `wanted` takes beyond the buffered bytes themselves.
  int64_t CostOf(int64_t wanted) const;
  // Asks the store what would be left after the buffered bytes and `wanted`. May be negative.
  Task<Result<int64_t>> LeftAfter(int64_t wanted);
  // The same, after freeing garbage and then history until `spare` would be left, or none can go.
  Task<Result<int64_t>> FreeFor(int64_t wanted, int64_t spare);

  client::Client* const client_;
  env::Clock* const clock_;
  const std::atomic<int64_t>* const buffered_;
  const std::atomic<int64_t>* const rewritten_;
  std::function<Task<bool>(uint64_t)> make_room_;
  std::atomic<int64_t> left_{0};
  std::atomic<int64_t> refreshed_at_{INT64_MIN / 2};
};

}  // namespace kvfs::fs
