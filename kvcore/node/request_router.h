// RequestRouter: takes each request that reaches a cluster node through admission control, metering
// and the access check, and passes it to the service that handles its method.
//
// Owned by the node; borrows the services. Thread-safe once Connect() has returned.
#pragma once

#include <functional>
#include <memory>
#include <utility>

#include "kvcore/chunks/repair/service.h"
#include "kvcore/chunks/replica/storage_service.h"
#include "kvcore/client/placement/ring_placement.h"
#include "kvcore/env/env.h"
#include "kvcore/env/job_board.h"
#include "kvcore/journal/tree_server.h"
#include "kvcore/membership/view.h"
#include "kvcore/node/access/access_keeper.h"
#include "kvcore/node/access/drop_guard.h"
#include "kvcore/node/rpc/bandwidth_limit.h"
#include "kvcore/node/rpc/client_gate.h"
#include "kvcore/node/rpc/request_meters.h"
#include "kvcore/node/rpc/trace_book.h"
#include "kvcore/node/topology/layout_keeper.h"
#include "kvcore/node/watch/watch_service.h"
#include "kvcore/replication/service/service.h"

namespace kvfs::node {

class RequestRouter {
 public:
  using Method = replication::Method;
  using AdminHandler = std::function<Task<Bytes>(Bytes request)>;

  struct Options {
    env::NodeId self = 0;
    char pk_tag = 0;  // For the Realm of a restricted client.
    ClientLimits clients;
    std::function<void(const ServedRequest&)> on_request;  // May be empty. Must not block.
    env::JobBoard* jobs = nullptr;                         // May be null.
  };
  struct Services {
    replication::Service* replication = nullptr;
    replication::StorageService* storage = nullptr;
    antientropy::Service* anti_entropy = nullptr;
    journal::Replicator* journal = nullptr;
    journal::TreeServer* tree = nullptr;
    WatchService* watch = nullptr;
    LayoutKeeper* layouts = nullptr;
    AccessKeeper* access = nullptr;  // Null if the cluster has no keys: everything is allowed.
    DropGuard* drop_guard = nullptr;
    BandwidthLimit* bandwidth = nullptr;
    replication::Peers* peers = nullptr;  // For relayed requests.
    const client::RingPlacement* placement = nullptr;
    std::function<std::shared_ptr<const membership::View>()> members;  // Null without gossip.
    std::function<replication::pb::TransfersReply(env::NodeId from)> transfers;
    std::function<bool()> is_intact;  // See MembersReply.
  };

  RequestRouter(Options options, const env::Env& env);
  RequestRouter(const RequestRouter&) = delete;
  RequestRouter& operator=(const RequestRouter&) = delete;

  // Must be called once, before the first request.
  void Connect(Services services) { services_ = std::move(services); }
  // Sets the handler of kvfs-admin's requests, before the first one. Without it they are refused.
  void SetAdmin(AdminHandler admin) { admin_ = std::move(admin); }
  using RedeemHandler = std::function<Task<Result<Bytes>>(Bytes)>;
  void SetRedeem(RedeemHandler redeem) { redeem_ = std::move(redeem); }
  // Fails the client requests that wait for admission, and all later ones.
  void Close() { gate_.Close(); }

  // The two handlers of Rpc::Start(): for requests, and for one-way messages.
  Task<Result<Bytes>> Serve(env::NodeId from, Method method, Bytes body);
  void Notify(env::NodeId from, Method method, Bytes body);

  // Counts the running transactions on keys that a derived tree takes over.
  int tree_transactions() const { return tree_transactions_; }
  const RequestMeters& meters() const { return meters_; }
  const ClientGate& gate() const { return gate_; }
  ClientGate* mutable_gate() { return &gate_; }
  TraceBook* traces() { return &traces_; }

 private:
  // The stages of a request, in order. Only client requests go through the first.
  Task<Result<Bytes>> Admit(env::NodeId from, Method method, Bytes body);
  Task<Result<Bytes>> Meter(env::NodeId from, Method method, Bytes body, int64_t waited_micros);
  Task<Result<Bytes>> Dispatch(env::NodeId from, Method method, Bytes body);

  // Reads or writes the trunk, unless the key has moved into a derived tree.
  Task<Result<Bytes>> UseTrunk(env::NodeId from, Method method, Bytes body,
                               replication::Realm realm);
  // Drops chunk references for a client that is restricted to the subtree `realm`.
  Task<Result<Bytes>> DropChunk(Bytes body, replication::Realm realm);
  // Runs a request on this node and on others of its datacentre, on behalf of `from`.
  Task<Result<Bytes>> Relay(env::NodeId from, Bytes body);
  // Returns the layouts, the members' addresses and keys, and the caller's own `realm`.
  Bytes Members(const replication::Realm& realm) const;
  Task<Result<Bytes>> Administer(Bytes request);

  const Options options_;
  env::Clock* const clock_;
  Services services_;
  AdminHandler admin_;
  RedeemHandler redeem_;
  std::atomic<int> tree_transactions_{0};
  RequestMeters meters_;
  ClientGate gate_;
  TraceBook traces_;
};

}  // namespace kvfs::node
