#include "fs/vfs/gc/scheduled_sweep.h"

#include <algorithm>
#include <utility>

#include "fs/meta/model/keys.h"

namespace kvfs::fs {
namespace {

constexpr int64_t kLeastLookMicros = 1'000'000;
constexpr int64_t kMostLookMicros = 60'000'000;  // so that mounts that are short do their share

}  // namespace

ScheduledSweep::ScheduledSweep(int64_t interval_micros, client::Client* client, env::Env env,
                               env::JobBoard* jobs)
    : step_micros_(interval_micros >> client->info().partition_bits),
      look_micros_(std::clamp(step_micros_, kLeastLookMicros, kMostLookMicros)),
      job_(jobs, {"sweep", "collect unused content"}),
      client_(client),
      clock_(env.clock),
      sweeper_(client, env),
      looker_(env.scheduler, look_micros_, [this] { return Look(); }) {}

Task<void> ScheduledSweep::Stop() {
  sweeper_.Interrupt();
  return looker_.Stop();
}

Task<void> ScheduledSweep::Look() {
  const Result<bool> swept = co_await SweepNext();
  // A client with a read-only key leaves the sweep to the others.
  job_.ReportPass(swept.status().code() == Code::kReadOnly ? false : swept, look_micros_);
}

Task<Result<bool>> ScheduledSweep::SweepNext() {
  KVFS_CO_ASSIGN_OR_RETURN(const std::optional<uint32_t> partition, co_await Claim());
  if (partition.has_value()) {
    const auto swept = co_await sweeper_.SweepPartitions(*partition, *partition + 1);
    KVFS_CO_RETURN_IF_ERROR(swept.status());
  }
  co_return partition.has_value();
}

Task<Result<std::optional<uint32_t>>> ScheduledSweep::Claim() {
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
    co_return std::optional<uint32_t>();
  }
  sweep.set_partition((sweep.partition() + 1) % (1u << client_->info().partition_bits));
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
  co_return result.status.ok() ? std::optional(sweep.partition()) : std::nullopt;
}

}  // namespace kvfs::fs
