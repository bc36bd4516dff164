#include "kvcore/replication/chunks/drop_check.h"

#include "kvcore/model/messages.h"

namespace kvfs::replication {
namespace {

template <typename Reply, typename Request>
Task<Result<Reply>> CallReplica(Peers* peers, env::NodeId replica, Method method, Request request,
                                int64_t timeout_micros) {
  Bytes body = request.SerializeAsString();
  const auto answer = co_await peers->Call(replica, method, std::move(body), timeout_micros);
  KVFS_CO_RETURN_IF_ERROR(answer.status());
  co_return Parse<Reply>(*answer);
}

pb::ReadRequest ReclaimRequest(const Bytes& pk) {
  pb::ReadRequest read;
  read.set_pk(pk);
  read.set_state_only(true);
  read.set_to_reclaim(true);
  return read;
}

DropConsent ConsentOf(const Result<pb::ReadReply>& reply, const PkState& state, bool has_unmerged) {
  if (!reply.ok() || !reply->ok() || reply->former_homes()) {
    return DropConsent::kUnknown;
  }
  const bool is_given =
      FromProto(reply->state()) >= state && !has_unmerged && !reply->merged_work();
  return is_given ? DropConsent::kGiven : DropConsent::kNotYet;
}

}  // namespace

Task<DropConsent> AskToDrop(Peers* peers, env::NodeId replica, Bytes pk, PkState state,
                            int64_t timeout_micros) {
  const pb::ReadRequest read = ReclaimRequest(pk);
  auto reply =
      co_await CallReplica<pb::ReadReply>(peers, replica, Method::kRead, read, timeout_micros);
  bool has_unmerged = reply.ok() && reply->branch();
  if (reply.ok() && reply->journal() && FromProto(reply->state()) >= state) {
    // A busy directory always has unmerged records. Only those up to now matter, because later ones
    // build on `state`.
    pb::MergeNowRequest merge;
    merge.set_pk(pk);
    const auto merged = co_await CallReplica<pb::MergeReply>(peers, replica, Method::kMergeNow,
                                                             merge, timeout_micros);
    has_unmerged = !merged.ok() || !merged->merged();
    reply =
        co_await CallReplica<pb::ReadReply>(peers, replica, Method::kRead, read, timeout_micros);
  }
  co_return ConsentOf(reply, state, has_unmerged);
}

Task<DropConsent> AskToDropMerged(Peers* peers, env::NodeId replica, Bytes pk,
                                  int64_t timeout_micros) {
  pb::ReadRequest read = ReclaimRequest(pk);
  read.set_without_journal(true);
  const auto reply =
      co_await CallReplica<pb::ReadReply>(peers, replica, Method::kRead, read, timeout_micros);
  co_return ConsentOf(reply, PkState(), reply.ok() && reply->branch());
}

}  // namespace kvfs::replication
