// The background sync: what was written becomes durable after a while even if nobody asks.
#include <algorithm>
#include <utility>

#include "kvcore/engine/db/db_impl.h"

namespace kvfs::engine {

void DbImpl::ArmBackgroundSync() {
  if (options_.background_sync_micros == 0 || std::exchange(is_sync_armed_, true)) {
    return;
  }
  SyncAtPause(options_.background_sync_micros);
}

void DbImpl::SyncAtPause(int64_t left_micros) {
  const int64_t quiet = options_.quiet_sync_micros;
  const int64_t step = quiet == 0 ? left_micros : std::min(quiet, left_micros);
  const Position seen = LastPosition();
  tasks_.PostAfter(step, env::Priority::kBackground, [this, seen, left = left_micros - step] {
    if (left == 0 || LastPosition() == seen) {
      BackgroundSync();
    } else {
      SyncAtPause(left);
    }
  });
}

void DbImpl::BackgroundSync() {
  if (failed_.load(std::memory_order_acquire)) {
    return;
  }
  const Position last = LastPosition();
  BackgroundSyncRound();
  const bool was_synced = sync_.SyncedPosition() >= last;
  space_.DropCredit();  // others use the disk too
  const std::lock_guard write_lock(write_mutex_);
  is_sync_armed_ = false;
  if (!was_synced || LastPosition() != last) {  // else the next write arms it
    ArmBackgroundSync();
  }
}

// After the last write for a while no later record says that it is durable, so an empty one does:
// else damage to it could not be told from a torn tail.
void DbImpl::BackgroundSyncRound() {
  if (failed_.load(std::memory_order_acquire) ||
      (sync_.SyncedPosition() < LastPosition() && !sync_.TrySync())) {
    return;  // an error is the background error by now
  }
  const std::lock_guard write_lock(write_mutex_);
  LogWriter* log = active_->log.get();
  if (log->Offset() > 0 && log->SyncedUpTo() == log->Offset()) {
    (void)log->AddRecord(ByteView());  // where that is not possible the promise just waits
  }
}

}  // namespace kvfs::engine
