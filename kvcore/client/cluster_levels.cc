// ClusterClient: what it does at levels other than a majority (replication/level.h).

#include <optional>
#include <utility>

#include "kvcore/client/cluster_client.h"
#include "kvcore/model/messages.h"

namespace kvfs::client {

namespace pb = replication::pb;

// ---- reads -----------------------------------------------------------------

Task<Result<pb::ReadReply>> ClusterClient::QueryAtLevel(pb::ReadRequest request, int64_t deadline) {
  const Level level = options_.read_level.value_or(Level::kQuorum);
  const Bytes pk = request.pk();
  std::optional<pb::ReadRequest> again;  // of a majority
  if (IsWeak(level)) {
    again = request;
  }
  auto reply = co_await Query(std::move(request), deadline, level, SessionGuard::Access::kRead);
  if (again.has_value() && reply.ok() && !reply->degraded()) {
    const replication::PkState state = replication::FromProto(reply->state());
    if (reply->strong() || reply->branch() || seen_.IsBehind(pk, state) ||
        guard_.LacksWrites(pk, state)) {
      reply =
          co_await Query(std::move(*again), deadline, Level::kQuorum, SessionGuard::Access::kRead);
    }
  }
  if (reply.ok() && !reply->degraded()) {
    seen_.Saw(pk, replication::FromProto(reply->state()));
  }
  co_return reply;
}

// ---- writes ----------------------------------------------------------------

Task<CommitResult> ClusterClient::Submit(Commit commit) {
  return IsWide(options_.write_level) ? SubmitWidely(std::move(commit), Deadline())
                                      : SubmitToMajority(std::move(commit), Deadline());
}

Task<CommitResult> ClusterClient::SubmitWidely(Commit commit, int64_t deadline) {
  const bool sync = commit.sync;
  std::vector<Bytes> pks;
  for (const Txn& txn : commit.txns) {
    pks.push_back(txn.pk);
    const Status reached = co_await wide_.Reach(txn.pk, deadline);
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
      result.status = Status(Code::kOutcomeUnknown,
                             "it has happened, and a majority holds it; but " + held.message());
    }
  }
  co_return result;
}

Task<Status> ClusterClient::HoldWidely(Bytes pk, replication::PkState state, bool sync,
                                       int64_t deadline) {
  if (state == replication::PkState()) {  // carried out later, or by somebody else
    co_await Carried(pk);
    pb::ReadRequest request;
    request.set_pk(pk);
    const auto now = co_await Query(std::move(request), deadline);
    if (!now.ok()) {
      co_return now.status();
    }
    state = replication::FromProto(now->state());
  }
  const Status held = co_await wide_.Hold(std::move(pk), state, sync, deadline);
  co_return held;
}

}  // namespace kvfs::client
