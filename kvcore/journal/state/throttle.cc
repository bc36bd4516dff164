#include "kvcore/journal/state/throttle.h"

#include "kvcore/journal/log/record_cursor.h"

namespace kvfs::journal {
namespace {

// A writer waits at most this long for the next merge; then it is granted more backlog.
constexpr int64_t kMaxStallMicros = 4'000'000;
constexpr uint64_t kGrantShare = 64;  // of the limit

}  // namespace

uint64_t Throttle::WrittenWeight() const {
  return RecordedWeight() + shared_.journal->held_bytes();
}

uint64_t Throttle::RecordedWeight() const {
  return shared_.journal->own_bytes() + kRecordWeight * shared_.journal->own_records();
}

bool Throttle::HasRoom() {
  const uint64_t actor = shared_.journal->actor();
  const uint64_t merged = CountOf(shared_.progress->Own(Stage::kMerged), actor);
  const std::lock_guard lock(mutex_);
  // The first unmerged record cannot have been deleted.
  const uint64_t recorded = RecordedWeight();
  const auto next = ReadRecord(shared_.journal->store(), {actor, merged + 1});
  const uint64_t weight =
      next.ok() ? next->total_bytes() - next->bytes() + kRecordWeight * merged : recorded;
  if (weight > merged_weight_) {
    // Half of what is merged pays off the excess, and the writer may use the other half.
    excess_ -= std::min(excess_, (weight - merged_weight_) / 2);
    merged_weight_ = weight;
  }
  allowed_ = merged_weight_ + max_weight_ + excess_;
  return WrittenWeight() < allowed_;
}

Task<void> Throttle::Admit() {
  if (WrittenWeight() < allowed_) {
    co_return;
  }
  // Without a majority nothing is merged, so waiting would only stall work offline.
  const std::function<bool()> may_go_on = [this] {
    return HasRoom() || !shared_.progress->MajorityReceives();
  };
  (void)co_await shared_.changed->Await(may_go_on, kMaxStallMicros);
  const std::lock_guard lock(mutex_);
  if (const uint64_t written = WrittenWeight(); written >= allowed_) {
    excess_ += written - allowed_ + max_weight_ / kGrantShare;
    allowed_ = merged_weight_ + max_weight_ + excess_;
  }
}

}  // namespace kvfs::journal
