#include "fs/gc/scheduled_sweep.h"

#include <algorithm>
#include <utility>

#include "fs/model/keys.h"

namespace kvfs::fs {
namespace {

constexpr int64_t kLeastLookMicros = 1'000'000;
constexpr int64_t kMostLookMicros = 60'000'000;  // so that mounts that are short do their share
constexpr int64_t kMaxCatchUp = 32;              // partitions

}  // namespace

ScheduledSweep::ScheduledSweep(int64_t interval_micros, client::Client* client, env::Env env,
                               env::JobBoard* jobs)
    : step_micros_(interval_micros >> client->info().partition_bits),
      look_micros_(std::clamp(step_micros_, kLeastLookMicros, kMostLookMicros)),
      client_(client),
      clock_(env.clock),
      sweeper_(client, env),
      // An idle mount makes no garbage. It catches up when it is next used.
      job_(env.scheduler, jobs,
           {.kind = {"sweep", "collect unused content"},
            .pass = [this] { return Look(); },
            .pause_micros = look_micros_,
            .priority = env::Priority::kBackground}) {}

Task<void> ScheduledSweep::Stop() {
  sweeper_.Interrupt();
  return job_.Stop();
}

Task<env::PassResult> ScheduledSweep::Look() {
  const Result<bool> swept = co_await SweepNext();
  // A client with a read-only key leaves the sweep to the others.
  co_return env::WorkedIf(swept.status().code() == Code::kReadOnly ? false : swept);
}

Task<Result<bool>> ScheduledSweep::SweepNext() {
  if (const auto* replica = client_->local_replica(); replica && replica->isolation() != 0) {
    co_return false;  // it needs the references of all replicas
  }
  KVFS_CO_ASSIGN_OR_RETURN(const Partitions claimed, co_await Claim());
  if (claimed.first < claimed.end) {
    const auto swept = co_await sweeper_.SweepPartitions(claimed.first, claimed.end);
    KVFS_CO_RETURN_IF_ERROR(swept.status());
  }
  co_return claimed.first < claimed.end;
}

Task<Result<ScheduledSweep::Partitions>> ScheduledSweep::Claim() {
  const client::ItemKey key = keys::SweepItem();
  const auto item = co_await client_->Get(key);
  KVFS_CO_RETURN_IF_ERROR(item.status());
  pb::Sweep sweep;
  if (item->has_value() && !sweep.ParseFromString((*item)->value())) {
    sweep.Clear();  // it begins anew
  }
  // What a clock that was far ahead has noted must not put sweeps off until then.
  const int64_t now = clock_->WallNanos() / 1'000'000;
  const int64_t step = step_micros_ / 1000;
  if (now - step < sweep.began_millis() && sweep.began_millis() < now + step) {
    co_return Partitions();
  }
  const uint32_t count = 1u << client_->info().partition_bits;
  const int64_t missed = sweep.began_millis() <= 0
                             ? 1
                             : (now - sweep.began_millis()) / std::max(step, look_micros_ / 1000);
  Partitions claimed{.first = (sweep.partition() + 1) % count};
  claimed.end =
      std::min<int64_t>(claimed.first + std::clamp<int64_t>(missed, 1, kMaxCatchUp), count);
  sweep.set_partition(claimed.end - 1);
  sweep.set_began_millis(now);
  client::Commit commit;
  commit.needs_majority = true;
  commit.may_use_reserve = true;
  client::Txn& txn = commit.txns.emplace_back();
  txn.pk = key.pk;
  txn.asserts.push_back({client::Assert::Kind::kVersion, key.ck,
                         item->has_value() ? (*item)->version : client::VersionId{}});
  txn.writes.push_back({client::Write::Kind::kPut, key.ck, sweep.SerializeAsString()});
  const auto result = co_await client_->Submit(std::move(commit));
  if (result.status.code() != Code::kConflict) {  // another mount was first
    KVFS_CO_RETURN_IF_ERROR(result.status);
  }
  co_return result.status.ok() ? claimed : Partitions();
}

}  // namespace kvfs::fs
