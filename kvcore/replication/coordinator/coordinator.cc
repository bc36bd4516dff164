#include "kvcore/replication/coordinator/coordinator.h"

#include <algorithm>
#include <cassert>
#include <map>
#include <set>
#include <utility>

#include "kvcore/model/cluster_items.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/model/ping.h"
#include "kvcore/replication/coordinator/probes.h"
#include "kvcore/replication/coordinator/submit_progress.h"
#include "kvcore/replication/quorum/absent_replicas.h"
#include "kvcore/replication/quorum/ping_loop.h"
#include "kvcore/versioning/merge.h"

namespace kvfs::replication {

namespace {

Status NotMerged(env::NodeId holder) {
  return Status::Unavailable("node " + std::to_string(holder) +
                             " accepted writes without a quorum, and they must be merged first");
}

Status OutOfReach(uint32_t partition) {
  return Status::Unavailable("no replica of partition " + std::to_string(partition) +
                             " is reachable from here");
}

// Returns whether `txn` renews, applies or removes an intent, and requires only that it exists.
bool IsIntentStep(const Txn& txn) {
  return txn.asserts.size() == 1 && txn.asserts[0].kind == Assert::Kind::kPresent &&
         txn.asserts[0].ck.starts_with(kIntentTag) && !txn.writes.empty();
}

Task<Result<env::NodeId>> Choose(Router* router, std::vector<env::NodeId> candidates) {
  if (router == nullptr) {
    co_return candidates.front();
  }
  co_return co_await router->Choose(std::move(candidates));
}

}  // namespace

pb::SubmitRequest DegradedRequest(const Txn& txn, const OpId& op, uint32_t attempt, bool sync,
                                  uint64_t settled, const Without& without) {
  pb::SubmitRequest request = ToProto(txn, op, attempt, sync);
  request.set_settled(settled);
  request.set_degraded(true);
  request.set_skip_when_degraded(without.skip_asserts);
  *request.mutable_seen() = ToProto(without.seen);
  return request;
}

Coordinator::Coordinator(const CoordinatorOptions& options, const Placement* placement,
                         Peers* peers, env::Clock* clock, env::Scheduler* scheduler)
    : options_(options),
      placement_(placement),
      peers_(peers),
      clock_(clock),
      scheduler_(scheduler),
      tasks_(scheduler),
      reader_(options, placement, peers, scheduler, &tasks_),
      stalls_(options.partition_bits, placement, peers, clock, scheduler, &tasks_) {}

Task<Result<Bytes>> Coordinator::Await(Task<Result<Bytes>> answer, const Bytes& pk,
                                       const Without& without) {
  const bool acts_on_cut = (without.available || without.refuses) && !without.gives_up;
  return acts_on_cut ? stalls_.Watch(std::move(answer), pk) : std::move(answer);
}

bool Coordinator::IsRefusedForGood(const Status& status, int64_t began) const {
  return IsStrongRefusal(status) && clock_->MonotonicMicros() - began >= options_.strong_micros;
}

Task<bool> Coordinator::IsOutOfReach(uint32_t partition, int64_t heard) {
  if (clock_->MonotonicMicros() - heard < options_.out_of_reach_micros) {
    co_return false;
  }
  co_return co_await IsAcrossPartition(peers_, placement_, partition);
}

Task<Result<Bytes>> Coordinator::SendWith(FollowUp* follow_up, env::NodeId home,
                                          pb::SubmitRequest request, int64_t timeout_micros) {
  if (follow_up != nullptr) {
    const auto electorate_of = [this](const Bytes& pk) {
      return placement_->ElectorateOf(PartitionOf(PlaceOf(pk), options_.partition_bits));
    };
    const Electorate next = electorate_of(follow_up->request.pk());
    follow_up->node = next.homes.front();
    if (follow_up->node != options_.local_node &&
        next.SiteOf(follow_up->node) == electorate_of(request.pk()).SiteOf(home)) {
      request.set_follow_up(follow_up->request.SerializeAsString());
      request.set_follow_up_node(follow_up->node);
    }
  }
  Bytes body = request.SerializeAsString();
  auto answer = co_await peers_->Call(home, Method::kSubmit, std::move(body), timeout_micros);
  const Code code = answer.status().code();
  const bool was_refused = code == Code::kUnavailable || code == Code::kBusy ||
                           code == Code::kInvalidArgument || code == Code::kReadOnly;
  if (request.follow_up_node() == 0 || was_refused) {
    co_return answer;
  }
  pb::SubmitReply reply;
  const bool is_answered = answer.ok() && reply.ParseFromString(*answer);
  if (is_answered && !reply.follow_up_reply().empty()) {
    follow_up->answer.emplace(reply.follow_up_reply());
  } else if (!is_answered || reply.has_follow_up_reply()) {
    follow_up->answer.emplace(
        Status(Code::kOutcomeUnknown, "the reply to a forwarded transaction was lost"));
  }
  co_return answer;
}

// One call of Submit().
struct Coordinator::Submission {
  const Txn& txn;
  OpId op;
  bool sync;
  uint64_t settled;
  env::Deadline deadline;
  Without without;
  SubmitProgress progress;
  int64_t began;
  int64_t heard;  // when a replica last answered, or `began`
  ReplicaRound round{};
};

bool Coordinator::HasWaitedForMajority(const Submission& call) const {
  return call.without.refuses && clock_->MonotonicMicros() - call.began >= options_.strong_micros;
}

Task<CommitResult> Coordinator::Submit(Txn txn, OpId op, bool first_attempt, bool sync,
                                       env::Deadline deadline, uint64_t settled, Without without,
                                       FollowUp* follow_up) {
  co_return co_await SubmitBorrowed(&txn, op, first_attempt, sync, deadline, settled,
                                    std::move(without), follow_up);
}

Task<CommitResult> Coordinator::SubmitBorrowed(const Txn* txn, OpId op, bool first_attempt,
                                               bool sync, env::Deadline deadline, uint64_t settled,
                                               Without without, FollowUp* follow_up) {
  const int64_t now = clock_->MonotonicMicros();
  SubmitProgress progress(first_attempt, without.available, /*is_idempotent=*/IsIntentStep(*txn));
  Submission call{*txn, op, sync, settled, deadline, std::move(without), std::move(progress),
                  now,  now};
  if (follow_up != nullptr && follow_up->request.pk() == call.txn.pk) {
    const auto& answer = std::exchange(follow_up, nullptr)->answer;
    if (answer.has_value() && !call.progress.Take(*answer, {}).has_value()) {
      co_return call.progress.Finish();
    }
  }
  bool goes_on = co_await SubmitToHolder(&call);
  const uint32_t partition = PartitionOf(PlaceOf(call.txn.pk), options_.partition_bits);
  while (goes_on && !deadline.IsOver()) {
    call.round.Begin(placement_->HomesOf(partition));
    while (goes_on && !call.round.is_over() && !deadline.IsOver()) {
      goes_on = co_await SubmitToNext(&call, partition, std::exchange(follow_up, nullptr));
    }
    if (goes_on && !deadline.IsOver()) {
      goes_on = co_await ConcludeRound(&call, partition);
    }
  }
  co_return call.progress.Finish();
}

// The trunk is never a substitute for the client's own branch: a write there would conflict with
// the client's earlier ones.
Task<bool> Coordinator::SubmitToHolder(Submission* call) {
  while (call->without.router != nullptr) {
    const auto holder = co_await call->without.router->Holder(call->deadline.MicrosLeft());
    if (holder.ok() && *holder == 0) {
      break;
    }
    if (holder.ok() && call->without.available) {
      const std::optional<Setback> setback = co_await SubmitDegraded(call, *holder);
      if (!setback.has_value()) {
        co_return false;
      }
    } else {
      call->progress.Fail(holder.ok() ? NotMerged(*holder) : holder.status());
    }
    if (call->deadline.MicrosLeft() <= options_.retry_micros || call->without.gives_up ||
        IsRefusedForGood(call->progress.status(), call->began) ||
        (holder.ok() && HasWaitedForMajority(*call))) {
      co_return false;
    }
    co_await env::SleepFor(scheduler_, options_.retry_micros);
  }
  co_return true;
}

Task<std::optional<Setback>> Coordinator::SubmitDegraded(Submission* call, env::NodeId replica) {
  Without& without = call->without;
  if (const auto since = call->progress.blocked_since();
      since.has_value() && clock_->MonotonicMicros() - *since >= options_.blocked_micros) {
    without.skip_asserts = std::max(without.skip_asserts, without.skip_asserts_when_blocked);
  }
  if (without.before_write) {
    Status ready = co_await without.before_write(replica);
    if (!ready.ok()) {
      call->progress.Fail(std::move(ready));
      co_return Setback::kNoAnswer;
    }
  }
  Bytes body = DegradedRequest(call->txn, call->op, call->progress.degraded_attempt(), call->sync,
                               call->settled, without)
                   .SerializeAsString();
  const auto answer = co_await peers_->Call(replica, Method::kSubmit, std::move(body),
                                            call->deadline.Limit(options_.degraded_micros));
  co_return call->progress.Take(
      answer, {.is_degraded = true, .is_last_resort = true, .now = clock_->MonotonicMicros()});
}

Task<bool> Coordinator::SubmitToNext(Submission* call, uint32_t partition, FollowUp* follow_up) {
  ReplicaRound& round = call->round;
  SubmitProgress& progress = call->progress;
  const env::NodeId replica = round.Next();
  pb::SubmitRequest request = ToProto(call->txn, call->op, progress.attempt(), call->sync);
  request.set_settled(call->settled);
  // A follow-up is a first attempt, so it does not travel with a retry.
  auto sent = SendWith(progress.attempt() == 1 ? follow_up : nullptr, replica, std::move(request),
                       call->deadline.Limit(round.patience() * options_.attempt_micros));
  const auto answer = co_await Await(std::move(sent), call->txn.pk, call->without);
  const std::optional<Setback> setback =
      progress.Take(answer, {.is_last_resort = round.has_asked_all()});
  if (!setback.has_value()) {
    co_return false;
  }
  round.Note(replica, *setback);
  call->heard = answer.ok() ? clock_->MonotonicMicros() : call->heard;
  if (answer.ok() && !progress.needs_merge()) {
    round.StayIfContended();
  }
  if ((call->without.available || call->without.refuses) && round.should_probe()) {
    std::vector<env::NodeId> others = placement_->HomesOf(partition);
    std::erase(others, replica);
    const auto unreachable = co_await FindUnreachable(peers_, std::move(others), call->txn.pk);
    round.SkipUnreachable(unreachable);
  }
  if (progress.needs_merge() && !call->deadline.IsOver()) {
    const Merged merged =
        co_await MergeNow(call->txn.pk, call->deadline.Limit(options_.attempt_micros));
    progress.NoteMerge(merged.all);
  }
  co_return true;
}

Task<bool> Coordinator::ConcludeRound(Submission* call, uint32_t partition) {
  const bool is_out_of_reach = co_await IsOutOfReach(partition, call->heard);
  if (is_out_of_reach) {
    call->progress.Fail(OutOfReach(partition));
    co_return false;
  }
  // While a new layout spreads, all may lack a majority for a moment. That must not leave the
  // outcome open.
  const bool is_too_soon = call->progress.may_have_happened() &&
                           clock_->MonotonicMicros() - call->began < kProbeTimeoutMicros;
  if (call->round.is_cut_off() && call->without.gives_up && !is_too_soon) {
    co_return false;
  }
  if (call->round.is_cut_off() && HasWaitedForMajority(*call)) {
    co_return false;
  }
  if (call->round.is_cut_off() && call->without.available) {
    const auto chosen = co_await Choose(call->without.router, call->round.isolated());
    if (chosen.ok()) {
      const std::optional<Setback> setback = co_await SubmitDegraded(call, *chosen);
      if (!setback.has_value()) {
        co_return false;
      }
      call->round.Note(*chosen, *setback);
    } else {
      call->progress.Fail(chosen.status());
    }
    if (IsRefusedForGood(call->progress.status(), call->began)) {
      co_return false;
    }
  }
  co_await env::SleepFor(scheduler_, call->deadline.Limit(options_.retry_micros));
  co_return true;
}

Task<void> Coordinator::AskToRecover(Bytes pk) {
  const std::vector<env::NodeId> replicas =
      placement_->HomesOf(PartitionOf(PlaceOf(pk), options_.partition_bits));
  if (replicas.empty()) {
    co_return;
  }
  pb::ReadRequest request;
  request.set_pk(std::move(pk));
  request.set_settled(true);
  request.set_recover_only(true);
  Bytes body = request.SerializeAsString();
  const auto answer = co_await peers_->Call(replicas.front(), Method::kRead, std::move(body),
                                            options_.attempt_micros);
  (void)answer.ok();  // after a failure, the first transaction recovers the key
}

Task<pb::RepairReply::Outcome> Coordinator::RepairAt(env::NodeId home, Bytes pk,
                                                     int64_t timeout_micros) {
  pb::RepairRequest request;
  request.set_pk(std::move(pk));
  request.set_as_primary(true);
  Bytes body = request.SerializeAsString();
  const auto answer = co_await peers_->Call(home, Method::kRepair, std::move(body), timeout_micros);
  pb::RepairReply reply;
  co_return answer.ok() && reply.ParseFromString(*answer) ? reply.outcome()
                                                          : pb::RepairReply::ASK_ANOTHER;
}

Task<bool> Coordinator::Repair(Bytes pk, int64_t timeout_micros) {
  const uint32_t partition = PartitionOf(PlaceOf(pk), options_.partition_bits);
  return RepairBy(placement_->HomesOf(partition), std::move(pk), timeout_micros);
}

Task<bool> Coordinator::RepairBy(std::vector<env::NodeId> replicas, Bytes pk,
                                 int64_t timeout_micros) {
  for (const env::NodeId home : replicas) {
    const env::Deadline deadline(clock_, timeout_micros);
    const auto outcome = co_await RepairAt(home, pk, timeout_micros);
    if (outcome != pb::RepairReply::ASK_ANOTHER) {
      co_return outcome == pb::RepairReply::AGREE;
    }
    if (deadline.IsOver()) {
      // A primary that is up may be sending a large merge, which the next replica would abort.
      const Status pinged = co_await Ping(peers_, home, kProbeTimeoutMicros);
      if (pinged.ok()) {
        break;
      }
    }
  }
  co_return false;
}

namespace {

Result<std::vector<std::optional<Item>>> ItemsOf(const pb::ReadReply& reply,
                                                 const std::vector<Bytes>& cks) {
  std::map<Bytes, Bytes> values;
  for (const pb::Entry& entry : reply.entries()) {
    values[entry.ck()] = entry.value();
  }
  std::vector<std::optional<Item>> items(cks.size());
  for (size_t i = 0; i < cks.size(); ++i) {
    const auto found = values.find(cks[i]);
    if (found == values.end()) {
      continue;
    }
    KVFS_ASSIGN_OR_RETURN(versioning::VersionedValue value, versioning::Decode(found->second));
    if (!IsAbsent(value)) {
      Item& item = items[i].emplace();
      item.ck = cks[i];
      item.version = IdOf(value);
      item.siblings = std::move(value.siblings);
    }
  }
  return items;
}

}  // namespace

Task<Result<std::vector<std::optional<Item>>>> Coordinator::Read(Bytes pk, std::vector<Bytes> cks,
                                                                 env::Deadline deadline,
                                                                 Level level, Without without) {
  pb::ReadRequest request;
  request.set_pk(std::move(pk));
  for (const Bytes& ck : cks) {
    request.add_cks(ck);
  }
  const auto reply = co_await Query(std::move(request), deadline, level, without);
  if (!reply.ok()) {
    co_return reply.status();
  }
  co_return ItemsOf(*reply, cks);
}

Task<Result<pb::ReadReply>> Coordinator::ReadDegraded(env::NodeId home, pb::ReadRequest request,
                                                      int64_t timeout_micros) {
  request.set_degraded(true);
  Bytes body = request.SerializeAsString();
  const auto answer = co_await peers_->Call(home, Method::kRead, std::move(body),
                                            std::min(options_.degraded_micros, timeout_micros));
  if (!answer.ok()) {
    co_return Status::Unavailable(answer.status().message());
  }
  auto reply = Parse<pb::ReadReply>(*answer);
  if (reply.ok() && !reply->ok()) {
    co_return ErrorOf(*reply);
  }
  co_return reply;
}

// One call of QueryTrunk().
struct Coordinator::Lookup {
  pb::ReadRequest request;
  env::Deadline deadline;
  Level level;
  Without without;
  int64_t began = 0;
  int64_t heard = 0;  // when a replica last answered, or `began`
  ReplicaRound round{};
  Status last{};
  std::string cause{};  // see WithCause()
  bool was_repaired = false;
  bool starts_at_primary = false;
};

Task<Result<pb::ReadReply>> Coordinator::Query(pb::ReadRequest request, env::Deadline deadline,
                                               Level level, Without without) {
  without.available &= !IsWide(level);
  Lookup call{std::move(request), deadline, level, std::move(without)};
  call.starts_at_primary = call.request.settled() && level == Level::kQuorum;
  call.request.clear_settled();
  co_return co_await QueryTrunk(&call);
}

Task<Result<pb::ReadReply>> Coordinator::QueryTrunk(Lookup* call) {
  const uint32_t partition = PartitionOf(PlaceOf(call->request.pk()), options_.partition_bits);
  call->began = call->heard = clock_->MonotonicMicros();
  Answer answer = co_await QueryHolder(call);
  Status unfit;  // why the router last rejected every replica that reaches no majority
  for (bool is_first = true; !answer.has_value(); is_first = false) {
    // Again: for all homes to agree, what the primary settles has to reach them.
    if ((is_first && !call->starts_at_primary) || call->level != Level::kQuorum) {
      auto at_once = co_await reader_.Read(call->request, call->level);
      if (at_once.has_value()) {
        co_return std::move(*at_once);
      }
    }
    if (is_first) {
      call->last = Status::Unavailable(DescribeNoQuorum({}));
    } else if (!call->deadline.IsOver()) {
      co_await env::SleepFor(scheduler_, call->deadline.Limit(options_.retry_micros));
    }
    call->round.Begin(placement_->HomesOf(partition));
    do {
      if (call->deadline.IsOver()) {
        co_return unfit.ok() ? call->last : unfit;
      }
      answer = co_await QueryNext(call);
    } while (!answer.has_value() && !call->round.is_over());
    if (!answer.has_value()) {
      answer = co_await ConcludeRound(call, partition, &unfit);
    }
  }
  co_return std::move(*answer);
}

Task<Coordinator::Answer> Coordinator::QueryHolder(Lookup* call) {
  while (call->without.router != nullptr) {
    const auto holder = co_await call->without.router->Holder(call->deadline.MicrosLeft());
    if (holder.ok() && *holder == 0) {
      break;
    }
    Result<pb::ReadReply> reply = holder.ok() ? NotMerged(*holder) : holder.status();
    if (holder.ok() && call->without.available) {
      reply = co_await ReadDegraded(*holder, call->request,
                                    call->deadline.Limit(options_.degraded_micros));
    }
    if (reply.ok() || call->deadline.MicrosLeft() <= options_.retry_micros ||
        IsRefusedForGood(reply.status(), call->began)) {
      co_return reply;
    }
    co_await env::SleepFor(scheduler_, options_.retry_micros);
  }
  co_return std::nullopt;
}

// The replicas differ, because a write is under way or was left so. The primary recovers the key.
Task<Coordinator::Answer> Coordinator::QueryNext(Lookup* call) {
  const env::NodeId replica = call->round.Next();
  if (call->level == Level::kOne) {
    co_return std::nullopt;
  }
  pb::ReadRequest settled = call->request;
  settled.set_settled(true);
  Bytes body = settled.SerializeAsString();
  auto sent = peers_->Call(replica, Method::kRead, std::move(body),
                           call->deadline.Limit(options_.attempt_micros));
  const auto answer = co_await Await(std::move(sent), call->request.pk(), call->without);
  if (answer.status().code() == Code::kReadOnly) {
    co_return answer.status();  // a read changes nothing, so it is the key that is refused
  }
  if (!answer.ok()) {  // a read leaves nothing unknown
    call->last = Status::Unavailable(WithCause(answer.status(), call->cause).message());
    co_return std::nullopt;
  }
  call->heard = clock_->MonotonicMicros();
  auto reply = Parse<pb::ReadReply>(*answer);
  call->round.Note(replica,
                   reply.ok() && reply->no_majority() ? Setback::kNoMajority : Setback::kDeclined);
  if (!reply.ok()) {
    call->last = reply.status();
  } else if (!reply->ok()) {
    call->last = ErrorOf(*reply);
    call->cause = call->last.message();
    if (call->last.code() == Code::kInvalidArgument) {
      co_return call->last;  // every replica would refuse it
    }
  } else if (!IsWide(call->level)) {
    co_return reply;
  } else {
    call->last =
        Status::Unavailable(call->level == Level::kAll
                                ? "not all replicas have the latest data"
                                : "a datacentre lacks a majority of replicas with the latest data");
    const auto outcome = co_await RepairAt(replica, call->request.pk(),
                                           call->deadline.Limit(options_.attempt_micros));
    // The next replica would depose this one. It is of use only if it reaches others.
    if (outcome == pb::RepairReply::AGREE && !std::exchange(call->was_repaired, true)) {
      call->round.End();
    }
  }
  co_return std::nullopt;
}

Task<Coordinator::Answer> Coordinator::ConcludeRound(Lookup* call, uint32_t partition,
                                                     Status* unfit) {
  const bool is_out_of_reach = co_await IsOutOfReach(partition, call->heard);
  if (is_out_of_reach) {
    co_return OutOfReach(partition);
  }
  if (call->round.is_cut_off() && call->without.available) {
    const auto chosen = co_await Choose(call->without.router, call->round.isolated());
    *unfit = chosen.status();
    if (chosen.ok()) {
      auto reply = co_await ReadDegraded(*chosen, call->request,
                                         call->deadline.Limit(options_.degraded_micros));
      if (reply.ok() || IsRefusedForGood(reply.status(), call->began)) {
        co_return reply;
      }
      call->last = reply.status();
    }
  }
  co_return call->round.is_cut_off() && call->without.gives_up ? Answer(call->last) : std::nullopt;
}

// ---- branches ----------------------------------------------------------------

Task<Status> Coordinator::Replay(env::NodeId home, OpId op, std::vector<pb::DecidedWrite> writes) {
  assert(!writes.empty());
  Txn nothing;
  nothing.pk = writes.front().txn().pk();
  pb::SubmitRequest request =
      DegradedRequest(nothing, op, /*attempt=*/1, /*sync=*/true, /*settled=*/0, {});
  request.mutable_replay()->Add(writes.begin(), writes.end());
  Bytes body = request.SerializeAsString();
  KVFS_CO_ASSIGN_OR_RETURN(
      const Bytes answer,
      co_await peers_->Call(home, Method::kSubmit, std::move(body), options_.degraded_micros));
  KVFS_CO_ASSIGN_OR_RETURN(const auto reply, Parse<pb::SubmitReply>(answer));
  if (!reply.decided()) {
    co_return ErrorOf(reply);
  }
  co_return !reply.outcome().conflict()
      ? Status::Ok()
      : Status::Unavailable("the replica did not take the replay");
}

Task<Result<pb::MergeReply>> Coordinator::MergeAt(env::NodeId home, Bytes pk,
                                                  int64_t timeout_micros, MergeWait wait) {
  pb::MergeNowRequest request;
  request.set_reports_progress(wait == MergeWait::kSlice);
  request.set_pk(std::move(pk));
  Bytes body = request.SerializeAsString();
  const auto answer =
      co_await peers_->Call(home, Method::kMergeNow, std::move(body), timeout_micros);
  if (!answer.ok()) {
    co_return answer.status();
  }
  co_return Parse<pb::MergeReply>(*answer);
}

Task<Coordinator::Merged> Coordinator::MergeNow(Bytes pk, int64_t timeout_micros, env::NodeId also,
                                                MergeWait wait) {
  std::vector<env::NodeId> homes =
      placement_->HomesOf(PartitionOf(PlaceOf(pk), options_.partition_bits));
  if (also != 0 && std::ranges::count(homes, also) == 0) {
    homes.push_back(also);
  }
  std::vector<Task<Result<pb::MergeReply>>> merging;
  for (const env::NodeId home : homes) {
    merging.push_back(MergeAt(home, pk, timeout_micros, wait));
  }
  const auto is_over = std::make_shared<env::StopFlag>();
  if (wait == MergeWait::kSlice) {  // a request to these replicas follows
    tasks_.Start(PingUntilOver(peers_, scheduler_, homes, is_over));
  }
  Merged result;
  bool is_held = false;
  for (size_t i = 0; i < merging.size(); ++i) {
    auto& one = merging[i];
    const auto reply = co_await one;
    if (!reply.ok() || !reply->merged()) {
      result.in_doubt.insert(homes[i]);
    }
    if (!reply.ok()) {
      continue;
    }
    Merged::Answer& answer = result.answers[homes[i]];
    answer.holds_branch = !reply->merged();
    answer.has_advanced = reply->has_more();
    if (reply->has_state()) {
      answer.state = FromProto(reply->state());
    }
    is_held |= answer.holds_branch;
  }
  is_over->Set();
  result.merged = !result.answers.empty() && !is_held;
  result.all = result.merged && result.answers.size() == homes.size();
  co_return result;
}

}  // namespace kvfs::replication
