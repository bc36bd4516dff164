#include "kvcore/journal/state/lock_turns.h"

#include "kvcore/model/pk_items.h"

namespace kvfs::journal {
namespace {

pb::TurnRequest RequestFor(client::ItemKey key) {
  pb::TurnRequest request;
  request.set_pk(std::move(key.pk));
  request.set_ck(std::move(key.ck));
  return request;
}

}  // namespace

// ---- The author ----

Task<Result<pb::TurnReply>> LockTurns::Ask(env::NodeId arbiter, pb::TurnRequest request) {
  if (arbiter == shared_.self()) {
    co_return Serve(arbiter, request);
  }
  Bytes body = request.SerializeAsString();
  const Result<Bytes> answer = co_await shared_.peers->Call(arbiter, replication::Method::kLockTurn,
                                                            std::move(body), kMinTransferMicros);
  co_return ParseMessage<pb::TurnReply>(answer);
}

// The first member that answers is the arbiter, so machines that reach each other choose the same.
Task<Result<LockTurns::Answer>> LockTurns::AskFirst(const pb::TurnRequest* request) {
  const std::vector<env::NodeId> members =
      shared_.progress->HubsFirst(shared_.members->Get()->nodes);
  for (const env::NodeId member : members) {
    if (member == shared_.self()) {
      break;
    }
    if (shared_.progress->IsConnected(member)) {
      Result<pb::TurnReply> reply = co_await Ask(member, *request);
      if (reply.ok()) {
        co_return Answer{.arbiter = member, .reply = std::move(*reply)};
      }
    }
  }
  KVFS_CO_ASSIGN_OR_RETURN(pb::TurnReply own, Serve(shared_.self(), *request));
  co_return Answer{.arbiter = shared_.self(), .reply = std::move(own)};
}

Task<Result<env::NodeId>> LockTurns::Take(client::ItemKey key, int64_t deadline) {
  const pb::TurnRequest request = RequestFor(key);
  while (shared_.Now() < deadline && !shared_.is_closing()) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto answer, co_await AskFirst(&request));
    const Frontier earlier = replication::FromProto(answer.reply.records());
    const std::function<bool()> has_earlier = [&] { return shared_.journal->HasApplied(earlier); };
    if (!answer.reply.is_granted()) {
      (void)co_await shared_.Sleep(kFirstGatherMicros);
    } else if (has_earlier()) {
      co_return answer.arbiter;
    } else {
      // The lock as this node shows it is outdated. Others may have the turn while it catches up.
      co_await End(answer.arbiter, key, /*has_changed=*/false);
      (void)co_await shared_.changed->Await(has_earlier, kMaintainMicros);
    }
  }
  co_return Status::Busy("another machine's change of the lock has not arrived yet");
}

Task<void> LockTurns::End(env::NodeId arbiter, client::ItemKey key, bool has_changed) {
  pb::TurnRequest request = RequestFor(std::move(key));
  request.set_is_over(true);
  if (has_changed) {
    request.mutable_record()->set_actor(shared_.journal->actor());
    request.mutable_record()->set_count(shared_.journal->own_records());
    shared_.progress->NoteUrgency();
  }
  (void)(co_await Ask(arbiter, std::move(request))).ok();  // else the turn runs out
}

// ---- The arbiter ----

bool LockTurns::IsUnderWay(const Turn& turn) const {
  const Progress& progress = *shared_.progress;
  const bool is_running =
      turn.author == shared_.self() ||
      (progress.IsReachable(turn.author) && progress.ActorOf(turn.author) == turn.change.epoch);
  const Frontier change{{turn.change.epoch, turn.change.counter}};
  return turn.author != 0 && is_running && !progress.AllReachableHold(change);
}

Result<pb::TurnReply> LockTurns::Serve(env::NodeId from, const pb::TurnRequest& request) {
  constexpr uint32_t kMaxSides = 1000;
  KVFS_RETURN_IF_ERROR(replication::CheckUserPk(request.pk()));
  KVFS_RETURN_IF_ERROR(replication::CheckUserCk(request.ck()));
  const int64_t now = shared_.Now();
  const std::lock_guard lock(mutex_);
  std::erase_if(turns_, [&](const auto& one) {
    return one.second.until_micros <= now && !IsUnderWay(one.second);
  });
  Turn& turn = turns_[{request.pk(), request.ck()}];
  pb::TurnReply reply;
  if (request.is_over()) {
    if (request.has_record()) {
      turn.author = from;
      turn.change = {request.record().actor(), request.record().count()};
    }
    if (turn.holder == from) {
      turn.until_micros = 0;
    }
    return reply;
  }
  if (turn.until_micros > now && turn.holder != from) {
    return reply;
  }
  // These include the changes that were made apart, or under another arbiter.
  KVFS_ASSIGN_OR_RETURN(
      const client::ScanPage items,
      shared_.journal->tree()->Scan(request.pk(), request.ck(),
                                    replication::PrefixEnd(request.ck()), kMaxSides));
  Frontier earlier;
  for (const client::Item& item : items.items) {
    for (const client::Sibling& one : item.siblings) {
      // A value from before the conversion has no record to wait for.
      if (shared_.journal->HasApplied({{one.dot.epoch, one.dot.counter}})) {
        Raise(&earlier, one.dot.epoch, one.dot.counter);
      }
    }
  }
  if (IsUnderWay(turn)) {
    Raise(&earlier, turn.change.epoch, turn.change.counter);
  }
  replication::ToProto(earlier.ToCounts(), reply.mutable_records());
  reply.set_is_granted(true);
  turn.holder = from;
  turn.until_micros = now + kMinTransferMicros;
  return reply;
}

}  // namespace kvfs::journal
