#include "kvcore/journal/state/sealer.h"

namespace kvfs::journal {

void Sealer::SealSoon() {
  if (requests_++ == 0) {
    tasks_->PostAfter(kFirstGatherMicros, env::Priority::kForeground, [this] { return Run(); });
  }
}

Task<void> Sealer::AwaitPause(uint64_t seen) {
  const int64_t deadline = shared_.Now() + Journal::kMaxBurstMicros - kBusyGatherMicros;
  while (seen != requests_ && shared_.Now() < deadline && !shared_.is_closing()) {
    seen = requests_;
    (void)co_await shared_.Sleep(kFirstGatherMicros);
  }
}

Task<void> Sealer::Run() {
  for (uint64_t seen = 1; !shared_.is_closing();) {
    co_await AwaitPause(seen);
    const uint64_t served = requests_;
    const Status sealed = co_await shared_.journal->Seal();
    env::Job(shared_.jobs, kSealJob).Report(sealed, kRetryJobMicros);
    // Also for the seals that other changes have forced, and for the commits if the seal has
    // failed.
    syncer_->SyncSoon(/*gather_micros=*/0);
    ahead_.SendSoon();
    (void)co_await shared_.Sleep(sealed.ok() ? kBusyGatherMicros : kRetryJobMicros);
    if (sealed.ok() && (requests_ -= served) == 0) {
      co_return;
    }
    seen = 0;
  }
}

}  // namespace kvfs::journal
