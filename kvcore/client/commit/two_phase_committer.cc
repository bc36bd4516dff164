#include "kvcore/client/commit/two_phase_committer.h"

#include <algorithm>
#include <utility>

#include "kvcore/client/commit/intent_page.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/outcome.h"

namespace kvfs::client {

namespace pb = replication::pb;

namespace {

// Every step is synced, even if the caller did not ask: the keys are on different disks, and a
// power loss must not keep a later step and lose an earlier one (doc/design/replication.md).
constexpr bool kSyncSteps = true;
constexpr uint32_t kMaxIntents = 1000;
constexpr int64_t kMergeMicros = 2'000'000;

// AssertNoIntent() is the first precondition of every transaction that can meet an intent.
bool BlockedByIntent(const CommitResult& result) {
  return result.status.code() == Code::kConflict && result.failed_assert == 0;
}

// Renumbers the failed precondition as the caller knows it, without AssertNoIntent().
CommitResult WithoutIntentCheck(CommitResult result) {
  if (result.status.code() == Code::kConflict) {
    --result.failed_assert;
  }
  return result;
}

// For a step whose unknown outcome leaves no doubt that the caller's commit has not happened.
Status AsDefiniteFailure(const Status& status) {
  return status.code() == Code::kOutcomeUnknown ? Status::Unavailable(status.message()) : status;
}

// Whether the step has happened, or was refused for good.
bool IsDecided(const CommitResult& step) {
  return step.status.ok() || step.status.code() == Code::kConflict;
}

Status ContentionTimeout() {
  return Status::Unavailable("too many concurrent changes to the same directories; try again");
}

// Returns the keys that a commit writes through intents. Each intent repeats them, hence the limit.
std::set<Bytes> KeysWrittenByIntents(const std::vector<Txn>& txns) {
  constexpr size_t kMaxListedKeys = 64;
  std::set<Bytes> pks;
  for (size_t i = 1; i < txns.size() && pks.size() < kMaxListedKeys; ++i) {
    if (!txns[i].is_new_pk && !txns[i].writes.empty()) {
      pks.insert(txns[i].pk);
    }
  }
  return pks;
}

Task<CommitResult> NothingToApply() { co_return CommitResult(); }

}  // namespace

void AddIntentRange(pb::ReadRequest* request) {
  pb::Range* const range = request->add_ranges();
  range->set_begin(Bytes(1, kIntentTag));
  range->set_end(Bytes(1, kIntentTag + 1));
  range->set_limit(kMaxIntents);
}

// ---- this client's commits -------------------------------------------------

Task<CommitResult> TwoPhaseCommitter::Submit(std::vector<Txn> txns, bool sync,
                                             env::Deadline deadline) {
  for (const Txn& txn : txns) {
    co_await WaitForApply(txn.pk);
  }
  if (txns.size() == 1) {
    co_return co_await groups_.Submit(std::move(txns[0]), sync, deadline);
  }
  Blockers blockers;
  while (true) {
    auto result = co_await TryTwoPhases(&txns, sync, deadline, &blockers);
    if (result.has_value()) {
      co_return std::move(*result);
    }
    if (deadline.IsOver()) {
      co_return CommitResult{.status = ContentionTimeout()};
    }
    co_await Backoff(std::min(blockers.backoff.TakeWindow(), deadline.MicrosLeft() / 2));
  }
}

Task<CommitResult> TwoPhaseCommitter::SubmitOnePhase(Txn txn, bool sync, env::Deadline deadline) {
  txn.asserts.insert(txn.asserts.begin(), AssertNoIntent());
  Blockers blockers;
  while (true) {
    blockers.Pass(&txn);
    // A refusal is final for its operation id, so each attempt is a new operation.
    CommitResult result = co_await parts_.keys->Submit(txn, sync, deadline, blockers.skip);
    if (!BlockedByIntent(result)) {
      co_return WithoutIntentCheck(std::move(result));
    }
    Status resolved = co_await ResolveIntents(txn.pk, &blockers, deadline);
    if (!resolved.ok()) {
      co_return CommitResult{.status = std::move(resolved)};
    }
  }
}

Task<std::optional<CommitResult>> TwoPhaseCommitter::TryTwoPhases(const std::vector<Txn>* txns,
                                                                  bool sync, env::Deadline deadline,
                                                                  Blockers* blockers) {
  const int64_t began = Now();
  const OpId op = parts_.ops->Begin();
  Txn decide = txns->front();
  decide.asserts.insert(decide.asserts.begin(), AssertNoIntent());
  blockers->Pass(&decide);
  // With a single key to prepare, its primary can send the decision on.
  auto forwarded = txns->size() == 2 ? parts_.keys->MakeFollowUp(op, decide) : std::nullopt;
  SingleKeyClient::FollowUp* const follow_up = forwarded.has_value() ? &*forwarded : nullptr;
  const std::vector<CommitResult> prepared =
      co_await PrepareAll(txns, op, deadline, blockers, follow_up);
  if (follow_up != nullptr && follow_up->answer.has_value() && !IsDecided(prepared.front())) {
    // Both steps may have run, so nothing is rolled back and `op` stays open.
    parts_.keys->Invalidate(decide.pk);
    CommitResult unknown;
    unknown.status = Status(Code::kOutcomeUnknown, prepared.front().status.message());
    co_return unknown;
  }
  std::optional<CommitResult> failure;  // ends the commit
  std::optional<Bytes> blocked_pk;      // ends only this attempt
  for (size_t i = 1; i < txns->size() && !failure.has_value(); ++i) {
    const CommitResult& step = prepared[i - 1];
    if (BlockedByIntent(step)) {
      blocked_pk = (*txns)[i].pk;
    } else if (step.status.code() == Code::kConflict) {
      failure = WithoutIntentCheck(step);
      failure->failed_txn = i;
    } else if (!step.status.ok()) {
      failure = CommitResult{.status = AsDefiniteFailure(step.status)};
    }
  }

  if (!failure.has_value() && !blocked_pk.has_value()) {
    std::set<env::NodeId> deciding_nodes;
    const auto renew = [&](env::NodeId replica) {
      deciding_nodes.insert(replica);
      return RenewIntents(txns, op, deciding_nodes, deadline);
    };
    Task<CommitResult> decision = parts_.keys->SubmitAs(op, std::move(decide), kSyncSteps, deadline,
                                                        blockers->skip, renew, follow_up);
    CommitResult result = co_await decision;
    if (result.status.code() == Code::kOutcomeUnknown) {
      co_return result;  // `op` stays open: clients that find the intents need its outcome
    }
    if (result.status.ok()) {
      // The commit has happened, whatever becomes of step 3.
      result.degraded |= std::ranges::any_of(prepared, &CommitResult::degraded);
      const bool has_intents = !std::all_of(txns->begin() + 1, txns->end(),
                                            [](const Txn& txn) { return txn.is_new_pk; });
      if (sync || result.degraded || !has_intents) {
        result = co_await ApplyAll(txns, op, deadline, std::move(result));
      } else {
        tasks_.Start(ApplyInBackground(*txns, op, deadline, result));
        result.states.resize(txns->size());
        result.versions.resize(txns->size());
      }
      co_return result;
    }
    if (BlockedByIntent(result)) {
      blocked_pk = txns->front().pk;
    } else {
      failure = WithoutIntentCheck(std::move(result));
    }
  }

  parts_.ops->Finish(op.sequence);  // it was refused or will never be submitted
  co_await RollBack(txns, &prepared, op, deadline);
  if (!failure.has_value() && blocked_pk.has_value()) {
    if (std::ranges::any_of(prepared, [](const CommitResult& step) { return step.status.ok(); })) {
      blockers->backoff.NoteCollision(Now() - began);
    }
    Status resolved = co_await ResolveIntents(std::move(*blocked_pk), blockers, deadline);
    if (!resolved.ok()) {
      failure = CommitResult{.status = std::move(resolved)};
    }
  }
  co_return failure;
}

Task<std::vector<CommitResult>> TwoPhaseCommitter::PrepareAll(
    const std::vector<Txn>* txns, OpId op, env::Deadline deadline, const Blockers* blockers,
    SingleKeyClient::FollowUp* follow_up) {
  const std::set<Bytes> written = KeysWrittenByIntents(*txns);
  std::vector<Task<CommitResult>> steps;
  for (size_t i = 1; i < txns->size(); ++i) {
    const Txn& txn = (*txns)[i];
    // No other client knows a new key before the decision, so it is written without an intent.
    Txn prepare = txn.is_new_pk ? WriteNew(txn) : Prepare(txn, txns->front().pk, op, {}, written);
    blockers->Pass(&prepare);
    steps.push_back(
        parts_.keys->Submit(std::move(prepare), kSyncSteps, deadline, blockers->skip, follow_up));
  }
  std::vector<CommitResult> results;
  for (Task<CommitResult>& step : steps) {
    results.push_back(co_await step);
  }
  co_return results;
}

Task<Status> TwoPhaseCommitter::RenewIntents(const std::vector<Txn>* txns, OpId op,
                                             std::set<env::NodeId> deciding_nodes,
                                             env::Deadline deadline) {
  const Intent commit{.deciding_pk = txns->front().pk, .op = op};
  const auto renew = [&](Txn step) -> Task<Status> {
    CommitResult result = co_await parts_.keys->Submit(step, kSyncSteps, deadline);
    if (result.status.code() != Code::kConflict) {
      co_return result.status;
    }
    KVFS_CO_ASSIGN_OR_RETURN(const Decision decision, co_await ReadDecision(&commit, deadline));
    if (decision == Decision::kCommitted) {
      co_return Status::Ok();  // another client has applied the intent
    }
    // An abort may have removed it. The decision would override the abort, so it needs the intent.
    step.asserts.clear();
    result = co_await parts_.keys->Submit(std::move(step), kSyncSteps, deadline);
    co_return result.status;
  };
  std::vector<Task<Status>> steps;
  for (size_t i = 1; i < txns->size(); ++i) {
    const Txn& txn = (*txns)[i];
    if (!txn.is_new_pk) {
      steps.push_back(renew(Renew(txn, commit.deciding_pk, op, deciding_nodes)));
    }
  }
  Status failure;
  for (Task<Status>& step : steps) {
    const Status renewed = co_await step;
    if (!renewed.ok()) {
      failure = Status::Unavailable(renewed.message());
    }
  }
  co_return failure;
}

Task<CommitResult> TwoPhaseCommitter::ApplyAll(const std::vector<Txn>* txns, OpId op,
                                               env::Deadline deadline, CommitResult result) {
  std::vector<Task<CommitResult>> steps;
  for (size_t i = 1; i < txns->size(); ++i) {
    const Txn& txn = (*txns)[i];
    if (txn.is_new_pk) {
      steps.push_back(NothingToApply());
      continue;
    }
    const Intent intent{.op = op, .txn = txn};
    steps.push_back(parts_.keys->Submit(Carry(txn.pk, intent), kSyncSteps, deadline));
  }
  bool all_applied = true;
  for (Task<CommitResult>& step : steps) {
    const CommitResult applied = co_await step;
    result.degraded |= applied.degraded;
    // Both are zero if another client applied the intent first.
    result.states.push_back(applied.states.empty() ? replication::PkState() : applied.states[0]);
    result.versions.push_back(applied.versions.empty() ? VersionId{} : applied.versions[0]);
    // A conflict means that the intent is gone. With a branch involved, it may instead be on the
    // other side of a network partition.
    all_applied &=
        applied.status.ok() || (applied.status.code() == Code::kConflict && !result.degraded);
  }
  if (all_applied) {  // otherwise clients that find the remaining intents need the outcome
    parts_.keys->FinishAfterMerge(txns->front().pk, op);
  }
  co_return result;
}

Task<void> TwoPhaseCommitter::ApplyInBackground(std::vector<Txn> txns, OpId op,
                                                env::Deadline deadline, CommitResult result) {
  {
    // A task runs inline up to its first wait, so this precedes the reply to the caller.
    std::lock_guard lock(mutex_);
    for (size_t i = 1; i < txns.size(); ++i) {
      ++applying_[txns[i].pk].count;
    }
  }
  (void)co_await ApplyAll(&txns, op, deadline, std::move(result));
  std::vector<env::Completion<bool>> waiters;
  {
    std::lock_guard lock(mutex_);
    for (size_t i = 1; i < txns.size(); ++i) {
      const auto it = applying_.find(txns[i].pk);
      if (--it->second.count == 0) {
        waiters.insert(waiters.end(), it->second.waiters.begin(), it->second.waiters.end());
        applying_.erase(it);
      }
    }
  }
  for (const env::Completion<bool>& waiter : waiters) {
    waiter.Set(true);
  }
}

Task<void> TwoPhaseCommitter::WaitForApply(Bytes pk) {
  const env::Completion<bool> applied(parts_.scheduler);
  {
    std::lock_guard lock(mutex_);
    const auto it = applying_.find(pk);
    if (it == applying_.end()) {
      co_return;
    }
    it->second.waiters.push_back(applied);
  }
  co_await applied.Get();
}

Task<void> TwoPhaseCommitter::RollBack(const std::vector<Txn>* txns,
                                       const std::vector<CommitResult>* prepared, OpId op,
                                       env::Deadline deadline) {
  std::vector<Task<CommitResult>> steps;
  for (size_t i = 1; i < txns->size(); ++i) {
    const Txn& txn = (*txns)[i];
    const CommitResult& prepare = (*prepared)[i - 1];
    if (!txn.is_new_pk) {
      steps.push_back(parts_.keys->Submit(Withdraw(txn.pk, op), /*sync=*/false, deadline));
    } else if (prepare.status.ok()) {
      steps.push_back(
          parts_.keys->Submit(EraseNew(txn, prepare.versions[0]), /*sync=*/false, deadline));
    }
  }
  for (Task<CommitResult>& step : steps) {
    (void)(co_await step).status.ok();  // the next writer of the key aborts an intent that stays
  }
}

// ---- intents that other commits have left ----------------------------------

Task<Result<bool>> TwoPhaseCommitter::ApplyCommitted(Bytes pk, const pb::Page* intents,
                                                     env::Deadline deadline) {
  KVFS_CO_ASSIGN_OR_RETURN(const std::vector<Intent> decoded, DecodeIntents(*intents));
  bool any_committed = false;
  for (const Intent& intent : decoded) {
    // A commit that is undecided now had not happened at the time of the read.
    KVFS_CO_ASSIGN_OR_RETURN(const Decision decision, co_await ReadDecision(&intent, deadline));
    if (decision == Decision::kCommitted) {
      Status applied = co_await ApplyIntent(pk, &intent, deadline);
      KVFS_CO_RETURN_IF_ERROR(applied);
      any_committed = true;
    }
  }
  co_return any_committed;
}

Task<Status> TwoPhaseCommitter::ResolveIntents(Bytes pk, Blockers* blockers,
                                               env::Deadline deadline) {
  pb::ReadRequest request;
  request.set_pk(pk);
  AddIntentRange(&request);
  while (true) {
    KVFS_CO_ASSIGN_OR_RETURN(const pb::ReadReply reply,
                             co_await parts_.keys->ReadForWrite(request, deadline));
    if (reply.pages().empty() || reply.pages(0).entries().empty()) {
      co_return Status::Ok();
    }
    KVFS_CO_ASSIGN_OR_RETURN(const std::vector<Intent> intents, DecodeIntents(reply.pages(0)));
    const bool may_pass = parts_.keys->AllowsDegradedWrites() && !reply.strong();
    bool any_pending = false;
    bool passes = false;
    for (const Intent& intent : intents) {
      KVFS_CO_ASSIGN_OR_RETURN(Decision decision, co_await ReadDecision(&intent, deadline));
      const int64_t now = Now();
      const int64_t since = blockers->first_seen.emplace(IntentCk(intent.op), now).first->second;
      const bool lacks_majority = decision == Decision::kPendingWithoutMajority;
      if ((decision == Decision::kPending || lacks_majority) &&
          now - since >= options_.abort_after_micros) {
        if (reply.degraded()) {
          // The commit may be decided on the other side of a network partition, so the intent
          // stays and the write goes past it.
          blockers->skip = SkipIntentCheck::kAlways;
          continue;
        }
        if (may_pass && lacks_majority) {
          decision = Decision::kInDoubt;
        } else {
          KVFS_CO_ASSIGN_OR_RETURN(decision, co_await ForceDecision(&intent, may_pass, deadline));
        }
      }
      if (decision == Decision::kAborted) {
        KVFS_CO_ASSIGN_OR_RETURN(decision, co_await ConfirmAbort(&intent, deadline));
      }
      if (decision == Decision::kCommitted) {
        Status applied = co_await ApplyIntent(pk, &intent, deadline);
        KVFS_CO_RETURN_IF_ERROR(applied);
      } else if (decision == Decision::kAborted) {
        Txn remove = Withdraw(pk, intent.op);
        const CommitResult removed =
            co_await parts_.keys->Submit(std::move(remove), /*sync=*/false, deadline);
        if (!removed.status.ok() && removed.status.code() != Code::kConflict) {
          co_return Status::Unavailable(removed.status.message());
        }
      } else if (decision == Decision::kInDoubt && reply.degraded()) {
        blockers->skip = SkipIntentCheck::kAlways;
      } else if (decision == Decision::kInDoubt) {
        // If it has blocked the write again, it is not alone, or the primary is too old to pass it.
        passes = true;
        if (!blockers->in_doubt.insert_or_assign(pk, intent.op).second) {
          co_await Backoff();
        }
      } else {
        any_pending = true;
      }
    }
    if (blockers->skip == SkipIntentCheck::kAlways && !any_pending) {
      co_return Status::Ok();
    }
    if (deadline.IsOver()) {
      co_return ContentionTimeout();
    }
    if (any_pending) {
      co_await Backoff();
    } else if (passes) {
      co_return Status::Ok();
    }
  }
}

Task<Result<TwoPhaseCommitter::Decision>> TwoPhaseCommitter::ReadDecision(const Intent* intent,
                                                                          env::Deadline deadline) {
  pb::ReadRequest request;
  request.set_pk(intent->deciding_pk);
  request.add_cks(replication::OutcomeCk(intent->op));
  // Replicas show a decision before it is on their disks, and step 3 must not outlast it.
  request.set_to_reclaim(true);
  KVFS_CO_ASSIGN_OR_RETURN(const pb::ReadReply reply,
                           co_await parts_.keys->ReadForWrite(std::move(request), deadline));
  if (reply.entries().empty()) {
    co_return reply.degraded() ? Decision::kPendingWithoutMajority : Decision::kPending;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const replication::Outcome outcome,
                           replication::DecodeOutcome(reply.entries(0).value()));
  co_return outcome.conflict ? Decision::kAborted : Decision::kCommitted;
}

Task<Result<TwoPhaseCommitter::Decision>> TwoPhaseCommitter::ForceDecision(const Intent* intent,
                                                                           bool gives_up,
                                                                           env::Deadline deadline) {
  // Sent as a retry, because only then is the refusal recorded for the commit's owner to find.
  Txn abort = Abort(intent->deciding_pk);
  replication::Without without;
  without.gives_up = gives_up;
  const CommitResult result =
      co_await parts_.coordinator->Submit(std::move(abort), intent->op, /*first_attempt=*/false,
                                          kSyncSteps, deadline, /*settled=*/0, without);
  if (result.status.ok()) {
    co_return Decision::kCommitted;
  }
  if (result.status.code() == Code::kConflict) {
    co_return Decision::kAborted;
  }
  if (gives_up && !deadline.IsOver()) {
    co_return Decision::kPending;
  }
  co_return Status::Unavailable(result.status.message());
}

Task<Result<TwoPhaseCommitter::Decision>> TwoPhaseCommitter::ConfirmAbort(const Intent* intent,
                                                                          env::Deadline deadline) {
  const int64_t wait = deadline.Limit(kMergeMicros);
  const auto merged = co_await parts_.coordinator->MergeNow(intent->deciding_pk, wait);
  const bool is_in_doubt = std::ranges::any_of(
      intent->deciding_nodes, [&](env::NodeId node) { return merged.in_doubt.contains(node); });
  KVFS_CO_ASSIGN_OR_RETURN(const Decision decision, co_await ReadDecision(intent, deadline));
  if (decision != Decision::kCommitted && is_in_doubt) {
    co_return Decision::kInDoubt;
  }
  // The commit's client may have acknowledged the abort since, which erases the outcome.
  co_return decision == Decision::kCommitted ? decision : Decision::kAborted;
}

Task<Status> TwoPhaseCommitter::ApplyIntent(Bytes pk, const Intent* intent,
                                            env::Deadline deadline) {
  Txn apply = Carry(pk, *intent);
  const CommitResult result = co_await parts_.keys->Submit(std::move(apply), kSyncSteps, deadline);
  if (result.status.ok()) {
    // Nodes notify every client but the writer, and for this client's user the change is foreign.
    Change change;
    change.pk = std::move(pk);
    for (const Write& write : intent->txn.writes) {
      change.cks.push_back(write.ck);
    }
    parts_.watcher->Tell({std::move(change)});
  }
  if (result.status.code() == Code::kConflict) {
    co_return Status::Ok();  // another client applied it first
  }
  co_return AsDefiniteFailure(result.status);
}

// The length is random, so that two commits that block each other do not retry in step.
Task<void> TwoPhaseCommitter::Backoff(int64_t window_micros) {
  const auto window = static_cast<uint64_t>(std::max(options_.backoff_micros, window_micros));
  const auto jitter = static_cast<int64_t>(parts_.random->Next() % window);
  return env::SleepFor(parts_.scheduler, options_.backoff_micros / 2 + jitter);
}

}  // namespace kvfs::client
