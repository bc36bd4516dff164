#include "kvcore/replication/coordinator/stall_watch.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "kvcore/model/keys.h"
#include "kvcore/proto/replication.pb.h"

namespace kvfs::replication {
namespace {

// A primary that cannot collect its promises answers after 0.3 s, and that is a stall too.
constexpr int64_t kStallMicros = 250'000;
// Under overload, or on a long link, every request stalls.
constexpr int64_t kAlertEveryMicros = 1'000'000;
// The longest that a replica looks for a majority.
constexpr int64_t kSearchMicros = 3'000'000;

}  // namespace

Task<Result<Bytes>> StallWatch::Watch(Task<Result<Bytes>> answer, Bytes pk) {
  const env::Completion<bool> has_fired(scheduler_);
  const int64_t delay = std::max(kStallMicros, quiet_until_ - clock_->MonotonicMicros());
  const auto timer =
      scheduler_->PostAfter(delay, env::Priority::kForeground, [this, &pk, has_fired] {
        tasks_->Post(env::Priority::kForeground, [this, pk] { return Alert(pk); });
        has_fired.Set(true);
      });
  auto result = co_await answer;
  if (!scheduler_->Cancel(timer)) {
    (void)co_await has_fired.Get();  // the timer's work borrows from this frame
  }
  co_return result;
}

Task<void> StallWatch::Alert(Bytes pk) {
  const int64_t now = clock_->MonotonicMicros();
  int64_t quiet_until = quiet_until_;
  if (now < quiet_until ||
      !quiet_until_.compare_exchange_strong(quiet_until, now + kAlertEveryMicros)) {
    co_return;
  }
  // A replica serves this read only after it has looked for a majority.
  pb::ReadRequest request;
  request.set_pk(pk);
  request.set_state_only(true);
  request.set_degraded(true);
  std::vector<Task<Result<Bytes>>> calls;
  for (const env::NodeId replica : placement_->HomesOf(PartitionOf(PlaceOf(pk), partition_bits_))) {
    calls.push_back(
        peers_->Call(replica, Method::kRead, request.SerializeAsString(), kSearchMicros));
  }
  for (auto& call : calls) {
    (void)(co_await call).ok();  // the failure detectors keep what matters
  }
}

}  // namespace kvfs::replication
