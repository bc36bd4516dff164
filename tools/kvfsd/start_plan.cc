#include "tools/kvfsd/start_plan.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "fs/model/keys.h"
#include "kvcore/client/placement/layout_placement.h"
#include "kvcore/env/posix/blocking_wait.h"
#include "kvcore/node/store/engine_local_store.h"
#include "tools/cluster/cluster_store.h"
#include "tools/cluster/start_errors.h"
#include "tools/cluster/told.h"
#include "tools/kvfsd/conversion_check.h"
#include "tools/kvfsd/unused_store.h"

namespace kvfs::tools {
namespace {

constexpr uint32_t kPartitionBits = 8;
constexpr int64_t kProbeMillis = 2'000;  // for a node that may well be away

membership::Peer PeerOf(const NodeAddress& node) {
  membership::Peer peer;
  peer.node = node.node;
  peer.incarnation = 1;
  peer.address = node.address;
  peer.zone = node.zone;
  peer.datacentre = node.datacentre;
  return peer;
}

Result<StartPlan> PlanOfMembers(const NodeServiceOptions& options) {
  std::vector<ring::Member> members;
  for (const NodeAddress& node : options.members) {
    ring::Member member;
    member.node = node.node;
    member.weight = node.weight;
    member.is_thin = node.is_witness;
    member.zone = node.zone;
    member.datacentre = node.datacentre;
    members.push_back(std::move(member));
  }
  KVFS_ASSIGN_OR_RETURN(
      const auto placement,
      client::LayoutPlacement::Of(std::move(members), options.replicas, kPartitionBits));
  auto first = std::make_shared<const ring::Layout>(placement.layout());
  StartPlan plan{ring::RingView(std::move(first)), false, false, {}, {}, {}};
  for (const NodeAddress& node : options.members) {
    membership::Peer peer = PeerOf(node);
    if (node.node == options.node) {
      plan.self = peer;
    }
    plan.known.push_back(std::move(peer));
  }
  return plan;
}

membership::Peer SelfOf(const NodeServiceOptions& options, env::NodeId node) {
  NodeAddress self;
  self.node = node;
  self.address = AdvertisedAddress(options);
  self.zone = options.zone;
  self.datacentre = options.datacentre;
  return PeerOf(self);
}

// Where they stand the layout says, as far as they are in it; the rest they say themselves.
void StandWhereLayoutSays(const ring::Layout& layout, membership::Peer* peer) {
  if (const ring::Member* const member = layout.FindMember(peer->node)) {
    peer->zone = member->zone;
    peer->datacentre = member->datacentre;
  }
}

void Know(const std::vector<NodeAddress>& nodes, StartPlan* plan) {
  const ring::Layout& layout = plan->layouts.newest();
  for (const NodeAddress& node : nodes) {
    membership::Peer peer = PeerOf(node);
    StandWhereLayoutSays(layout, &peer);
    plan->known.push_back(std::move(peer));
  }
  StandWhereLayoutSays(layout, &plan->self);
}

ConnectionOptions ToSeeds(const NodeServiceOptions& options, const Security& security) {
  ConnectionOptions connection;
  connection.peers = options.join;
  connection.cluster = options.cluster;
  connection.security = security;
  return connection;
}

// kInvalidArgument if another process runs as node `number`.
Status CheckNotRunning(env::NodeId number, const NodeServiceOptions& options,
                       const ToldCluster& told, ClusterConnection* connection) {
  const auto known = std::ranges::find(told.nodes, number, &NodeAddress::node);
  if (known == told.nodes.end() || known->address == AdvertisedAddress(options)) {
    return Status::Ok();
  }
  connection->LearnKeys(told.public_keys);
  connection->SetPeer(number, known->address);
  const auto answer = env::posix::BlockingWait(
      connection->peers()->Call(number, replication::Method::kMembers, {}, kProbeMillis * 1000));
  return !answer.ok() ? Status::Ok()
                      : Status::InvalidArgument("node " + std::to_string(number) +
                                                " is running at " + known->address +
                                                "; stop it first, or give this node another id");
}

// Takes a number that no node has had.
Result<env::NodeId> NewNumber(const NodeServiceOptions& options, const Security& security,
                              const ToldCluster& told, env::Env env) {
  env::NodeId highest = 0;
  std::string advice;
  for (const NodeAddress& node : told.nodes) {
    highest = std::max(highest, node.node);
    if (node.address == AdvertisedAddress(options) &&
        told.layouts.newest().FindMember(node.node) != nullptr) {
      advice = fmt::format(
          "node {0} was last seen at this address; if this machine is node {0} and has lost its "
          "disk, start it on an empty data directory with --node-id {0} added",
          node.node);
    }
  }
  const auto store = ClusterStore::Connect(ToSeeds(options, security), env);
  const Result<uint64_t> taken =
      store.ok() ? env::posix::BlockingWait((*store)->client()->AllocateNode(highest))
                 : Result<uint64_t>(store.status());
  if (!taken.ok()) {
    // An error from Connect has its advice already.
    const Status cause = store.ok() ? WithQuorumAdvice(taken.status()) : taken.status();
    const Status failure = cause.Annotate("cannot get a node id from the cluster");
    return Status(failure.code(), failure.message() + (advice.empty() ? "" : "; " + advice));
  }
  if (!advice.empty() && options.takes_part) {
    spdlog::warn("joining as the new node {}, but {}", *taken, advice);
  }
  return *taken;
}

Result<StartPlan> PlanOfJoin(const NodeServiceOptions& options, const Security& security,
                             env::Env env) {
  KVFS_ASSIGN_OR_RETURN(env::NodeId number, NodeIdOf(options, security));
  KVFS_ASSIGN_OR_RETURN(const auto connection,
                        ClusterConnection::Connect(ToSeeds(options, security), env));
  auto told = AskForCluster(connection.get());
  KVFS_RETURN_IF_ERROR(told.status());
  KVFS_RETURN_IF_ERROR(CheckNotRunning(number, options, *told, connection.get()));
  connection->Close();
  if (options.check_join) {
    KVFS_RETURN_IF_ERROR(options.check_join(told->layouts.newest().spec()));
  }
  if (number == 0) {
    KVFS_ASSIGN_OR_RETURN(number, NewNumber(options, security, *told, env));
  }
  StartPlan plan{std::move(told->layouts), true, options.takes_part,
                 SelfOf(options, number),  {},   {}};
  Know(told->nodes, &plan);
  return plan;
}

// Of a node that was started before.
StartPlan PlanOfStore(const NodeServiceOptions& options, const node::OpenedStore& opened) {
  // Another number than the store's is refused when the node is opened.
  const env::NodeId number = options.node == 0 ? opened.identity->node_id : options.node;
  StartPlan plan{opened.layouts->view, true, false, SelfOf(options, number), {}, {}};
  std::vector<NodeAddress> nodes;
  for (const auto& [node, address] : opened.addresses) {
    NodeAddress& one = nodes.emplace_back();
    one.node = node;
    one.address = address;
  }
  Know(nodes, &plan);
  return plan;
}

// The first of a new cluster, which begins with it alone.
Result<StartPlan> PlanOfFounder(NodeServiceOptions options, env::NodeId number) {
  options.node = number;
  NodeAddress& self = options.members.emplace_back();
  self.node = number;
  self.address = AdvertisedAddress(options);
  self.zone = options.zone;
  self.datacentre = options.datacentre;
  self.weight = options.weight.value_or(1);
  return PlanOfMembers(options);
}

std::optional<Bytes> OwnerOf(const replication::WorkKey& line) {
  const auto ref = fs::keys::ParseWorkId(line.id);
  return ref.has_value() ? std::optional(fs::keys::DirectoryPk(ref->home)) : std::nullopt;
}

// Whether the store's node began a cluster of which no other node has become a member.
bool HasNeverGrown(const node::OpenedStore& opened) {
  const ring::Layout& layout = opened.layouts->view.newest();
  return layout.id().number == 1 && layout.members().size() == 1 &&
         layout.members().front().node == opened.identity->node_id;
}

// Whether --join names another cluster than the store's. A node usually keeps --join in its command
// line and must start without the others, so they are asked only where there is a doubt.
Result<bool> JoinsAnotherCluster(const NodeServiceOptions& options, const Security& security,
                                 env::Env env, const node::OpenedStore& opened) {
  const bool names_known_node = std::ranges::any_of(options.join, [&](const NodeAddress& seed) {
    return seed.address == AdvertisedAddress(options) ||
           std::ranges::any_of(opened.addresses,
                               [&](const auto& known) { return known.second == seed.address; });
  });
  const bool is_alone = HasNeverGrown(opened);
  ConnectionOptions seeds = ToSeeds(options, security);
  std::erase_if(seeds.peers, [&](const NodeAddress& seed) {
    return seed.address == AdvertisedAddress(options);
  });
  if (seeds.peers.empty() || (names_known_node && !is_alone)) {
    return false;
  }
  const bool needs_answer = is_alone && !names_known_node;
  if (!needs_answer) {
    seeds.find_millis = kProbeMillis;
  }
  seeds.cluster_uid = opened.identity->cluster_uid;
  const auto connection = ClusterConnection::Connect(std::move(seeds), env);
  if (connection.status().code() == Code::kConflict) {
    return true;
  }
  const auto told =
      connection.ok() ? AskForCluster(connection->get()) : Result<ToldCluster>(connection.status());
  if (!told.ok()) {
    if (needs_answer) {
      return told.status().Annotate("--join");
    }
    spdlog::warn("--join: {}; this node stays in the cluster of its data directory",
                 told.status().message());
    return false;
  }
  // One of the two may not know its uid.
  return (*connection)->found().contains(opened.identity->node_id) ||
         (is_alone && told->layouts.newest().id() != opened.layouts->view.newest().id());
}

// Joins with a store that has an identity of its own, which is possible only if it is unused.
Result<StartPlan> PlanOfLateJoin(const NodeServiceOptions& options, const Security& security,
                                 env::Env env, node::OpenedStore* opened) {
  if (opened->layouts.has_value() && !HasNeverGrown(*opened)) {
    return Status::InvalidArgument(
        options.data + " belongs to a different cluster than the one that --join names; remove " +
        "--join to stay in it, or join with an empty data directory");
  }
  node::EngineLocalStore store(opened->db.get());
  KVFS_ASSIGN_OR_RETURN(const bool is_used, HoldsUserData(&store));
  if (is_used) {
    return Status::InvalidArgument(
        options.data +
        " holds files of its own, which cannot be brought into the cluster that --join names; join "
        "with an empty data directory and run `kvfs import`, or remove --join and have the others "
        "join "
        "this machine");
  }
  KVFS_ASSIGN_OR_RETURN(StartPlan plan, PlanOfJoin(options, security, env));
  KVFS_RETURN_IF_ERROR(env::posix::BlockingWait(EraseStore(&store)));
  opened->identity.reset();
  opened->layouts.reset();
  opened->addresses.clear();
  return plan;
}

// Turns a standalone store into the first node of a new cluster.
Result<StartPlan> PlanOfConversion(const NodeServiceOptions& options, const Security& security,
                                   env::Env env, node::OpenedStore* opened) {
  node::EngineLocalStore store(opened->db.get());
  if (const Status sound = CheckBeforeConversion(*opened->identity, &store); !sound.ok()) {
    // Not kCorruption, which would have kvfsd rebuild the store from peers that it does not have.
    return Status::InvalidArgument(options.data +
                                   " is damaged and was left standalone: " + sound.message() +
                                   "; run `kvfs-admin fsck --repair` on it first");
  }
  KVFS_ASSIGN_OR_RETURN(const env::NodeId given, NodeIdOf(options, security));
  if (given != 0) {
    opened->identity->node_id = given;
  }
  KVFS_ASSIGN_OR_RETURN(StartPlan plan, PlanOfFounder(options, opened->identity->node_id));
  KVFS_ASSIGN_OR_RETURN(Bytes cluster, ClusterIdOf(options.cluster));
  KVFS_RETURN_IF_ERROR(
      env::posix::BlockingWait(node::FoundCluster(std::move(cluster), OwnerOf, env, opened)));
  return plan;
}

Result<StartPlan> PlanAlone(const NodeServiceOptions& options, const Security& security,
                            env::Env env, node::OpenedStore* opened) {
  const bool joins = !options.join.empty();
  if (!opened->identity.has_value()) {
    if (joins) {
      return PlanOfJoin(options, security, env);
    }
    KVFS_ASSIGN_OR_RETURN(const env::NodeId number, NodeIdOf(options, security));
    return PlanOfFounder(options, number == 0 ? 1 : number);
  }
  if (!opened->identity->in_cluster) {
    return joins ? PlanOfLateJoin(options, security, env, opened)
                 : PlanOfConversion(options, security, env, opened);
  }
  if (opened->layouts.has_value()) {
    KVFS_ASSIGN_OR_RETURN(const bool leaves, JoinsAnotherCluster(options, security, env, *opened));
    if (leaves) {
      return PlanOfLateJoin(options, security, env, opened);
    }
    return PlanOfStore(options, *opened);
  }
  // The first start ended before the store had the layouts.
  return joins ? PlanOfLateJoin(options, security, env, opened)
               : PlanOfFounder(options, opened->identity->node_id);
}

}  // namespace

std::string AdvertisedAddress(const NodeServiceOptions& options) {
  if (!options.advertise.empty() || !transport::IsWildcard(options.listen)) {
    return options.advertise.empty() ? options.listen : options.advertise;
  }
  const std::string port = transport::PortOf(options.listen);
  for (const std::string& address : transport::OwnAddresses(port)) {
    if (options.listen.starts_with('[') || !address.starts_with('[')) {
      return address;
    }
  }
  return transport::HostName() + ":" + port;  // there is no network
}

// The node's own, where nobody gave it one: with keys the list says whose they are.
Result<env::NodeId> NodeIdOf(const NodeServiceOptions& options, const Security& security) {
  if (options.node != 0 || security.keys == nullptr) {
    return options.node;
  }
  const auto own = std::find_if(
      security.nodes.begin(), security.nodes.end(),
      [&security](const auto& node) { return node.second == security.keys->public_key; });
  if (own == security.nodes.end()) {
    return Status::InvalidArgument(
        options.allow_file + " does not list the key in " + options.key_file +
        " for any node; add a line 'NODE KEY' with an unused node id and the public key");
  }
  return own->first;
}

bool MayChangeStore(const NodeServiceOptions& options, const node::OpenedStore& opened) {
  return !opened.layouts.has_value() || (!options.join.empty() && HasNeverGrown(opened));
}

Result<StartPlan> PlanStart(const NodeServiceOptions& options, const Security& security,
                            env::Env env, node::OpenedStore* opened) {
  if (!options.members.empty()) {
    return PlanOfMembers(options);
  }
  KVFS_ASSIGN_OR_RETURN(StartPlan plan, PlanAlone(options, security, env, opened));
  for (const NodeAddress& seed : options.join) {
    plan.seeds[seed.address] = seed.node;
  }
  return plan;
}

}  // namespace kvfs::tools
