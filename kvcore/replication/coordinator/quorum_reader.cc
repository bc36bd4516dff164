#include "kvcore/replication/coordinator/quorum_reader.h"

#include <algorithm>
#include <mutex>

#include "kvcore/env/completion.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"

namespace kvfs::replication {

// One read, shared by its caller and its calls.
struct QuorumReader::Reading {
  Reading(Electorate electorate, Level level, env::Scheduler* scheduler)
      : round(std::move(electorate), level), over(scheduler), is_late(scheduler) {}

  pb::ReadRequest request;  // does not change
  std::mutex mutex;         // guards the three below
  ReadRound round;
  bool repairs = false;
  const env::Completion<bool> over;
  const env::Completion<bool> is_late;  // false: it is over before that
};

void QuorumReader::Start(std::vector<ReadRound::Ask> asks, std::shared_ptr<Reading> reading) {
  for (const ReadRound::Ask& ask : asks) {
    tasks_->Start(ReadFrom(ask, reading));
  }
}

Task<void> QuorumReader::ReadFrom(ReadRound::Ask ask, std::shared_ptr<Reading> reading) {
  pb::ReadRequest request = reading->request;
  request.set_state_only(ask.state_only);
  Bytes body = request.SerializeAsString();
  const auto answer =
      co_await peers_->Call(ask.home, Method::kRead, std::move(body), options_.read_micros);
  std::optional<pb::ReadReply> told;
  if (answer.ok()) {
    auto reply = Parse<pb::ReadReply>(*answer);
    if (reply.ok() && reply->ok() && reply->state_only() == ask.state_only) {
      told = std::move(*reply);
    }
  }
  std::vector<ReadRound::Ask> more;
  bool repair = false;
  {
    std::lock_guard lock(reading->mutex);
    more = reading->round.Answer(ask.home, std::move(told));
    if (reading->round.verdict() != ReadRound::Verdict::kOpen) {
      reading->over.SetNext(true);
    }
    repair = !reading->repairs && !reading->round.Others().empty();
    reading->repairs = reading->repairs || repair;
  }
  Start(std::move(more), reading);
  if (repair && !repairs_.exchange(true)) {
    Bytes pk = reading->request.pk();
    tasks_->Start(RepairLater(std::move(pk)));
  }
}

Task<void> QuorumReader::HedgeLater(std::shared_ptr<Reading> reading) {
  const auto timer = scheduler_->PostAfter(options_.hedge_micros, env::Priority::kForeground,
                                           [is_late = reading->is_late] { is_late.SetNext(true); });
  const bool is_late = co_await reading->is_late.Get();
  if (!is_late) {
    scheduler_->Cancel(timer);
    co_return;
  }
  std::vector<ReadRound::Ask> asks;
  {
    std::lock_guard lock(reading->mutex);
    asks = reading->round.Hedge();
  }
  Start(std::move(asks), reading);
}

Task<void> QuorumReader::RepairLater(Bytes pk) {
  co_await env::SleepFor(scheduler_, options_.repair_micros);
  pb::RepairRequest request;
  request.set_pk(pk);
  const std::vector<env::NodeId> homes =
      placement_->HomesOf(PartitionOf(PlaceOf(pk), options_.partition_bits));
  for (const env::NodeId home : homes) {  // only the primary acts on it
    Bytes body = request.SerializeAsString();
    (void)(co_await peers_->Call(home, Method::kRepair, std::move(body), options_.read_micros))
        .ok();
  }
  repairs_ = false;
}

Task<std::optional<pb::ReadReply>> QuorumReader::Read(pb::ReadRequest request, Level level) {
  Electorate electorate = ElectorateAt(
      level, options_.datacentre,
      placement_->ElectorateOf(PartitionOf(PlaceOf(request.pk()), options_.partition_bits)));
  if (electorate.homes.empty()) {
    co_return std::nullopt;
  }
  // The first replica stays first: as the primary, it is the most likely to be up to date.
  if (const auto local = std::ranges::find(electorate.homes, options_.local_node);
      local != electorate.homes.begin() && local != electorate.homes.end()) {
    std::rotate(electorate.homes.begin() + 1, local, local + 1);
  }
  const uint64_t version = electorate.version;
  const auto reading = std::make_shared<Reading>(std::move(electorate), level, scheduler_);
  reading->request = std::move(request);
  std::vector<ReadRound::Ask> asks;
  {
    std::lock_guard lock(reading->mutex);
    asks = reading->round.Begin();
  }
  Start(std::move(asks), reading);
  bool open = false;
  {
    std::lock_guard lock(reading->mutex);
    open = reading->round.verdict() == ReadRound::Verdict::kOpen;
  }
  if (open) {
    tasks_->Start(HedgeLater(reading));
  }
  (void)co_await reading->over.Get();
  reading->is_late.SetNext(false);
  std::lock_guard lock(reading->mutex);
  // A majority of an older layout proves nothing.
  if (reading->round.verdict() != ReadRound::Verdict::kDecided ||
      placement_->Version() != version) {
    co_return std::nullopt;
  }
  co_return reading->round.reply();
}

}  // namespace kvfs::replication
