#include "kvcore/node/request_router.h"

#include <map>

#include "kvcore/client/placement/told_layouts.h"
#include "kvcore/env/request_scope.h"
#include "kvcore/model/messages.h"
#include "kvcore/proto/storage.pb.h"
#include "kvcore/replication/quorum/site_relay.h"

namespace kvfs::node {
namespace {

Task<Result<Bytes>> Ready(Result<Bytes> reply) { co_return reply; }

// Whether the request comes from a person or can leave background work.
bool IsEvent(replication::Method method) {
  using enum replication::Method;
  return method == kAdmin || method == kRedeem || method == kSubmit || method == kPutChunk ||
         method == kBranchPush || method == kBranchInstall || method == kTreeCommit;
}

}  // namespace

RequestRouter::RequestRouter(Options options, const env::Env& env)
    : options_(std::move(options)),
      clock_(env.clock),
      gate_(options_.clients, env.clock, env.scheduler),
      traces_(env.clock) {}

Task<Result<Bytes>> RequestRouter::Serve(env::NodeId from, Method method, Bytes body) {
  if (from != options_.self && IsEvent(method)) {
    env::Wake(options_.jobs);
  }
  if (IsClient(from)) {
    return Admit(from, method, std::move(body));
  }
  if (from != options_.self && services_.bandwidth->Limits(method)) {
    return services_.bandwidth->Serve(
        from, method, [this, from, method, body] { return Meter(from, method, body, 0); });
  }
  return Meter(from, method, std::move(body), 0);
}

void RequestRouter::Notify(env::NodeId from, Method method, Bytes body) {
  if (method == Method::kLayout &&
      (services_.access == nullptr || services_.access->Check(from, method).ok())) {
    services_.layouts->Take(from, std::move(body));
  }
}

Task<Result<Bytes>> RequestRouter::Admit(env::NodeId from, Method method, Bytes body) {
  const uint64_t size = body.size();
  const int64_t arrived = clock_->MonotonicMicros();
  Status entered = co_await gate_.Enter(from, size);
  KVFS_CO_RETURN_IF_ERROR(entered);
  const int64_t waited = clock_->MonotonicMicros() - arrived;
  Result<Bytes> answer = co_await Meter(from, method, std::move(body), waited);
  gate_.Leave(from, size, answer.ok() ? answer->size() : 0);
  co_return answer;
}

Task<Result<Bytes>> RequestRouter::Meter(env::NodeId from, Method method, Bytes body,
                                         int64_t waited_micros) {
  ServedRequest served;
  served.method = method;
  served.from = from;
  served.request = env::RequestScope::Current();
  served.pk = PkOf(method, body);
  served.waited_micros = waited_micros;
  const bool traced = served.pk.has_value() && traces_.Wants(*served.pk);
  const int64_t began_nanos = traced ? clock_->WallNanos() : 0;
  const int64_t began = clock_->MonotonicMicros();
  Result<Bytes> answer = co_await Dispatch(from, method, std::move(body));
  served.took_micros = clock_->MonotonicMicros() - began;
  served.status = answer.status();
  meters_.Note(method, served.took_micros, !answer.ok());
  if (traced) {
    traces_.Note(*served.pk,
                 {method, from, served.request, began_nanos, served.took_micros, !answer.ok()});
  }
  if (options_.on_request) {
    options_.on_request(served);
  }
  co_return answer;
}

Task<Result<Bytes>> RequestRouter::Dispatch(env::NodeId from, Method method, Bytes body) {
  replication::Realm realm;
  if (services_.access != nullptr) {
    // History is changed through a read, but that takes the rights of a commit.
    const bool changes_history =
        method == Method::kTreeRead && services_.tree->ChangesHistory(body);
    const auto allowed =
        services_.access->Check(from, changes_history ? Method::kTreeCommit : method, body);
    if (!allowed.ok()) {
      return Ready(allowed.status());
    }
    realm = *allowed;
    realm.pk_tag = options_.pk_tag;
    if (method == Method::kAccess) {
      return services_.access->Handle(from, std::move(body));
    }
  }
  // With a derived tree only the journal frees chunks. A drop from before the conversion knows
  // nothing of the branches that have become facts since.
  if (method == Method::kDropChunk && services_.peers->derives_tree()) {
    return Ready(Bytes());
  }
  if (method == Method::kDropChunk && !realm.is_everything()) {
    return DropChunk(std::move(body), realm);
  }
  if (replication::StorageService::Serves(method)) {
    return services_.storage->Handle(method, std::move(body), realm, from);
  }
  if (antientropy::Service::Serves(method)) {
    return Ready(services_.anti_entropy->Handle(method, body));
  }
  if (journal::Replicator::Serves(method)) {
    return services_.journal->Handle(from, method, std::move(body));
  }
  if (journal::TreeServer::Serves(method)) {
    const int64_t joined = services_.access != nullptr ? services_.access->JoinedAt(from) : 0;
    return services_.tree->Handle(method, std::move(body), realm, joined);
  }
  if (method == Method::kSubmit || (method == Method::kRead && services_.peers->derives_tree())) {
    return UseTrunk(from, method, std::move(body), realm);
  }
  if (method == Method::kRelay) {
    return Relay(from, std::move(body));
  }
  if (method == Method::kWatch) {
    return services_.watch->Handle(from, std::move(body), realm);
  }
  if (method == Method::kMembers) {
    return Ready(Members(realm));
  }
  if (method == Method::kTransfers) {
    return Ready(services_.transfers(from).SerializeAsString());
  }
  if (method == Method::kRedeem && redeem_) {
    return redeem_(std::move(body));
  }
  if (method == Method::kAdmin) {
    return Administer(std::move(body));
  }
  return services_.replication->Handle(from, method, std::move(body), realm);
}

Task<Result<Bytes>> RequestRouter::UseTrunk(env::NodeId from, Method method, Bytes body,
                                            replication::Realm realm) {
  const int counted = replication::IsTrunkPk(PkOf(method, body).value_or(Bytes())) ? 0 : 1;
  tree_transactions_ += counted;  // before the check, so that the conversion cannot miss it
  Result<Bytes> answer = Status::InvalidArgument("the cluster's files are in a derived tree now");
  replication::pb::ReadRequest read;
  if (counted == 0 || !services_.peers->derives_tree() ||
      (method == Method::kRead && read.ParseFromString(body) && read.cks().empty() &&
       read.ranges().empty())) {
    answer = co_await services_.replication->Handle(from, method, std::move(body), realm);
  }
  tree_transactions_ -= counted;
  co_return answer;
}

Task<Result<Bytes>> RequestRouter::DropChunk(Bytes body, replication::Realm realm) {
  Bytes copy = body;
  Status allowed = co_await services_.drop_guard->Check(std::move(copy), realm);
  KVFS_CO_RETURN_IF_ERROR(allowed);
  co_return co_await services_.storage->Handle(Method::kDropChunk, std::move(body), realm);
}

Task<Result<Bytes>> RequestRouter::Relay(env::NodeId from, Bytes body) {
  KVFS_CO_ASSIGN_OR_RETURN(auto request, replication::Parse<replication::pb::RelayRequest>(body));
  if (services_.access != nullptr) {  // The other nodes see this node as the sender.
    const auto allowed = services_.access->Check(from, static_cast<Method>(request.method()));
    KVFS_CO_RETURN_IF_ERROR(allowed.status());
  }
  const std::function<Task<Result<Bytes>>(Method, Bytes)> answer = [this](Method method,
                                                                          Bytes inner) {
    return Meter(options_.self, method, std::move(inner), 0);
  };
  co_return co_await replication::AnswerForSite(std::move(request), options_.self, answer,
                                                services_.peers);
}

Bytes RequestRouter::Members(const replication::Realm& realm) const {
  replication::pb::MembersReply reply;
  reply.set_realm(realm.number);
  reply.set_realm_numbers(realm.first_of_home);
  reply.set_is_intact(services_.is_intact());
  client::TellLayouts(*services_.placement->view(), &reply);
  std::map<env::NodeId, AccessKey> keys;
  if (services_.access != nullptr) {
    for (const Grant& grant : services_.access->Allowed()) {
      keys[grant.node] = grant.key;
    }
    keys.erase(0);
  }
  if (const auto view = services_.members(); view != nullptr) {
    for (const auto& [node, status] : view->peers()) {
      // A client takes any node that it knows for a proxy, and trusts what that forwards.
      if (node != options_.self && services_.access != nullptr &&
          services_.access->IsReadOnly(node)) {
        continue;
      }
      auto* const member = reply.add_members();
      member->set_node(node);
      member->set_address(status.peer.address);
      const auto key = keys.find(node);
      if (key != keys.end()) {
        member->set_public_key(key->second.data(), key->second.size());
      }
    }
  }
  return reply.SerializeAsString();
}

Task<Result<Bytes>> RequestRouter::Administer(Bytes request) {
  if (!admin_) {
    co_return Status::InvalidArgument("this node does not accept admin requests over the network");
  }
  Bytes answer = co_await admin_(std::move(request));
  co_return answer;
}

}  // namespace kvfs::node
