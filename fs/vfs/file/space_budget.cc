#include "fs/vfs/file/space_budget.h"

#include <algorithm>

namespace kvfs::fs {

Task<Errno> SpaceBudget::Take(uint64_t bytes) {
  const int64_t wanted = static_cast<int64_t>(std::min<uint64_t>(bytes, INT64_MAX / 4));
  const int64_t now = clock_->MonotonicMicros();
  if (now - refreshed_at_.load(std::memory_order_relaxed) < kRefreshMicros &&
      left_.fetch_sub(wanted, std::memory_order_relaxed) >= wanted) {
    co_return Errno();
  }
  auto space = co_await client_->Space();
  // Early enough for the calls that need space without asking here, such as a create.
  constexpr int64_t kSpareBytes = 4 << 20;
  const auto needed = static_cast<uint64_t>(buffered_->load() + wanted + kSpareBytes);
  if (space.ok() && space->available_bytes < needed) {  // garbage goes before history does
    co_await client_->Reclaim(needed);
    space = co_await client_->Space();
  }
  if (space.ok() && space->available_bytes < needed && make_room_) {
    co_await make_room_(wanted + kSpareBytes);
    space = co_await client_->Space();
  }
  if (!space.ok()) {
    const Errno error = ToErrno(space.error());
    // Nobody answers, as for a moment when a network heals: whoever is to store it will tell.
    co_return error == ETIMEDOUT ? Errno() : error;
  }
  // Buffered bytes will be stored with something around them: a percent on top.
  const int64_t buffered = buffered_->load(std::memory_order_relaxed);
  const int64_t available =
      static_cast<int64_t>(std::min<uint64_t>(space->available_bytes, INT64_MAX / 4));
  const int64_t left = available - buffered - buffered / 100 - kMarginBytes - wanted;
  // What is stored takes more than its bytes, which adds up over all that one answer is good for.
  left_.store(left / 2, std::memory_order_relaxed);
  refreshed_at_.store(now, std::memory_order_relaxed);
  co_return left < 0 ? Errno(ENOSPC) : Errno();
}

}  // namespace kvfs::fs
