#include "kvcore/journal/state/log_syncer.h"

namespace kvfs::journal {

Task<Status> LogSyncer::SyncNow() {
  // Before the sync, which need not cover a record that is applied meanwhile.
  const Journal::Extent extent = shared_.journal->extent();
  replication::LocalStore* const store = shared_.journal->store();
  const Status synced = co_await store->Sync(store->LastPosition());
  if (synced.ok()) {
    shared_.progress->Advance(Stage::kDurable, extent.applied, extent.order);
  }
  co_return synced;
}

void LogSyncer::SyncSoon(int64_t gather_micros) {
  if (requests_++ == 0) {
    tasks_->PostAfter(gather_micros, env::Priority::kForeground, [this] { return Run(); });
  }
}

Task<void> LogSyncer::Run() {
  const std::function<bool()> has_peer = [this] {
    return shared_.progress->ReachableMembers().size() > 1;
  };
  while (!shared_.is_closing()) {
    // Only durable records are sent, so the sync is urgent only while a peer could fetch them.
    (void)co_await shared_.changed->Await(has_peer, kOfflineGatherMicros);
    const uint64_t served = requests_;
    const Status synced = co_await SyncNow();
    env::Job(shared_.jobs, kSyncJob).Report(synced, kOfflineGatherMicros);
    if (synced.ok() && (requests_ -= served) == 0) {
      co_return;
    }
    (void)co_await shared_.Sleep(synced.ok() ? kBusyGatherMicros : kOfflineGatherMicros);
  }
}

}  // namespace kvfs::journal
