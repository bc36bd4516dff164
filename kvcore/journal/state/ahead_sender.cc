#include "kvcore/journal/state/ahead_sender.h"

#include <algorithm>
#include <utility>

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
  const Frontier record{{unconfirmed_->record.epoch, unconfirmed_->record.counter}};
  const std::function<bool()> is_confirmed = [&] {
    return shared_.progress->AllReachableHold(record);
  };
  shared_.progress->NoteUrgency();
  const bool has_arrived = co_await shared_.changed->Await(is_confirmed, kMinTransferMicros);
  if (has_arrived) {
    max_chunks_ = NextAheadChunks(unconfirmed_->chunks, shared_.Now() - unconfirmed_->micros);
    unconfirmed_.reset();
  }
  co_return has_arrived;
}

// A second record follows the unconfirmed one, so that the link does not rest between them.
Task<void> AheadSender::Run() {
  constexpr uint64_t kUsualChunkBytes = 128U << 10;
  std::optional<Sent> next;
  Journal* const journal = shared_.journal;
  // While the machine is alone, records would only pile up in front of later saves.
  while (!shared_.is_closing() && shared_.progress->ReachableMembers().size() > 1 &&
         (journal->held_bytes() > 0 || unconfirmed_.has_value())) {
    if (const uint64_t bytes = journal->held_bytes(); bytes > 0 && !next.has_value()) {
      const Result<std::optional<Dot>> sent = co_await journal->SendAhead(max_chunks_);
      env::Job(shared_.jobs, kSealJob).Report(sent.status(), kRetryJobMicros);
      syncer_->SyncSoon(/*gather_micros=*/0);
      if (!sent.ok()) {
        break;
      }
      if (sent->has_value()) {
        next = {**sent, shared_.Now(), std::min<size_t>(max_chunks_, bytes / kUsualChunkBytes + 1)};
      }
    }
    const bool has_arrived = co_await AwaitPeers();
    if (has_arrived) {
      unconfirmed_ = std::exchange(next, std::nullopt);
    }
  }
  is_running_ = false;
}

}  // namespace kvfs::journal
