#include "fs/files/space_budget.h"

#include <algorithm>

namespace kvfs::fs {

Task<Errno> SpaceBudget::Take(uint64_t bytes) {
  const int64_t wanted = static_cast<int64_t>(std::min<uint64_t>(bytes, INT64_MAX / 4));
  const int64_t now = clock_->MonotonicMicros();
  if (now - refreshed_at_.load(std::memory_order_relaxed) < kRefreshMicros &&
      left_.fetch_sub(wanted, std::memory_order_relaxed) >= wanted) {
    co_return Errno();
  }
  // Early enough that the calls that do not ask here, such as a create, seldom have to wait.
  constexpr int64_t kSpareBytes = 4 << 20;
  Result<int64_t> left = co_await LeftAfter(wanted);
  // Nothing is freed for a goal that is out of reach, so the bare need is a goal of its own.
  for (const int64_t spare : {kSpareBytes, int64_t{0}}) {
    if (left.ok() && *left < spare) {
      left = co_await FreeFor(wanted, spare);
    }
  }
  if (!left.ok()) {
    const Errno error = ToErrno(left.error());
    // Nobody answers, as for a moment when a network heals: whoever is to store it will tell.
    co_return error == ETIMEDOUT ? Errno() : error;
  }
  // What is stored takes more than its bytes, which adds up over all that one answer is good for.
  left_.store(*left / 2, std::memory_order_relaxed);
  refreshed_at_.store(now, std::memory_order_relaxed);
  co_return *left < 0 ? Errno(ENOSPC) : Errno();
}

int64_t SpaceBudget::CostOf(int64_t wanted) const {
  // Buffered bytes will be stored with something around them: a percent on top.
  return wanted + rewritten_->load(std::memory_order_relaxed) +
         buffered_->load(std::memory_order_relaxed) / 100 + kMarginBytes;
}

Task<Result<int64_t>> SpaceBudget::LeftAfter(int64_t wanted) {
  KVFS_CO_ASSIGN_OR_RETURN(const client::SpaceInfo space, co_await client_->Space());
  const auto available =
      static_cast<int64_t>(std::min<uint64_t>(space.available_bytes, INT64_MAX / 4));
  co_return available - buffered_->load(std::memory_order_relaxed) - CostOf(wanted);
}

Task<Result<int64_t>> SpaceBudget::FreeFor(int64_t wanted, int64_t spare) {
  if (client::LocalDisk* const disk = client_->capabilities().local_disk) {
    co_await disk->Reclaim(static_cast<uint64_t>(buffered_->load() + CostOf(wanted) + spare));
  }
  Result<int64_t> left = co_await LeftAfter(wanted);
  // Others may take the room that was made. That is no reason to refuse while more can be freed.
  bool can_free = make_room_ != nullptr;
  while (can_free && left.ok() && *left < spare) {
    can_free = co_await make_room_(static_cast<uint64_t>(CostOf(wanted) + spare));
    left = co_await LeftAfter(wanted);
  }
  co_return left;
}

}  // namespace kvfs::fs
