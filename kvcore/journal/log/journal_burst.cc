// Journal: the commits that wait in the burst, and their seal.
#include <algorithm>
#include <cassert>

#include "kvcore/journal/log/journal.h"
#include "kvcore/journal/log/preconditions.h"
#include "kvcore/journal/log/record_plan.h"
#include "kvcore/model/messages.h"
#include "kvcore/model/pk_items.h"

namespace kvfs::journal {

Result<bool> Journal::JoinsBurst(const replication::Commit& commit, bool is_held) {
  if (!is_tree_current()) {
    return false;
  }
  // History sees only seals, so a burst must not span a pause.
  const int64_t made_micros = parts_.clock->MonotonicMicros() - commit.age_micros;
  if (burst_.empty()) {
    burst_began_micros_ = made_micros;
  } else if (made_micros - burst_began_micros_ >= kMaxBurstMicros) {
    return false;
  }
  // Nor must it span the state to which the undo of a step returns.
  if (!burst_.empty() && parts_.history->is_on() &&
      steps_.NeedsSealBefore(commit.step, parts_.rules->InodesChangedBy(commit.txns))) {
    return false;
  }
  return is_held ? burst_.AdmitHeld(commit.txns) : burst_.Admit(commit.txns);
}

Task<Result<bool>> Journal::ChoosePath(const replication::Commit* commit, bool may_wait,
                                       bool is_small) {
  const bool is_held = may_wait && IsWithinHold(commit->txns);
  if (!is_held) {
    EndHoldsChangedBy(commit->txns);
  }
  may_wait = may_wait && (is_held || is_small);
  // A file is released after the burst, which must therefore have no later commit.
  if (may_wait && !burst_.empty() && !FirstToRelease().has_value()) {
    KVFS_CO_ASSIGN_OR_RETURN(const bool joins, JoinsBurst(*commit, is_held));
    if (joins) {
      co_return true;
    }
  }
  const Status completed = co_await CompleteTree();
  KVFS_CO_RETURN_IF_ERROR(completed);
  co_return may_wait ? JoinsBurst(*commit, is_held) : false;
}

Status Journal::AddToBurst(const replication::Commit& commit,
                           std::vector<replication::ChunkChange>* chunks,
                           replication::CommitResult* result) {
  KVFS_RETURN_IF_ERROR(CheckPreconditions(burst_, commit.txns, result));
  pb::Record unsealed = NewRecord();
  uint64_t chunk_bytes = 0;
  KVFS_RETURN_IF_ERROR(AddReferences(commit, &unsealed, &chunk_bytes));
  unsealed.set_bytes(chunk_bytes);
  Writes writes;
  KVFS_RETURN_IF_ERROR(PlanPuts(unsealed, chunks, &writes));
  writes.push_back(burst_.PlanCommit(commit.txns, &unsealed));
  const replication::ApplyOptions options{.will_sync = commit.sync,
                                          .may_use_reserve = commit.may_use_reserve};
  KVFS_RETURN_IF_ERROR(store_->Apply(std::move(writes), options).status());
  if (parts_.history->is_on()) {
    steps_.Add(commit.step, parts_.rules->InodesChangedBy(commit.txns));
  }
  const std::unique_lock lock(tree_mutex_);
  result->versions.assign(commit.txns.size(), burst_.Add(std::move(unsealed)));
  has_unsealed_ = true;
  return Status::Ok();
}

Task<Status> Journal::SealJobs() {
  if (const auto lock = LockTree(); !burst_.has_jobs()) {
    co_return Status::Ok();
  }
  co_return co_await Seal();
}

Task<Status> Journal::Seal() {
  if (!has_unsealed_) {
    co_return Status::Ok();
  }
  const auto guard = co_await write_lock_.Lock();
  co_return co_await SealUnheld();
}

Task<Status> Journal::CompleteTree() { return is_unfinished() ? FinishLocked() : SealUnheld(); }

Task<Status> Journal::SealLocked() {
  EndHolds();
  return SealUnheld();
}

Task<Status> Journal::SealUnheld() {
  if (!has_unsealed_) {
    co_return Status::Ok();
  }
  assert(is_tree_current() && !is_unfinished() && "whatever changes the tree seals first");
  if (!burst_.empty()) {
    const Status sealed = co_await SealBurst();
    KVFS_CO_RETURN_IF_ERROR(sealed);
  }
  while (const std::optional<uint64_t> ino = FirstToRelease()) {
    const Status released = co_await ReleaseNext(*ino);
    KVFS_CO_RETURN_IF_ERROR(released);
  }
  // Last, so that status counts the commits in one way or the other.
  has_unsealed_ = !burst_.held().files().empty();
  co_return Status::Ok();
}

// It is stored even if it changes nothing, or the next burst would repeat the versions of this one.
Task<Status> Journal::SealBurst() {
  pb::Record record = NewRecord();
  KVFS_CO_ASSIGN_OR_RETURN(Burst::Seal seal, burst_.PlanSeal(&record, HoldsToKeep()));
  steps_.DescribeSeal(&record);
  const LateSeal late{.planned = burst_.dot(), .record = DotOf(record)};
  const bool is_late = late.planned != late.record;
  if (is_late) {
    seal.plan.writes.push_back(replication::WriteOf(LateSealKey(late), record.facts()));
  }
  const std::function<void()> clear = [&] { burst_.Clear(seal.held); };
  const Status stored = co_await StoreSeal(&record, &seal.plan, /*puts_again=*/is_late, &clear);
  KVFS_CO_RETURN_IF_ERROR(stored);
  steps_.Clear([this](uint64_t ino) { return burst_.held().files().Contains(ino); });
  if (is_late) {
    const std::lock_guard lock(mutex_);
    late_seals_.push_back(late);
  }
  held_bytes_ += BytesOfNewChunks(seal.held_puts);
  parts_.on_items(seal.plan, 0, &seal.commit);
  if (seal.queues_drops) {
    NoteDrops();
  }
  co_return Status::Ok();
}

// It is only for statistics, and the sender reports a damaged chunk.
uint64_t Journal::BytesOfChunk(const pb::Reference& put) const {
  const auto size = store_->SizeOf(replication::ChunkDataKey(IdOf(put)));
  return size.ok() ? size->raw_bytes : 0;
}

Task<Status> Journal::StoreSeal(pb::Record* record, TreePlan* plan, bool puts_again,
                                const std::function<void()>* finish) {
  std::vector<replication::ChunkPut> again;
  // A thin member evicts a chunk once its record is confirmed, so that must be the real one.
  for (int i = 0; puts_again && i < record->puts_size(); ++i) {
    const pb::Reference& put = record->puts(i);
    again.push_back({.id = IdOf(put), .ref = RefOf(put), .data = std::nullopt});
  }
  if (!record->puts().empty()) {
    StampPuts(record);
  }
  KVFS_CO_RETURN_IF_ERROR(Measure(BytesOfNewChunks(record->puts()), record));
  std::vector<replication::ChunkChange> chunks = replication::GroupByChunk(again, {});
  const Guards chunk_guards = co_await parts_.chunks->Lock(&chunks);
  KVFS_CO_RETURN_IF_ERROR(SkipAbsent(store_, &chunks));
  // The commits are acknowledged, so the record may use the reserve of a full disk.
  const int64_t age_micros = parts_.clock->MonotonicMicros() - burst_began_micros_;
  co_return Store(*record, &chunks, plan, {.may_use_reserve = true}, {.age_micros = age_micros},
                  finish);
}

// ---- Late seals ----

bool Journal::has_repeat() const {
  const std::lock_guard lock(mutex_);
  return std::ranges::any_of(
      late_seals_, [this](const LateSeal& seal) { return Has(extent_.applied, seal.planned); });
}

// Once its record is settled, this node has all that any member had, so no other seal exists.
std::optional<LateSeal> Journal::FirstDecidedSeal() const {
  const std::lock_guard lock(mutex_);
  const auto found = std::ranges::find_if(late_seals_, [this](const LateSeal& seal) {
    return Has(extent_.applied, seal.planned) || Has(extent_.floor, seal.record);
  });
  return found != late_seals_.end() ? std::optional(*found) : std::nullopt;
}

Task<Result<bool>> Journal::DecideLateSeals(bool only_discards) {
  bool has_decided = false;
  while (const std::optional<LateSeal> seal = FirstDecidedSeal()) {
    const auto guard = co_await write_lock_.Lock();
    if (!is_tree_current()) {
      break;
    }
    const bool retracts = Has(extent_.applied, seal->planned) && !only_discards;
    if (retracts) {
      EndHolds();
    }
    const Status completed = co_await CompleteTree();
    KVFS_CO_RETURN_IF_ERROR(completed);
    KVFS_CO_RETURN_IF_ERROR(EndLateSeal(*seal, retracts));
    has_decided = true;
  }
  co_return has_decided;
}

Status Journal::EndLateSeal(const LateSeal& seal, bool retracts) {
  pb::Record record = NewRecord();
  TreePlan plan;
  if (retracts) {
    KVFS_ASSIGN_OR_RETURN(const Bytes facts, store_->Get(LateSealKey(seal)));
    KVFS_ASSIGN_OR_RETURN(plan, tree_.PlanRetraction(seal.record, facts, &record));
  }
  KVFS_RETURN_IF_ERROR(StoreFollowUp(std::move(record), std::move(plan), LateSealKey(seal)));
  const std::lock_guard lock(mutex_);
  std::erase(late_seals_, seal);
  return Status::Ok();
}

}  // namespace kvfs::journal
