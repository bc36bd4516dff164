#include "kvcore/journal/state/ahead_sender.h"

#include <algorithm>

namespace kvfs::journal {

size_t NextAheadChunks(size_t chunks, int64_t micros) {
  constexpr size_t kMaxChunks = 256;
  const size_t in_time = chunks * kAheadMicros / std::max<int64_t>(micros, 1);
  return std::clamp<size_t>(std::min(in_time, 4 * chunks), 1, kMaxChunks);
}

void AheadSender::SendSoon() {
  if (shared_.journal->held_bytes() > 0 && !is_running_.exchange(true)) {
    tasks_->Post(env::Priority::kForeground, [this] { return Run(); });
  }
}

Task<bool> AheadSender::AwaitPeers() {
  if (!unconfirmed_.has_value()) {
    co_return true;
  }
  const Frontier record{{unconfirmed_->epoch, unconfirmed_->counter}};
  const std::function<bool()> is_confirmed = [&] {
    return shared_.progress->AllReachableHold(record);
  };
  shared_.progress->NoteUrgency();
  const bool has_arrived = co_await shared_.changed->Await(is_confirmed, kMinTransferMicros);
  if (has_arrived) {
    unconfirmed_.reset();
    chunks_ = NextAheadChunks(chunks_, shared_.Now() - sent_micros_);
  }
  co_return has_arrived;
}

Task<void> AheadSender::Run() {
  // While the machine is alone, records would only pile up in front of later saves.
  while (!shared_.is_closing() && shared_.journal->held_bytes() > 0 &&
         shared_.progress->ReachableMembers().size() > 1) {
    const bool may_send = co_await AwaitPeers();
    if (!may_send) {
      continue;
    }
    const Result<std::optional<Dot>> sent = co_await shared_.journal->SendAhead(chunks_);
    env::Job(shared_.jobs, kSealJob).Report(sent.status(), kRetryJobMicros);
    syncer_->SyncSoon(/*gather_micros=*/0);
    if (!sent.ok() || !sent->has_value()) {
      break;
    }
    unconfirmed_ = *sent;
    sent_micros_ = shared_.Now();
  }
  is_running_ = false;
}

}  // namespace kvfs::journal
