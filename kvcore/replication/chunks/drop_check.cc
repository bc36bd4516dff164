#include "kvcore/replication/chunks/drop_check.h"

#include "kvcore/model/messages.h"

namespace kvfs::replication {

Task<DropConsent> AskToDrop(Peers* peers, env::NodeId replica, Bytes pk, PkState state,
                            int64_t timeout_micros) {
  pb::ReadRequest read;
  read.set_pk(std::move(pk));
  read.set_state_only(true);
  read.set_to_reclaim(true);
  Bytes body = read.SerializeAsString();
  const auto answer = co_await peers->Call(replica, Method::kRead, std::move(body), timeout_micros);
  const Result<pb::ReadReply> reply = answer.ok() ? Parse<pb::ReadReply>(*answer) : answer.status();
  if (!reply.ok() || !reply->ok() || reply->former_homes()) {
    co_return DropConsent::kUnknown;
  }
  const bool is_given =
      FromProto(reply->state()) >= state && !reply->branch() && !reply->merged_work();
  co_return is_given ? DropConsent::kGiven : DropConsent::kNotYet;
}

}  // namespace kvfs::replication
