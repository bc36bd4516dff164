#include "tools/cluster/connection.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstring>
#include <mutex>
#include <utility>

#include "kvcore/env/posix/blocking_wait.h"
#include "kvcore/node/access/cluster_guard.h"
#include "kvcore/proto/rpc.pb.h"
#include "tools/cluster/start_errors.h"
#include "tools/common/cli/members.h"
#include "transport/zmq_message_bus.h"

namespace kvfs::tools {
namespace {

using env::posix::BlockingWait;
using replication::Method;
using std::chrono::milliseconds;
using std::chrono::steady_clock;

constexpr milliseconds kAskAgainMillis{200};

std::string Addresses(const std::vector<NodeAddress>& peers) {
  std::string text;
  for (const NodeAddress& peer : peers) {
    text += (text.empty() ? "" : ", ") + peer.address;
  }
  return text;
}

Status CheckOneCluster(std::map<std::string, client::ClusterUid> uids) {
  std::erase_if(uids, [](const auto& node) { return node.second == client::kUnknownCluster; });
  for (const auto& [address, uid] : uids) {
    if (uid != uids.begin()->second) {
      return Status::InvalidArgument(
          "the nodes at " + uids.begin()->first + " and " + address +
          " belong to different clusters with the same name; list only the nodes of one");
    }
  }
  return Status::Ok();
}

class ClusterConnectionImpl final : public ClusterConnection {
 public:
  ClusterConnectionImpl(ConnectionOptions options, env::Env env)
      : options_(std::move(options)), env_(env), keys_(options_.security.nodes) {}
  ~ClusterConnectionImpl() override { Close(); }

  Status Connect() {
    KVFS_ASSIGN_OR_RETURN(cluster_id_, ClusterIdOf(options_.cluster));
    transport::BusOptions bus;
    const Security& security = options_.security;
    bus.keys = security.keys;
    bus.self = security.keys == nullptr
                   ? transport::ClientNumber(env_.random->Next())
                   : transport::ClientNumber(security.keys->public_key, env_.random->Next());
    KVFS_RETURN_IF_ERROR(CheckPeerKeys(options_.peers, security));
    std::memcpy(bus.cluster.data(), cluster_id_.data(), bus.cluster.size());
    const env::NodeId self = bus.self;
    KVFS_ASSIGN_OR_RETURN(bus_, transport::ZmqMessageBus::Open(std::move(bus), env_));
    node::ClusterGuardOptions guard;
    guard.uid = options_.cluster_uid;
    guard.on_refusal = [this](const node::Refusal& refusal) {
      if (is_connected_) {  // before that, Find returns it as an error
        spdlog::error("{}", node::Describe(refusal));
      }
    };
    guard_ = std::make_unique<node::ClusterGuard>(std::move(guard), bus_.get(), env_.clock);
    env_.bus = guard_.get();
    KVFS_RETURN_IF_ERROR(Find(self));
    is_connected_ = true;
    if (options_.local_bus != nullptr) {
      bus_->PairWith(options_.local_bus);
    }
    for (const auto& [node, address] : found_) {
      SetPeer(node, address);
    }
    rpc_ = std::make_unique<node::Rpc>(env_, self, 1);
    rpc_->OnNewerLayout(options_.newer);
    rpc_->Start(
        [](env::NodeId, Method, Bytes) -> Task<Result<Bytes>> {
          co_return Status::InvalidArgument("this peer is a client and serves no requests");
        },
        options_.notices);
    return Status::Ok();
  }

  const std::map<env::NodeId, std::string>& found() const override { return found_; }
  const Bytes& cluster_id() const override { return cluster_id_; }
  replication::Peers* peers() override { return rpc_.get(); }
  void LearnKeys(const std::map<env::NodeId, Bytes>& public_keys) override {
    const std::lock_guard lock(keys_mutex_);
    for (const auto& [node, key] : public_keys) {
      transport::PublicKey& known = keys_[node];
      std::copy_n(key.begin(), std::min(key.size(), known.size()), known.begin());
    }
  }
  void SetPeer(env::NodeId node, const std::string& address) override {
    transport::PeerAddress peer{.address = address, .public_key = KeyOf(node)};
    // A node may know itself by an address that this machine cannot use.
    if (const auto found = found_.find(node); found != found_.end() && found->second != address) {
      peer.alternatives.push_back(std::exchange(peer.address, found->second));
    }
    bus_->SetPeer(node, std::move(peer));
  }
  void SetLayout(const ring::LayoutStage& layout) override { rpc_->SetLayout(layout); }
  void SetClusterUid(client::ClusterUid uid) override { guard_->SetUid(uid); }
  void Close() override {
    if (rpc_ != nullptr && !std::exchange(closed_, true)) {
      BlockingWait(rpc_->Close());
    }
  }

 private:
  // Nobody has the key of all zeros.
  transport::PublicKey KeyOf(env::NodeId node) const {
    const std::lock_guard lock(keys_mutex_);
    const auto found = keys_.find(node);
    return found == keys_.end() ? transport::PublicKey{} : found->second;
  }

  // A request for no life is carried out by nobody, and answered with who it came to.
  Status Find(env::NodeId self) {
    std::mutex mutex;
    std::condition_variable some;
    const std::vector<NodeAddress>& peers = options_.peers;
    std::map<std::string, client::ClusterUid> uids;  // by address
    guard_->SetHandler(self, [&](const env::Message& message) {
      node::pb::RpcHeader header;
      if (header.ParseFromString(message.header) && header.is_reply() && header.number() >= 1 &&
          header.number() <= peers.size()) {
        std::lock_guard lock(mutex);
        found_[message.from] = peers[header.number() - 1].address;
        uids[peers[header.number() - 1].address] = node::ClusterUidIn(message);
        some.notify_all();
      }
    });
    const auto deadline = steady_clock::now() + milliseconds(options_.find_millis);
    bool any = false;
    while (!any && guard_->refused() == 0 && bus_->NodesOfOtherVersions().empty() &&
           steady_clock::now() < deadline) {
      for (size_t i = 0; i < peers.size(); ++i) {
        node::pb::RpcHeader header;
        header.set_number(i + 1);
        header.set_sender_life(1);
        header.set_method(static_cast<uint32_t>(Method::kMembers));
        env::Message message;
        message.from = self;
        message.header = header.SerializeAsString();
        message.data.emplace_back();
        guard_->Stamp(&message);
        (void)bus_
            ->SendTo({.address = peers[i].address, .public_key = KeyOf(peers[i].node)},
                     std::move(message))
            .ok();
      }
      std::unique_lock lock(mutex);
      any = some.wait_for(lock, kAskAgainMillis, [&] { return !found_.empty(); });
    }
    if (std::unique_lock lock(mutex); any) {
      some.wait_for(lock, kAskAgainMillis, [&] { return uids.size() == peers.size(); });
    }
    guard_->SetHandler(self, {});
    KVFS_RETURN_IF_ERROR(CheckOneCluster(std::move(uids)));
    if (found_.empty() && guard_->refused() > 0) {
      return Status::Conflict("the node at " + Addresses(peers) +
                              " belongs to a different cluster with the same name");
    }
    if (const auto versions = bus_->NodesOfOtherVersions(); found_.empty() && !versions.empty()) {
      return NodeRunsOtherVersion(Addresses(peers), versions.begin()->second);
    }
    if (found_.empty()) {
      return NoNodeAnswers(options_.cluster, Addresses(peers), options_.security.keys != nullptr);
    }
    return Status::Ok();
  }

  const ConnectionOptions options_;
  env::Env env_;
  Bytes cluster_id_;
  std::map<env::NodeId, std::string> found_;
  std::atomic<bool> is_connected_{false};
  std::unique_ptr<node::ClusterGuard> guard_;  // outlives bus_, whose threads call it
  std::unique_ptr<transport::ZmqMessageBus> bus_;
  std::unique_ptr<node::Rpc> rpc_;
  bool closed_ = false;
  mutable std::mutex keys_mutex_;
  std::map<env::NodeId, transport::PublicKey> keys_;  // [keys_mutex_]
};

}  // namespace

Status CheckAdvertisedAddress(const std::string& address) {
  if (transport::IsWildcard(address)) {
    return Status::InvalidArgument(
        "--advertise needs an address that other machines can connect to, not a wildcard");
  }
  return CheckAddress(address);
}

Status CheckPeerKeys(const std::vector<NodeAddress>& peers, const Security& security) {
  for (const NodeAddress& peer : peers) {
    if (security.keys != nullptr && security.nodes.count(peer.node) == 0) {
      return Status::InvalidArgument(
          peer.node == 0
              ? "the address " + peer.address +
                    " has no node id; with keys, write each node as NODE=HOST:PORT"
              : "the --allow file has no key for node " + std::to_string(peer.node) + " at " +
                    peer.address + "; add the node's public key, or correct the node id");
    }
  }
  return Status::Ok();
}

Result<std::unique_ptr<ClusterConnection>> ClusterConnection::Connect(ConnectionOptions options,
                                                                      env::Env env) {
  auto connection = std::make_unique<ClusterConnectionImpl>(std::move(options), env);
  KVFS_RETURN_IF_ERROR(connection->Connect());
  return std::unique_ptr<ClusterConnection>(std::move(connection));
}

}  // namespace kvfs::tools
