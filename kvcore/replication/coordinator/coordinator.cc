#include "kvcore/replication/coordinator/coordinator.h"

#include <algorithm>
#include <cassert>
#include <map>
#include <mutex>
#include <set>
#include <utility>

#include "kvcore/env/completion.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/replication/quorum/absent_replicas.h"
#include "kvcore/versioning/merge.h"

namespace kvfs::replication {

namespace {
// What a home gets to answer a question that takes no time before it counts as silent. One that is
// only busy must not: its majority would be left for a branch.
constexpr int64_t kSilentMicros = 1'000'000;

Status NotMerged(env::NodeId holder) {
  return Status::Unavailable("node " + std::to_string(holder) +
                             " accepted writes without a quorum, and they must be merged first");
}

Status OutOfReach(uint32_t partition) {
  return Status::Unavailable("no replica of partition " + std::to_string(partition) +
                             " is reachable from here");
}

// Returns the error of a failed call. `cause` is why a replica last declined the request, if one
// did: that tells the user more than the silence of whichever replica happened to be asked last.
Status WithCause(const Status& failed, const std::string& cause) {
  const bool is_unanswered =
      failed.code() == Code::kUnavailable || failed.code() == Code::kOutcomeUnknown;
  return is_unanswered && !cause.empty() ? Status(failed.code(), cause, failed.reason()) : failed;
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

// One read of all homes, shared by whoever waits and those that bring the answers.
struct Coordinator::Reading {
  Reading(Electorate electorate, Level level, env::Scheduler* scheduler)
      : round(std::move(electorate), level), over(scheduler), is_late(scheduler) {}

  pb::ReadRequest request;  // does not change
  std::mutex mutex;         // guards the three below
  ReadRound round;
  std::set<env::NodeId> with_journal;
  bool repairs = false;
  const env::Completion<bool> over;
  const env::Completion<bool> is_late;  // false: it is over before that
};

Coordinator::Coordinator(const CoordinatorOptions& options, const Placement* placement,
                         Peers* peers, env::Clock* clock, env::Scheduler* scheduler)
    : options_(options),
      placement_(placement),
      peers_(peers),
      clock_(clock),
      scheduler_(scheduler),
      tasks_(scheduler) {}

// A transaction on its way from home to home.
struct Coordinator::Sweep {
  uint32_t attempt = 1;
  bool may_have_happened = false;
  size_t asked = 0;  // homes, in all
  size_t homes = 0;
  env::NodeId home = 0;      // whom this request is for
  bool is_degraded = false;  // this request
  // Somebody may have taken it into a branch, and not have been heard.
  bool may_be_in_branch = false;
  bool is_refused = false;  // by a majority, though it may be in a branch
  // When a replica without a majority first left the outcome open.
  std::optional<int64_t> blocked_since;
  // Of this round over all homes: who said that they reach no majority, and whether anybody said
  // anything else.
  std::vector<env::NodeId> without;
  bool others = false;
  std::set<env::NodeId> silent;  // found out after one said so; need not be asked
  std::string cause;             // see WithCause()
};

bool Coordinator::Took(const Result<Bytes>& answer, Sweep* sweep, CommitResult* result) const {
  const auto reply =
      answer.ok() ? Parse<pb::SubmitReply>(*answer) : Result<pb::SubmitReply>(answer.status());
  if (!reply.ok()) {
    result->status = reply.status().code() == Code::kBusy
                         ? Status::Unavailable(reply.status().message())
                         : WithCause(reply.status(), sweep->cause);
    const Code code = reply.status().code();
    if ((code == Code::kInvalidArgument || code == Code::kReadOnly) && !sweep->may_have_happened) {
      return true;  // it makes no sense, or who asks may not: no other home takes it either
    }
    // Not carried out: the next attempt is still the first. It is kBusy where one of the two goes
    // by an older layout.
    if (reply.status().code() != Code::kUnavailable && reply.status().code() != Code::kBusy) {
      sweep->may_have_happened = true;
      sweep->may_be_in_branch |= sweep->is_degraded;
      ++sweep->attempt;
    }
    return false;
  }
  if (reply->decided()) {
    const pb::Outcome& outcome = reply->outcome();
    if (outcome.conflict() && sweep->may_be_in_branch) {
      // The branch is still to be merged, and then it will have happened.
      result->status = Status(
          Code::kOutcomeUnknown,
          "the write was refused, but another replica may have accepted it without a quorum");
      sweep->may_have_happened = true;
      sweep->others = true;
      sweep->is_refused = true;
      return false;
    }
    if (outcome.conflict()) {
      result->status = Status::Conflict("a precondition of the transaction failed");
      result->failed_assert = outcome.failed_assert();
    } else {
      result->status = Status::Ok();
      result->versions.push_back({outcome.version_high(), outcome.version_low()});
      result->states.push_back(FromProto(reply->state()));
      result->time = reply->time();
    }
    result->degraded = reply->degraded();
    return true;
  }
  result->status = ErrorOf(*reply);
  sweep->cause = result->status.message();
  if (reply->no_majority()) {
    sweep->without.push_back(sweep->home);
  } else {
    sweep->others = true;
  }
  if (!sweep->may_have_happened && !reply->unknown() &&
      (sweep->is_degraded || sweep->asked >= sweep->homes) &&
      (result->status.code() == Code::kNoSpace || result->status.code() == Code::kReadOnly)) {
    return true;  // waiting does not help
  }
  if (reply->unknown()) {
    if (sweep->is_degraded && !sweep->blocked_since.has_value()) {
      sweep->blocked_since = clock_->MonotonicMicros();
    }
    sweep->may_have_happened = true;
    ++sweep->attempt;
  }
  return false;
}

bool Coordinator::WaitedForStrong(int64_t began) const {
  return clock_->MonotonicMicros() - began >= options_.strong_micros;
}

Task<bool> Coordinator::IsOutOfReach(uint32_t partition, int64_t heard) {
  if (clock_->MonotonicMicros() - heard < options_.out_of_reach_micros) {
    co_return false;
  }
  const std::vector<env::NodeId> homes = placement_->HomesOf(partition);
  std::vector<env::NodeId> nodes = placement_->FallbacksOf(partition);
  if (nodes.empty()) {
    co_return false;
  }
  nodes.insert(nodes.begin(), homes.begin(), homes.end());
  std::vector<Task<Result<Bytes>>> asked;
  for (const env::NodeId node : nodes) {
    asked.push_back(peers_->Call(node, Method::kSpace, {}, kSilentMicros));
  }
  size_t first = asked.size();  // that has answered
  for (size_t i = 0; i < asked.size(); ++i) {
    auto& one = asked[i];
    const auto answer = co_await one;
    const Code code = answer.status().code();
    first =
        code == Code::kOutcomeUnknown || code == Code::kUnavailable ? first : std::min(first, i);
  }
  co_return first >= homes.size() && first < asked.size();
}

Task<std::set<env::NodeId>> Coordinator::SilentOf(std::vector<env::NodeId> homes, Bytes pk) {
  pb::ReadRequest request;
  request.set_pk(std::move(pk));
  request.set_state_only(true);
  std::vector<Task<Result<Bytes>>> asked;
  for (const env::NodeId home : homes) {
    Bytes body = request.SerializeAsString();
    asked.push_back(peers_->Call(home, Method::kRead, std::move(body), kSilentMicros));
  }
  std::set<env::NodeId> silent;
  for (size_t i = 0; i < asked.size(); ++i) {
    auto& one = asked[i];
    const auto answer = co_await one;
    const Code code = answer.status().code();
    if (code == Code::kOutcomeUnknown || code == Code::kUnavailable) {
      silent.insert(homes[i]);
    }
  }
  co_return silent;
}

Task<bool> Coordinator::TookDegraded(env::NodeId home, pb::SubmitRequest request, int64_t left,
                                     const Without* without, Sweep* sweep, CommitResult* result) {
  if (without->before_write) {
    result->status = co_await without->before_write();
    if (!result->status.ok()) {
      co_return false;
    }
  }
  Bytes body = request.SerializeAsString();
  const auto taken = co_await peers_->Call(home, Method::kSubmit, std::move(body),
                                           std::min(options_.degraded_micros, left));
  sweep->is_degraded = true;
  const bool took = Took(taken, sweep, result);
  sweep->is_degraded = false;
  co_return took;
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

Task<CommitResult> Coordinator::Submit(Txn txn, OpId op, bool first_attempt, bool sync,
                                       int64_t timeout_micros, uint64_t settled, Without without,
                                       FollowUp* follow_up) {
  CommitResult result;
  const uint32_t partition = PartitionOf(PlaceOf(txn.pk), options_.partition_bits);
  std::vector<env::NodeId> homes = placement_->HomesOf(partition);
  size_t next = 0;  // of this round over all of them
  const int64_t began = clock_->MonotonicMicros();
  const int64_t deadline = began + timeout_micros;
  int64_t heard = began;
  Sweep sweep;
  sweep.attempt = first_attempt ? 1 : 2;
  sweep.may_have_happened = !first_attempt;
  sweep.may_be_in_branch = !first_attempt && without.available;
  sweep.homes = homes.size();
  result.status = Status::Unavailable("no replica of the partition was contacted");
  if (follow_up != nullptr && follow_up->request.pk() == txn.pk) {
    sweep.home = follow_up->node;
    if (follow_up->answer.has_value() && Took(*follow_up->answer, &sweep, &result)) {
      co_return result;
    }
    sweep.without.clear();
    sweep.others = false;
    follow_up = nullptr;
  }
  const auto without_majority = [&] {
    if (sweep.blocked_since.has_value() &&
        clock_->MonotonicMicros() - *sweep.blocked_since >= options_.blocked_micros) {
      without.skip_asserts = std::max(without.skip_asserts, without.skip_asserts_when_blocked);
    }
    return DegradedRequest(txn, op, sweep.attempt, sync, settled, without);
  };
  // The trunk is never a substitute for the client's own branch: a write there would conflict with
  // the client's earlier ones.
  bool may_ask_majority = true;
  for (int64_t left = timeout_micros; without.router != nullptr;) {
    const auto holder = co_await without.router->Holder(left);
    if (holder.ok() && *holder == 0) {
      break;
    }
    if (holder.ok() && without.available) {
      pb::SubmitRequest degraded = without_majority();
      const bool took =
          co_await TookDegraded(*holder, std::move(degraded), left, &without, &sweep, &result);
      if (took) {
        co_return result;
      }
      sweep.others = false;
    } else {
      result.status = holder.ok() ? NotMerged(*holder) : holder.status();
    }
    left = deadline - clock_->MonotonicMicros() - options_.retry_micros;
    if (left <= 0 || without.gives_up ||
        (IsStrongRefusal(result.status) && WaitedForStrong(began))) {
      may_ask_majority = false;
      break;
    }
    co_await env::SleepFor(scheduler_, options_.retry_micros);
  }
  // Each home that is asked deposes the one before it, so several clients on a slow link could go
  // on for ever. After a round in which homes had a majority, all stay longer with the first.
  constexpr int kPatience = 4;
  int patience = 1;
  int repeats_left = 0;
  while (may_ask_majority) {
    int64_t left = deadline - clock_->MonotonicMicros();
    if (left > 0 && next == homes.size()) {
      next = 0;
      const bool is_out_of_reach = co_await IsOutOfReach(partition, heard);
      if (is_out_of_reach) {
        result.status = OutOfReach(partition);
        break;
      }
      // All have been asked. Only where none of those that answer reaches a majority it is done
      // without.
      const bool is_cut_off = !sweep.others && !sweep.without.empty();
      // While a new layout spreads, all may lack a majority for a moment. That must not leave the
      // outcome open.
      const bool is_too_soon =
          sweep.may_have_happened && clock_->MonotonicMicros() - began < kSilentMicros;
      if (is_cut_off && without.gives_up && !is_too_soon) {
        break;
      }
      if (is_cut_off && without.available) {
        const auto chosen = co_await Choose(without.router, sweep.without);
        if (chosen.ok()) {
          pb::SubmitRequest degraded = without_majority();
          const bool took =
              co_await TookDegraded(*chosen, std::move(degraded), left, &without, &sweep, &result);
          if (took) {
            co_return result;
          }
        } else {
          result.status = chosen.status();
        }
        if (IsStrongRefusal(result.status) && WaitedForStrong(began)) {
          break;
        }
        left = deadline - clock_->MonotonicMicros();
      }
      patience = sweep.others ? kPatience : 1;
      repeats_left = patience - 1;
      sweep.without.clear();
      sweep.silent.clear();
      sweep.others = false;
      if (left > 0) {
        co_await env::SleepFor(scheduler_, std::min(options_.retry_micros, left));
        left = deadline - clock_->MonotonicMicros();
      }
      homes = placement_->HomesOf(partition);  // they may have changed
      sweep.homes = homes.size();
    }
    if (left <= 0) {
      break;
    }
    sweep.home = homes[next++];
    if (sweep.silent.contains(sweep.home)) {
      ++sweep.asked;
      continue;
    }
    pb::SubmitRequest request = ToProto(txn, op, sweep.attempt, sync);
    request.set_settled(settled);
    // A follow-up is a first attempt, so it travels only once, and not with a retry.
    const auto answer =
        co_await SendWith(sweep.asked == 0 && sweep.attempt == 1 ? follow_up : nullptr, sweep.home,
                          std::move(request), std::min(patience * options_.attempt_micros, left));
    ++sweep.asked;
    heard = answer.ok() ? clock_->MonotonicMicros() : heard;
    if (Took(answer, &sweep, &result)) {
      co_return result;
    }
    if (repeats_left > 0 && answer.ok() && sweep.without.empty() && !sweep.is_refused) {
      --repeats_left;
      --next;
    }
    if (without.available && !sweep.without.empty() && sweep.silent.empty()) {
      std::vector<env::NodeId> others = homes;
      std::erase(others, sweep.home);
      Bytes pk = txn.pk;
      sweep.silent = co_await SilentOf(std::move(others), std::move(pk));
    }
    left = deadline - clock_->MonotonicMicros();
    if (sweep.is_refused && left > 0) {
      // Once no home holds a branch, what a majority says is all there is to say.
      sweep.is_refused = false;
      const Merged merged = co_await MergeNow(txn.pk, std::min(left, options_.attempt_micros));
      sweep.may_be_in_branch = !merged.all;
    }
  }
  if (sweep.may_have_happened) {
    result.status = Status(Code::kOutcomeUnknown, result.status.message());
  }
  co_return result;
}

void Coordinator::Start(std::vector<ReadRound::Ask> asks, std::shared_ptr<Reading> reading) {
  for (const ReadRound::Ask& ask : asks) {
    tasks_.Start(ReadFrom(ask, reading));
  }
}

Task<void> Coordinator::ReadFrom(ReadRound::Ask ask, std::shared_ptr<Reading> reading) {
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
    if (told.has_value() && told->journal()) {
      reading->with_journal.insert(ask.home);
    }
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
    tasks_.Start(RepairLater(std::move(pk)));
  }
}

Task<void> Coordinator::HedgeLater(std::shared_ptr<Reading> reading) {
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

Task<void> Coordinator::RepairLater(Bytes pk) {
  co_await env::SleepFor(scheduler_, options_.repair_micros);
  pb::RepairRequest request;
  request.set_pk(pk);
  const std::vector<env::NodeId> homes =
      placement_->HomesOf(PartitionOf(PlaceOf(pk), options_.partition_bits));
  for (const env::NodeId home : homes) {  // whoever reigns does it
    Bytes body = request.SerializeAsString();
    (void)(co_await peers_->Call(home, Method::kRepair, std::move(body), options_.read_micros))
        .ok();
  }
  repairs_ = false;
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
  const std::vector<env::NodeId> homes =
      placement_->HomesOf(PartitionOf(PlaceOf(pk), options_.partition_bits));
  for (const env::NodeId home : homes) {
    const auto outcome = co_await RepairAt(home, pk, timeout_micros);
    if (outcome != pb::RepairReply::ASK_ANOTHER) {
      co_return outcome == pb::RepairReply::AGREE;
    }
  }
  co_return false;
}

Task<std::optional<pb::ReadReply>> Coordinator::ReadAtOnce(pb::ReadRequest request, Level level,
                                                           std::set<env::NodeId>* with_journal) {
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
    tasks_.Start(HedgeLater(reading));
  }
  (void)co_await reading->over.Get();
  reading->is_late.SetNext(false);
  std::lock_guard lock(reading->mutex);
  with_journal->merge(reading->with_journal);
  // Counted by older layouts it says nothing.
  if (reading->round.verdict() != ReadRound::Verdict::kDecided ||
      placement_->Version() != version) {
    co_return std::nullopt;
  }
  co_return reading->round.reply();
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
                                                                 int64_t timeout_micros,
                                                                 Level level, Without without) {
  pb::ReadRequest request;
  request.set_pk(std::move(pk));
  for (const Bytes& ck : cks) {
    request.add_cks(ck);
  }
  const auto reply = co_await Query(std::move(request), timeout_micros, level, without);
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

Task<Result<pb::ReadReply>> Coordinator::Query(pb::ReadRequest request, int64_t timeout_micros,
                                               Level level, Without without) {
  const int64_t deadline = clock_->MonotonicMicros() + timeout_micros;
  std::set<env::NodeId> with_journal;
  auto reply = co_await QueryTrunk(request, timeout_micros, level, without, &with_journal);
  if (!reply.ok() || reply->degraded() || with_journal.empty() || !without.merges_journals) {
    co_return reply;
  }
  // A merged record may depend on one that is not merged yet, such as a name on its directory. A
  // majority holds that one, so this read has met it.
  for (const env::NodeId home : with_journal) {
    const int64_t left = std::max<int64_t>(deadline - clock_->MonotonicMicros(), 1);
    (void)(co_await MergeAt(home, request.pk(), std::min(left, options_.degraded_micros))).ok();
  }
  const int64_t left = std::max<int64_t>(deadline - clock_->MonotonicMicros(), 1);
  co_return co_await QueryTrunk(std::move(request), left, level, without, &with_journal);
}

Task<Result<pb::ReadReply>> Coordinator::QueryTrunk(pb::ReadRequest request, int64_t timeout_micros,
                                                    Level level, Without without,
                                                    std::set<env::NodeId>* with_journal) {
  const uint32_t partition = PartitionOf(PlaceOf(request.pk()), options_.partition_bits);
  std::vector<env::NodeId> homes;  // of this round over all of them
  size_t next = 0;
  const int64_t began = clock_->MonotonicMicros();
  const int64_t deadline = began + timeout_micros;
  Status last = Status::Unavailable(DescribeNoQuorum({}));
  std::string cause;  // see WithCause()
  // Of this round over all homes: who said that they reach no majority, and whether anybody said
  // anything else.
  std::vector<env::NodeId> silent;
  bool others = false;
  bool was_repaired = false;
  without.available &= !IsWide(level);
  for (int64_t left = timeout_micros; without.router != nullptr;) {
    const auto holder = co_await without.router->Holder(left);
    if (holder.ok() && *holder == 0) {
      break;
    }
    Result<pb::ReadReply> reply = holder.ok() ? NotMerged(*holder) : holder.status();
    if (holder.ok() && without.available) {
      reply = co_await ReadDegraded(*holder, request, left);
    }
    left = deadline - clock_->MonotonicMicros() - options_.retry_micros;
    if (reply.ok() || left <= 0 || (IsStrongRefusal(reply.status()) && WaitedForStrong(began))) {
      co_return reply;
    }
    co_await env::SleepFor(scheduler_, options_.retry_micros);
  }
  Status unfit;  // why the router last rejected every replica that reaches no majority
  int64_t heard = began;
  for (size_t turn = 0;; ++turn) {
    const bool is_new_round = next == homes.size();
    if (is_new_round && turn > 0) {
      const bool is_out_of_reach = co_await IsOutOfReach(partition, heard);
      if (is_out_of_reach) {
        co_return OutOfReach(partition);
      }
    }
    if (is_new_round) {
      homes = placement_->HomesOf(partition);
      next = 0;
      if (without.available && !others && !silent.empty()) {
        const auto chosen = co_await Choose(without.router, silent);
        unfit = chosen.status();
        if (chosen.ok()) {
          const int64_t time = std::max<int64_t>(deadline - clock_->MonotonicMicros(), 1);
          auto reply = co_await ReadDegraded(*chosen, request, time);
          if (reply.ok() || (IsStrongRefusal(reply.status()) && WaitedForStrong(began))) {
            co_return reply;
          }
          last = reply.status();
        }
      }
      if (without.gives_up && !others && !silent.empty()) {
        co_return last;
      }
      silent.clear();
      others = false;
      // Again: for all homes to agree, what the primary settles has to reach them.
      if (turn == 0 || level != Level::kQuorum) {
        auto at_once = co_await ReadAtOnce(request, level, with_journal);
        if (at_once.has_value()) {
          co_return std::move(*at_once);
        }
      }
    }
    const int64_t left = deadline - clock_->MonotonicMicros();
    if (left <= 0) {
      co_return unfit.ok() ? last : unfit;
    }
    if (turn > 0 && is_new_round) {
      co_await env::SleepFor(scheduler_, std::min(options_.retry_micros, left));
    }
    const env::NodeId home = homes[next++];
    if (level == Level::kOne) {
      continue;
    }
    // They differ: something is under way, or was left so. The primary settles it.
    pb::ReadRequest settled = request;
    settled.set_settled(true);
    Bytes body = settled.SerializeAsString();
    const auto answer = co_await peers_->Call(home, Method::kRead, std::move(body),
                                              std::min(options_.attempt_micros, left));
    if (!answer.ok()) {
      // a read leaves nothing unknown
      last = Status::Unavailable(WithCause(answer.status(), cause).message());
      continue;
    }
    heard = clock_->MonotonicMicros();
    auto reply = Parse<pb::ReadReply>(*answer);
    if (reply.ok() && reply->journal()) {
      with_journal->insert(home);
    }
    if (reply.ok() && reply->no_majority()) {
      silent.push_back(home);
    } else {
      others = true;
    }
    if (!reply.ok()) {
      last = reply.status();
    } else if (!reply->ok()) {
      last = ErrorOf(*reply);
      cause = last.message();
      if (last.code() == Code::kInvalidArgument) {
        co_return last;  // it makes no sense, or who asks may not: waiting does not help
      }
    } else if (!IsWide(level)) {
      co_return reply;
    } else {
      last = Status::Unavailable(
          level == Level::kAll ? "not all replicas have the latest data"
                               : "a datacentre lacks a majority of replicas with the latest data");
      const auto outcome =
          co_await RepairAt(home, request.pk(), std::min(options_.attempt_micros, left));
      // The next home would depose this one. It is of use only if it reaches others.
      if (outcome == pb::RepairReply::AGREE && !std::exchange(was_repaired, true)) {
        next = homes.size();
      }
    }
  }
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
  co_return reply.knows_replay() && !reply.outcome().conflict()
      ? Status::Ok()
      : Status::Unavailable("the replica did not take the replay");
}

Task<Result<pb::MergeReply>> Coordinator::MergeAt(env::NodeId home, Bytes pk,
                                                  int64_t timeout_micros) {
  pb::MergeNowRequest request;
  request.set_pk(std::move(pk));
  Bytes body = request.SerializeAsString();
  const auto answer =
      co_await peers_->Call(home, Method::kMergeNow, std::move(body), timeout_micros);
  if (!answer.ok()) {
    co_return answer.status();
  }
  co_return Parse<pb::MergeReply>(*answer);
}

Task<Coordinator::Merged> Coordinator::MergeNow(Bytes pk, int64_t timeout_micros,
                                                env::NodeId also) {
  std::vector<env::NodeId> homes =
      placement_->HomesOf(PartitionOf(PlaceOf(pk), options_.partition_bits));
  if (also != 0 && std::ranges::count(homes, also) == 0) {
    homes.push_back(also);
  }
  std::vector<Task<Result<pb::MergeReply>>> merging;
  for (const env::NodeId home : homes) {
    merging.push_back(MergeAt(home, pk, timeout_micros));
  }
  Merged result;
  bool is_held = false;
  for (size_t i = 0; i < merging.size(); ++i) {
    auto& one = merging[i];
    const auto reply = co_await one;
    if (!reply.ok()) {
      continue;
    }
    Merged::Answer& answer = result.answers[homes[i]];
    answer.holds_branch = !reply->merged();
    if (reply->has_state()) {
      answer.state = FromProto(reply->state());
    }
    is_held |= answer.holds_branch;
  }
  result.merged = !result.answers.empty() && !is_held;
  result.all = result.merged && result.answers.size() == homes.size();
  co_return result;
}

}  // namespace kvfs::replication
