#include "kvcore/client/session/single_key_client.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "kvcore/model/cluster_items.h"
#include "kvcore/model/messages.h"

namespace kvfs::client {

using replication::Level;
namespace pb = replication::pb;

namespace {

constexpr int64_t kResubmitMicros = 10'000'000;  // for each further attempt of a hard mount

bool IsIntentWrite(const Write& write) { return write.ck[0] == replication::kIntentTag; }

// Whether `txn` only leaves an intent, in a key that has none (intent.h: Prepare).
bool OnlyLeavesIntent(const Txn& txn) {
  return txn.writes.size() == 1 && IsIntentWrite(txn.writes[0]) &&
         txn.writes[0].kind == Write::Kind::kPut && !txn.asserts.empty() &&
         txn.asserts[0].kind == Assert::Kind::kPrefixEmpty;
}

// Whether `txn` applies or removes an intent, with its last write (intent.h: Carry, Withdraw).
bool EndsIntent(const Txn& txn) {
  return !txn.writes.empty() && IsIntentWrite(txn.writes.back()) &&
         txn.writes.back().kind == Write::Kind::kErase;
}

}  // namespace

SingleKeyClient::SingleKeyClient(const Options& options, const Parts& parts)
    : options_(options),
      parts_(parts),
      branched_(options.branched, parts.files),
      seen_(options.seen_pks),
      guard_(options.seen_pks, options.merge_micros,
             {.pins = &branched_,
              .coordinator = parts.coordinator,
              .clock = parts.clock,
              .scheduler = parts.scheduler,
              .ops = parts.ops}) {}

// ---- reads -----------------------------------------------------------------

Task<Result<pb::ReadReply>> SingleKeyClient::Read(pb::ReadRequest request, env::Deadline deadline) {
  const Bytes pk = request.pk();
  std::optional<pb::ReadRequest> retry;
  if (IsWeak(options_.read_level)) {
    retry = request;
  }
  auto reply = co_await Query(std::move(request), deadline, options_.read_level,
                              SessionGuard::Access::kRead);
  if (retry.has_value() && reply.ok() && !reply->degraded()) {
    const replication::PkState state = replication::FromProto(reply->state());
    if (reply->strong() || reply->branch() || seen_.IsBehind(pk, state) ||
        guard_.LacksWrites(pk, state)) {
      reply =
          co_await Query(std::move(*retry), deadline, Level::kQuorum, SessionGuard::Access::kRead);
    }
  }
  if (!reply.ok()) {
    co_return reply;
  }
  const replication::PkState shown = replication::FromProto(reply->state());
  if (shown > seen_.Latest(pk)) {
    NoteForeignState(pk, shown);
  }
  if (!reply->degraded()) {
    seen_.Saw(pk, shown);
  }
  co_return reply;
}

Task<Result<pb::ReadReply>> SingleKeyClient::ReadForWrite(pb::ReadRequest request,
                                                          env::Deadline deadline) {
  return Query(std::move(request), deadline, Level::kQuorum, SessionGuard::Access::kInternalRead);
}

Task<Result<pb::ReadReply>> SingleKeyClient::Query(pb::ReadRequest request, env::Deadline deadline,
                                                   Level level, SessionGuard::Access access) {
  const Bytes pk = request.pk();
  SessionGuard::Route route(&guard_, pk, access);
  replication::Without fallback;
  fallback.available = options_.available;
  fallback.gives_up = options_.is_beside_journal;
  fallback.router = &route;
  auto reply = co_await parts_.coordinator->Query(std::move(request), deadline, level, fallback);
  if (reply.ok() && reply->degraded() && reply->branch()) {
    guard_.UsedBranch(pk, route.replica());
  }
  co_return reply;
}

// ---- writes ----------------------------------------------------------------

std::optional<SingleKeyClient::FollowUp> SingleKeyClient::MakeFollowUp(OpId op, const Txn& txn) {
  // At local-quorum, the earlier transaction must reach the local replicas first.
  if (branched_.Find(txn.pk).has_value() || options_.write_level == Level::kLocalQuorum) {
    return std::nullopt;
  }
  parts_.watcher->Used(txn.pk);
  FollowUp follow_up;
  follow_up.request = replication::ToProto(txn, op, /*attempt=*/1, /*sync=*/true);
  follow_up.request.set_settled(parts_.ops->Watermark());
  follow_up.ticket = parts_.cache->Begin(txn.pk, Now());
  return follow_up;
}

Task<CommitResult> SingleKeyClient::Submit(Txn txn, bool sync, env::Deadline deadline,
                                           SkipIntentCheck skip, FollowUp* follow_up) {
  const OpId op = parts_.ops->Begin();
  const Bytes pk = txn.pk;
  Task<CommitResult> submitted =
      SubmitAs(op, std::move(txn), sync, deadline, skip, nullptr, follow_up);
  CommitResult result = co_await submitted;
  if (result.status.code() == Code::kConflict) {
    parts_.ops->Finish(op.sequence);
  } else {
    // Even if a majority decided it, an unanswered attempt may be in a branch of the key.
    FinishAfterMerge(pk, op);
  }
  co_return result;
}

Task<CommitResult> SingleKeyClient::SubmitAs(
    OpId op, Txn txn, bool sync, env::Deadline deadline, SkipIntentCheck skip,
    std::function<Task<Status>(env::NodeId)> before_degraded, FollowUp* follow_up) {
  const Bytes pk = txn.pk;
  parts_.watcher->Used(pk);
  SessionGuard::Route route(&guard_, pk, SessionGuard::Access::kWrite);
  replication::Without fallback;
  fallback.available = AllowsDegradedWrites() && !txn.needs_majority;
  fallback.gives_up = txn.needs_majority;
  fallback.refuses = options_.refuses_changes;
  fallback.skip_asserts = skip == SkipIntentCheck::kAlways ? 1 : 0;
  fallback.skip_asserts_when_blocked = skip != SkipIntentCheck::kNever ? 1 : 0;
  fallback.router = &route;
  fallback.before_write = std::move(before_degraded);
  fallback.seen = seen_.Latest(pk);
  const bool is_follow_up = follow_up != nullptr && follow_up->request.pk() == pk;
  const ItemCache::Ticket ticket =
      is_follow_up ? follow_up->ticket : parts_.cache->Begin(pk, Now());
  std::optional<pb::SubmitRequest> offer;  // for the replicas in this client's datacentre
  if (options_.write_level == Level::kLocalQuorum && fallback.available) {
    offer = replication::DegradedRequest(txn, op, /*attempt=*/2, sync, parts_.ops->Watermark(),
                                         fallback);
  }

  CommitResult result =
      co_await parts_.coordinator->SubmitBorrowed(&txn, op, /*first_attempt=*/true, sync, deadline,
                                                  parts_.ops->Watermark(), fallback, follow_up);
  if (!fallback.gives_up && parts_.outage->Covers(result.status)) {
    // Under the same operation id, so that a transaction whose reply was lost happens once.
    while (parts_.outage->Covers(result.status)) {
      const bool is_first_attempt = result.status.code() == Code::kUnavailable;
      co_await parts_.outage->Pause(result.status);
      deadline = DeadlineIn(kResubmitMicros);
      result = co_await parts_.coordinator->SubmitBorrowed(
          &txn, op, is_first_attempt, sync, deadline, parts_.ops->Watermark(), fallback);
    }
    parts_.outage->NoteEnd(result.status);
  }
  env::NodeId holder = result.degraded ? route.replica() : 0;
  if (offer.has_value() && result.status.ok() && !result.degraded) {
    result =
        co_await parts_.near->Hold(std::move(*offer), std::move(result), deadline.end(), &holder);
  }

  if (result.degraded) {
    guard_.UsedBranch(pk, holder, result.status.ok() ? op : OpId());
    if (sync) {
      co_await guard_.Sync();
    }
  } else if (result.status.ok()) {
    const replication::PkState after = result.states[0];
    if (after.seq > seen_.Latest(pk).seq + 1) {  // a read of `after` will show the gap, too
      NoteForeignState(pk, {after.epoch, after.seq - 1});
    }
    seen_.Saw(pk, after);
  } else if (result.status.code() == Code::kConflict) {
    MarkStale(pk);
  }

  UpdateCache(txn, ticket, result);
  // Writes that need a majority (access times, sweeps) are not recorded: reading them back is not
  // worth making the directory unreadable at a replica that lacks them.
  if (result.status.ok() && holder == 0 && !txn.writes.empty() && !fallback.gives_up) {
    guard_.WroteToTrunk({std::move(txn), op, result.versions[0], result.states[0], result.time});
  }
  co_return result;
}

void SingleKeyClient::NoteForeignState(const Bytes& pk, const replication::PkState& state) {
  // A client that writes without a majority has chosen to go on with what its side has.
  if (options_.refuses_changes) {
    guard_.RequireState(pk, state);
  }
}

void SingleKeyClient::UpdateCache(const Txn& txn, const ItemCache::Ticket& ticket,
                                  const CommitResult& result) const {
  ItemCache* const cache = parts_.cache;
  if (!result.status.ok() || result.degraded || result.time == 0) {
    cache->Drop(txn.pk);
    return;
  }
  const replication::PkState after = result.states[0];
  if (std::ranges::none_of(txn.writes, IsIntentWrite)) {
    cache->Wrote(txn.pk, ticket, after, txn.writes, result.versions[0], result.time, txn.is_new_pk);
    return;
  }
  if (OnlyLeavesIntent(txn)) {
    // The commit may be decided at any moment, so the items stay hidden until the intent ends.
    cache->Expire(txn.pk);
    cache->Wrote(txn.pk, ticket, after, {}, result.versions[0], result.time);
    return;
  }
  // A read that meets an intent caches nothing, so only the case above leads to this state.
  const std::optional<replication::PkState> known = cache->StateOf(txn.pk);
  const bool follows_own_intent =
      known.has_value() && known->epoch == after.epoch && known->seq + 1 == after.seq;
  if (EndsIntent(txn) && follows_own_intent) {
    const std::vector<Write> applied(txn.writes.begin(), txn.writes.end() - 1);
    cache->Wrote(txn.pk, ticket, after, applied, result.versions[0], result.time);
    return;
  }
  cache->Drop(txn.pk);
}

void SingleKeyClient::FinishAfterMerge(const Bytes& pk, OpId op) {
  if (!branched_.Keep(pk, op.sequence)) {
    parts_.ops->Finish(op.sequence);
  }
}

}  // namespace kvfs::client
