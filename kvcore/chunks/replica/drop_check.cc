#include "kvcore/chunks/replica/drop_check.h"

namespace kvfs::replication {

DropConsent ConsentOf(const Result<pb::ReadReply>& reply, const PkState& state) {
  if (!reply.ok() || !reply->ok() || reply->former_homes()) {
    return DropConsent::kUnknown;
  }
  const bool is_given =
      FromProto(reply->state()) >= state && !reply->branch() && !reply->merged_work();
  return is_given ? DropConsent::kGiven : DropConsent::kNotYet;
}

Task<DropConsent> AskToDrop(Peers* peers, env::NodeId replica, Bytes pk, PkState state,
                            int64_t timeout_micros) {
  pb::ReadRequest read;
  read.set_pk(std::move(pk));
  read.set_state_only(true);
  read.set_to_reclaim(true);
  Bytes body = read.SerializeAsString();
  const auto answer = co_await peers->Call(replica, Method::kRead, std::move(body), timeout_micros);
  co_return ConsentOf(answer.ok() ? Parse<pb::ReadReply>(*answer) : answer.status(), state);
}

}  // namespace kvfs::replication
