#include "kvcore/client/session/session_guard.h"

#include <algorithm>
#include <string>
#include <utility>

#include "kvcore/env/completion.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/model/outcome.h"

namespace kvfs::client {

namespace pb = replication::pb;
using replication::OpId;

namespace {

constexpr int64_t kProbeMicros = 2'000'000;
constexpr int64_t kReleaseEveryMicros = 1'000'000;
// A holder refuses requests from the moment it reaches a majority until it has merged, and for
// longer if it is recovering. After this many attempts the client also looks elsewhere.
constexpr int kAttemptsAtHolder = 10;
constexpr size_t kReplayBytes = 4U << 20;  // of the latest writes, which are kept for a replay

pb::ReadRequest OutcomesRequest(Bytes pk, const std::vector<OpId>& writes) {
  pb::ReadRequest request;
  request.set_pk(std::move(pk));
  for (const OpId& write : writes) {
    request.add_cks(replication::OutcomeCk(write));
  }
  return request;
}

// Whether the reply to an OutcomesRequest for `count` writes says that all have happened.
bool HasAll(const pb::ReadReply& reply, size_t count) {
  return static_cast<size_t>(reply.entries_size()) == count &&
         std::ranges::all_of(reply.entries(), [](const pb::Entry& entry) {
           const auto outcome = replication::DecodeOutcome(entry.value());
           return outcome.ok() && !outcome->conflict;
         });
}

void MoveToFront(std::vector<env::NodeId>* nodes, env::NodeId node) {
  if (const auto found = std::ranges::find(*nodes, node); found != nodes->end()) {
    std::rotate(nodes->begin(), found, found + 1);
  }
}

Status OwnWritesUnreachable() {
  return Status::Unavailable(
      "no reachable replica has all that this mount wrote to the directory or read from it; try "
      "again when the other nodes are back");
}

Status HolderUnreachable(env::NodeId holder) {
  return Status::Unavailable(
      "only node " + std::to_string(holder) +
      " has what this mount wrote to the directory without a quorum, and it "
      "is unreachable; bring it back, or give those writes up: unmount and delete " +
      kSessionLogName + " in the data directory");
}

}  // namespace

Task<Result<env::NodeId>> SessionGuard::Route::Holder(int64_t timeout_micros) {
  const auto holder = co_await guard_->Locate(pk_, access_, attempts_++, timeout_micros);
  replica_ = holder.ok() ? *holder : 0;
  co_return holder;
}

Task<Result<env::NodeId>> SessionGuard::Route::Choose(std::vector<env::NodeId> candidates) {
  BranchedPks* const pins = guard_->parts_.pins;
  // The replica that served last is the one most likely to stay reachable: while a link comes and
  // goes, the far replicas also report for a moment that they have no majority.
  MoveToFront(&candidates, pins->LastHolder());
  // A concurrent request may have pinned the key since Holder was called.
  const Pin pin = pins->Find(pk_).value_or(Pin());
  MoveToFront(&candidates, pin.holder);
  for (const env::NodeId candidate : candidates) {
    std::vector<OpId> writes;
    if (candidate != pin.holder) {
      writes = pin.writes;
    }
    const bool can_serve = co_await guard_->CanServe(candidate, pk_, std::move(writes), access_);
    if (!can_serve) {
      continue;
    }
    if (access_ == Access::kWrite) {
      guard_->UsedBranch(pk_, candidate);  // now, because the reply may be lost
    }
    replica_ = candidate;
    co_return candidate;
  }
  co_return OwnWritesUnreachable();
}

SessionGuard::SessionGuard(size_t written_pks, int64_t merge_micros, Parts parts)
    : merge_micros_(merge_micros),
      parts_(parts),
      written_(written_pks, kReplayBytes),
      required_(written_pks),
      tasks_(parts_.scheduler) {}

Status SessionGuard::Start(uint32_t cluster) {
  KVFS_ASSIGN_OR_RETURN(const auto records, parts_.pins->Load(cluster));
  for (const SessionRecord& record : records) {
    written_.AddState(record.pk, record.written);
  }
  ReleaseInBackground();
  return Status::Ok();
}

Task<void> SessionGuard::Close() {
  closing_.Set();
  co_await tasks_.Drain();
  std::vector<SessionRecord> records;
  written_.states().ForEach([&records](const Bytes& pk, const replication::PkState& state) {
    records.push_back({.pk = pk, .written = state});
  });
  for (SessionRecord& record : records) {
    // A pin with writes keeps the next process in the branch, which has what was replayed.
    if (const auto pin = parts_.pins->Find(record.pk); pin.has_value() && !pin->writes.empty()) {
      record.written = written_.NeededBelow(record.pk, pin->holder);
    }
  }
  std::erase_if(records, [](const SessionRecord& record) {
    return record.written == replication::PkState();
  });
  parts_.pins->Close(std::move(records));
}

void SessionGuard::UsedBranch(const Bytes& pk, env::NodeId holder, OpId write) {
  parts_.pins->Note(pk, holder, write);
  ReleaseInBackground();
}

Task<void> SessionGuard::Sync() {
  if (!parts_.pins->NeedsSync()) {
    co_return;
  }
  const env::Completion<bool> done(parts_.scheduler);
  // A failure does not fail the caller's sync: its data is on the replica's disk.
  parts_.scheduler->Post(env::Priority::kFlush,
                         [pins = parts_.pins, done] { done.Set(pins->Sync().ok()); });
  (void)co_await done.Get();
}

Task<Result<env::NodeId>> SessionGuard::Locate(Bytes pk, Access access, int attempt,
                                               int64_t timeout_micros) {
  constexpr env::NodeId kTrunk = 0;
  const std::optional<Pin> pin = parts_.pins->Find(pk);
  if (!pin.has_value() || pin->holder == 0) {
    co_return kTrunk;
  }
  const Merged merged = co_await parts_.coordinator->MergeNow(
      pk, std::clamp<int64_t>(timeout_micros, 1, merge_micros_), pin->holder,
      replication::MergeWait::kSlice);
  const auto answer = merged.answers.find(pin->holder);
  const bool has_answered = answer != merged.answers.end();
  const std::optional<replication::PkState> state =
      has_answered ? answer->second.state : std::nullopt;
  if (has_answered && !answer->second.holds_branch) {
    if (state.has_value() && !pin->writes.empty()) {
      written_.AddMerge(pk, *state, pin->writes);
    }
    Release(pk, *pin, merged);
    co_return kTrunk;
  }
  if (has_answered && answer->second.has_advanced && !pin->writes.empty()) {
    merge_progress_ = parts_.clock->MonotonicMicros();
    co_return Status::Unavailable(
        "what this mount wrote to the directory without a quorum is being merged; try again");
  }
  bool lags = false;
  if (state.has_value()) {
    const bool has_caught_up = co_await CatchUp(pin->holder, pk, *state);
    lags = !has_caught_up;
  }
  if (pin->writes.empty()) {
    // No acknowledged write depends on this branch, so it is not worth waiting for.
    if (has_answered && !lags && attempt < kAttemptsAtHolder) {
      co_return pin->holder;
    }
    Release(pk, *pin, merged);
    co_return kTrunk;
  }
  const bool can_serve = has_answered && !(lags && access == Access::kRead);
  if (can_serve && attempt < kAttemptsAtHolder) {
    co_return pin->holder;
  }
  const std::optional<env::NodeId> elsewhere = co_await FindElsewhere(pk, *pin, access, merged);
  if (elsewhere.has_value()) {
    co_return *elsewhere;
  }
  if (can_serve) {
    co_return pin->holder;
  }
  co_return has_answered ? OwnWritesUnreachable() : HolderUnreachable(pin->holder);
}

Task<std::optional<env::NodeId>> SessionGuard::FindElsewhere(Bytes pk, Pin pin, Access access,
                                                             Merged merged) {
  std::vector<env::NodeId> others;
  for (const auto& [replica, answer] : merged.answers) {
    if (replica != pin.holder) {
      others.push_back(replica);
    }
  }
  for (const env::NodeId replica : others) {
    const bool can_serve = co_await CanServe(replica, pk, pin.writes, access);
    if (can_serve) {
      UsedBranch(pk, replica);
      co_return replica;
    }
  }
  if (others.empty()) {
    co_return std::nullopt;
  }
  pb::ReadRequest request = OutcomesRequest(pk, pin.writes);
  const auto trunk = co_await parts_.coordinator->Query(std::move(request),
                                                        env::Deadline(parts_.clock, kProbeMicros));
  if (!trunk.ok() || !HasAll(*trunk, pin.writes.size())) {
    co_return std::nullopt;
  }
  // A holder that answers keeps its pin: it can serve the key if the majority is lost again.
  if (!merged.answers.contains(pin.holder)) {
    written_.AddMerge(pk, replication::FromProto(trunk->state()), pin.writes);
    Release(pk, pin, merged);
  }
  co_return env::NodeId{0};
}

Task<bool> SessionGuard::CanServe(env::NodeId replica, Bytes pk, std::vector<OpId> writes,
                                  Access access) {
  const replication::PkState required =
      access == Access::kRead ? required_.Latest(pk) : replication::PkState();
  if (writes.empty() && !LacksWrites(pk, replication::PkState()) &&
      required == replication::PkState()) {
    co_return true;
  }
  pb::ReadRequest request = OutcomesRequest(pk, writes);
  const auto view =
      co_await parts_.coordinator->ReadDegraded(replica, std::move(request), kProbeMicros);
  if (!view.ok()) {
    // It refuses the request itself in the same way, and the caller acts on that reason.
    co_return (access != Access::kRead || replication::IsStrongRefusal(view.status())) &&
        writes.empty();
  }
  if (!HasAll(*view, writes.size()) || replication::FromProto(view->state()) < required) {
    co_return false;
  }
  const bool has_caught_up = co_await CatchUp(replica, pk, replication::FromProto(view->state()));
  co_return has_caught_up || access != Access::kRead;
}

Task<bool> SessionGuard::CatchUp(env::NodeId replica, Bytes pk, replication::PkState state) {
  if (!written_.AreLacking(pk, state, replica)) {
    co_return true;
  }
  std::optional<OwnWrites::Gap> gap = written_.After(pk, state);
  if (!gap.has_value()) {
    co_return false;
  }
  if (!gap->merged.empty()) {
    pb::ReadRequest request = OutcomesRequest(pk, gap->merged);
    const auto view =
        co_await parts_.coordinator->ReadDegraded(replica, std::move(request), kProbeMicros);
    if (!view.ok() || !HasAll(*view, gap->merged.size())) {
      co_return false;
    }
  }
  if (gap->writes.empty()) {
    co_return !gap->merged.empty();
  }
  const OwnWrites::Replay replay{replica, state, gap->end};
  const OpId op = parts_.ops->Begin();
  const Status replayed = co_await parts_.coordinator->Replay(replica, op, std::move(gap->writes));
  parts_.ops->Finish(op.sequence);
  if (replayed.ok()) {
    written_.NoteReplay(pk, replay);
    UsedBranch(pk, replica);
  }
  co_return replayed.ok();
}

void SessionGuard::Release(const Bytes& pk, const Pin& pin, const Merged& merged) {
  if (merged.all || (merged.merged && merged.answers.contains(pin.holder))) {
    written_.ForgetReplay(pk);
    for (const uint64_t sequence : parts_.pins->Remove(pk, pin.generation)) {
      parts_.ops->Finish(sequence);
    }
  } else {
    // An unmerged branch may hold a second attempt of an operation. The merge recognises it by the
    // operation's outcome, which the trunk forgets once the operation is settled.
    parts_.pins->Unpin(pk, pin.generation);
  }
}

void SessionGuard::ReleaseInBackground() {
  if (!closing_ && parts_.pins->Next({}).has_value() && !is_releasing_.exchange(true)) {
    tasks_.Start(ReleaseAll());
  }
}

// Keys that the client never uses again must not fill the table or keep operations unsettled.
Task<void> SessionGuard::ReleaseAll() {
  Bytes pk;
  bool was_released = false;
  while (!closing_) {
    if (!was_released) {
      (void)co_await env::SleepUnless(parts_.scheduler, kReleaseEveryMicros, &closing_);
    }
    const std::optional<Bytes> next = parts_.pins->Next(pk);
    if (!next.has_value() || closing_) {
      break;
    }
    pk = *next;
    if (const std::optional<Pin> pin = parts_.pins->Find(pk); pin.has_value() && pin->holder == 0) {
      const Merged merged = co_await parts_.coordinator->MergeNow(pk, merge_micros_);
      Release(pk, *pin, merged);
    } else {
      (void)(co_await Locate(pk, Access::kInternalRead, 0, merge_micros_)).ok();
    }
    const std::optional<Pin> left = parts_.pins->Find(pk);
    was_released = !left.has_value() || left->generation == 0;
  }
  is_releasing_ = false;
  ReleaseInBackground();  // for a key that was pinned just now
}

}  // namespace kvfs::client
