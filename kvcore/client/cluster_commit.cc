// ClusterClient: the order of a commit: chunks, then transactions (TwoPhaseCommitter), then drops;
// and the wait for more replicas than a majority at the wide levels (replication/quorum/level.h).

#include <algorithm>
#include <utility>

#include "kvcore/client/cluster_client.h"
#include "kvcore/model/cluster_items.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/model/transaction.h"

namespace kvfs::client {

namespace pb = replication::pb;

namespace {

CommitResult Failed(Status status) {
  CommitResult result;
  result.status = std::move(status);
  return result;
}

Status CheckTxns(const std::vector<Txn>& txns) {
  for (size_t i = 0; i < txns.size(); ++i) {
    KVFS_RETURN_IF_ERROR(replication::CheckTxn(txns[i]));
    for (size_t j = 0; j < i; ++j) {
      if (txns[i].pk == txns[j].pk) {
        return Status::InvalidArgument("two transactions on one partition key in a commit");
      }
    }
  }
  return Status::Ok();
}

}  // namespace

Task<CommitResult> ClusterClient::Submit(Commit commit) {
  CommitResult result = co_await SubmitToTrunkOrTree(&commit);
  if (options_.refuses_changes && !commit.needs_majority && env::IsUnanswered(result.status)) {
    std::vector<Bytes> pks;
    for (const Txn& txn : commit.txns) {
      pks.push_back(IsInTree(txn.pk) ? Bytes(replication::kClusterPk) : txn.pk);  // it has the same majority
    }
    refusals_.Note(std::move(pks), result.status);
  }
  co_return result;
}

Task<CommitResult> ClusterClient::SubmitToTrunkOrTree(const Commit* commit) {
  const Bytes pk = commit->txns.empty() ? Bytes() : commit->txns[0].pk;
  if (!IsInTree(pk)) {
    CommitResult result = co_await SubmitToTrunk(*commit);
    if (result.status.code() != Code::kInvalidArgument || !IsInTree(pk)) {
      co_return result;
    }
  }
  for (const Txn& txn : commit->txns) {
    watcher_.Used(txn.pk);
  }
  co_return co_await tree_.Submit(commit);
}

Task<CommitResult> ClusterClient::SubmitToTrunk(Commit commit) {
  return IsWide(options_.write_level) ? SubmitWidely(std::move(commit), Deadline())
                                      : SubmitToMajority(std::move(commit), Deadline());
}

Task<CommitResult> ClusterClient::SubmitWidely(Commit commit, env::Deadline deadline) {
  const bool sync = commit.sync;
  std::vector<Bytes> pks;
  for (const Txn& txn : commit.txns) {
    pks.push_back(txn.pk);
    const Status reached = co_await wide_.Reach(txn.pk, deadline.end());
    if (!reached.ok()) {
      CommitResult result;
      result.status = reached.Annotate("nothing was changed");
      co_return result;
    }
  }
  CommitResult result = co_await SubmitToMajority(std::move(commit), deadline);
  for (size_t i = 0; i < pks.size() && result.status.ok(); ++i) {
    const replication::PkState state =
        i < result.states.size() ? result.states[i] : replication::PkState();
    const Status held = co_await HoldWidely(pks[i], state, sync, deadline);
    if (!held.ok()) {
      // Whoever is told this must not think that it has not happened.
      result.status =
          Status(Code::kOutcomeUnknown,
                 "the change is committed on a majority of the replicas, but " + held.message());
    }
  }
  co_return result;
}

Task<Status> ClusterClient::HoldWidely(Bytes pk, replication::PkState state, bool sync,
                                       env::Deadline deadline) {
  if (state == replication::PkState()) {  // carried out later, or by somebody else
    co_await committer_.WaitForApply(pk);
    pb::ReadRequest request;
    request.set_pk(pk);
    const auto now = co_await keys_.ReadForWrite(std::move(request), deadline);
    if (!now.ok()) {
      co_return now.status();
    }
    state = replication::FromProto(now->state());
  }
  const Status held = co_await wide_.Hold(std::move(pk), state, sync, deadline.end());
  co_return held;
}

Task<CommitResult> ClusterClient::SubmitToMajority(Commit commit, env::Deadline deadline) {
  if (Status checked = CheckTxns(commit.txns); !checked.ok()) {
    co_return Failed(std::move(checked));
  }
  for (Txn& txn : commit.txns) {
    txn.may_use_reserve = commit.may_use_reserve;
    txn.needs_majority = commit.needs_majority;
  }
  // Else the drops may outlast a loss of power that the transactions do not
  // (doc/design/content.md).
  commit.sync |= !commit.drops.empty();
  // As of now: who commits after this has happened finds a later state, and what he puts again is
  // not taken away by the drops of this commit, however late they come.
  replication::PkState put_stamp;
  replication::PkState drop_stamp;
  drop_stamp.epoch.number = UINT64_MAX;  // where no transaction says what came first
  if (!commit.txns.empty() && !(commit.chunks.empty() && commit.drops.empty())) {
    // What this client has seen last is enough: whatever this commit goes by it has read by then.
    auto state = recent_.StateOf(commit.txns[0].pk);
    if (!state.has_value() || options_.is_beside_journal) {
      pb::ReadRequest request;
      request.set_pk(commit.txns[0].pk);
      const auto now = co_await keys_.ReadForWrite(std::move(request), deadline);
      if (!now.ok()) {
        co_return Failed(now.status());
      }
      state = replication::FromProto(now->state());
    }
    // A lagging replica's state is too old if the commit replaces versions of a later one.
    put_stamp = drop_stamp = std::max(*state, keys_.LatestSeen(commit.txns[0].pk));
  }
  bool chunks_degraded = false;
  if (!commit.chunks.empty()) {
    const auto put = co_await chunks_.Put(commit.chunks, put_stamp, deadline.end(),
                                          keys_.AllowsDegradedChunks());
    if (!put.ok()) {
      co_return Failed(put.status());
    }
    chunks_degraded = put->degraded;
    deadline = Deadline();  // a slow link may have used up the first
  }
  CommitResult result;
  std::vector<Bytes> pks;
  for (const Txn& txn : commit.txns) {
    pks.push_back(txn.pk);
  }
  if (!commit.txns.empty()) {
    // A commit with drops is synced, so the result has the states of all keys, which drops need.
    result = co_await committer_.Submit(std::move(commit.txns), commit.sync, deadline);
  }
  result.degraded |= chunks_degraded;
  // Without a majority nothing goes: what the other side has may refer to it.
  if (result.status.ok() && !result.degraded && !commit.drops.empty()) {
    DropJob job;
    job.pks = std::move(pks);
    job.states = result.states;
    job.drops = std::move(commit.drops);
    job.stamp = drop_stamp;
    job.is_awaited = commit.awaits_drops;
    co_await drops_.Do(std::move(job));
  }
  co_return result;
}

}  // namespace kvfs::client
