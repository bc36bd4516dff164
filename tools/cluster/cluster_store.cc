#include "tools/cluster/cluster_store.h"

#include <spdlog/spdlog.h>

#include <atomic>
#include <optional>
#include <utility>

#include "fs/model/keys.h"
#include "kvcore/base/plural.h"
#include "kvcore/client/cluster_client.h"
#include "kvcore/client/placement/layout_follower.h"
#include "kvcore/client/placement/ring_placement.h"
#include "kvcore/env/posix/blocking_wait.h"
#include "tools/cluster/start_errors.h"
#include "tools/cluster/told.h"

namespace kvfs::tools {
namespace {

using env::posix::BlockingWait;
using replication::Method;

constexpr uint64_t kInodesOfRealm = 1u << 18;  // at a time: with the gap, enough for 350,000 mounts
constexpr uint64_t kInodeGapOfRealm = 1u << 20;

class ClusterStoreImpl final : public ClusterStore {
 public:
  ClusterStoreImpl(env::Env env, client::InodeReserve* reserve, ClusterLevels levels,
                   std::string data_directory, client::ItemCacheOptions cache, env::JobBoard* jobs)
      : env_(env),
        reserve_(reserve),
        levels_(std::move(levels)),
        data_directory_(std::move(data_directory)),
        cache_(cache),
        jobs_(jobs) {}
  ~ClusterStoreImpl() override { Close(); }

  Status Connect(ConnectionOptions options) {
    options.notices = [this](env::NodeId from, Method method, const Bytes& body) {
      client::ClusterClient* const told = told_;
      if (method == Method::kChanged && told != nullptr) {
        told->TakeNotice(from, body);
      }
    };
    options.newer = [this](env::NodeId from) {
      client::LayoutFollower* const follower = following_;
      if (follower != nullptr) {
        follower->Seen(from);
      }
    };
    const env::NodeId local_node = options.local_bus == nullptr ? 0 : options.local_bus->self();
    KVFS_ASSIGN_OR_RETURN(connection_, ClusterConnection::Connect(std::move(options), env_));
    KVFS_ASSIGN_OR_RETURN(ToldCluster told, AskForCluster(connection_.get()));
    return Open(std::move(told), local_node);
  }

  client::ClusterClient* client() override { return client_.get(); }

  void Follow(env::NodeId node, uint64_t layout_version) override {
    if (placement_->view()->stage().version() < layout_version) {
      follower_->Seen(node);
    }
  }

  void Close() override {
    // What still waits for an answer is ended first.
    if (connection_ != nullptr) {
      connection_->Close();
    }
    if (client_ != nullptr) {
      BlockingWait(client_->Close());
    }
    if (follower_.has_value()) {
      BlockingWait(follower_->Close());
    }
    client_.reset();
    connection_.reset();
  }

 private:
  Status Open(ToldCluster told, env::NodeId local_node) {
    connection_->LearnKeys(told.public_keys);
    for (const NodeAddress& node : told.nodes) {
      connection_->SetPeer(node.node, node.address);
    }
    const std::shared_ptr<const ring::Layout> newest = told.layouts.shared_newest();
    connection_->SetLayout(told.layouts.stage());
    placement_.emplace(std::move(told.layouts));
    FollowLayouts();
    const ring::Layout& layout = *newest;
    KVFS_RETURN_IF_ERROR(CheckDatacentre(layout.spec(), levels_));
    client::ClusterClientOptions options;
    options.read_level = levels_.read;
    options.write_level = levels_.write;
    options.refuses_changes = !levels_.continues_without_quorum;
    options.recent = cache_;
    options.jobs = jobs_;
    options.branched.directory = data_directory_;
    options.coordinator.datacentre = levels_.datacentre;
    options.coordinator.local_node = local_node;
    options.partition_bits = layout.spec().partition_bits;
    options.replicas = 0;  // also of nodes that are yet to come
    for (const ring::Datacentre& datacentre : layout.spec().datacentres) {
      options.replicas += datacentre.replication_factor;
    }
    options.inode_gap = kInodeGap;
    if (options.realm = told.realm; !told.realm.is_everything()) {
      options.realm.pk_tag = fs::keys::kDirectoryPkTag;
      options.inode_block = kInodesOfRealm;
      options.inode_gap = kInodeGapOfRealm;
    }
    client::ClusterClient::Parts parts;
    parts.placement = &*placement_;
    parts.peers = connection_->peers();
    parts.reserve = reserve_;
    parts.nodes = [this] { return placement_->view()->Keepers(); };
    parts.files = env_.files;
    parts.clock = env_.clock;
    parts.scheduler = env_.scheduler;
    parts.random = env_.random;
    const size_t nodes = placement_->view()->Keepers().size();
    auto opened = BlockingWait(
        client::ClusterClient::Open(options, connection_->cluster_id(), std::move(parts)));
    if (!opened.ok()) {
      return WithQuorumAdvice(opened.error().Annotate("cannot open the cluster"));
    }
    client_ = std::move(*opened);
    connection_->SetClusterUid(client_->cluster_uid());
    told_ = client_.get();
    spdlog::debug("connected to a cluster of {}", Plural(nodes, "node"));
    return Status::Ok();
  }

  void FollowLayouts() {
    client::LayoutFollower::Parts parts;
    parts.placement = &*placement_;
    parts.peers = connection_->peers();
    parts.scheduler = env_.scheduler;
    parts.reach = [this](const client::ToldLayouts& told) {
      connection_->LearnKeys(told.public_keys);
      for (const auto& [node, address] : told.addresses) {
        connection_->SetPeer(node, address);
      }
    };
    parts.changed = [this](const ring::LayoutStage& stage) {
      connection_->SetLayout(stage);
      spdlog::info(
          "using cluster layout {}{}", stage.id.number,
          stage.in_transition ? ", together with the previous layout while partitions move" : "");
    };
    following_ = &follower_.emplace(std::move(parts));
  }

  env::Env env_;
  client::InodeReserve* const reserve_;
  const ClusterLevels levels_;
  const std::string data_directory_;
  const client::ItemCacheOptions cache_;
  env::JobBoard* const jobs_;
  std::unique_ptr<ClusterConnection> connection_;
  std::optional<client::RingPlacement> placement_;
  std::optional<client::LayoutFollower> follower_;
  std::atomic<client::LayoutFollower*> following_{nullptr};  // of newer layouts
  std::unique_ptr<client::ClusterClient> client_;
  std::atomic<client::ClusterClient*> told_{nullptr};  // of changes
};

}  // namespace

Status CheckDatacentre(const ring::LayoutSpec& spec, const ClusterLevels& levels) {
  std::string names;
  for (const ring::Datacentre& datacentre : spec.datacentres) {
    if (datacentre.name == levels.datacentre) {
      return Status::Ok();
    }
    names += (names.empty() ? "" : ", ") + datacentre.name;
  }
  if (!levels.datacentre.empty()) {
    return Status::InvalidArgument("the cluster has no datacentre '" + levels.datacentre +
                                   "'; choose one of: " + names);
  }
  constexpr auto kLocal = replication::Level::kLocalQuorum;
  if ((levels.read == kLocal || levels.write == kLocal) && spec.datacentres.size() > 1) {
    return Status::InvalidArgument(
        "local-quorum needs the datacentre of this machine; pass -o datacentre=NAME with one of: " +
        names);
  }
  return Status::Ok();
}

Result<std::unique_ptr<ClusterStore>> ClusterStore::Connect(ConnectionOptions options, env::Env env,
                                                            client::InodeReserve* reserve,
                                                            ClusterLevels levels,
                                                            std::string data_directory,
                                                            client::ItemCacheOptions cache,
                                                            env::JobBoard* jobs) {
  auto store = std::make_unique<ClusterStoreImpl>(env, reserve, std::move(levels),
                                                  std::move(data_directory), cache, jobs);
  KVFS_RETURN_IF_ERROR(store->Connect(std::move(options)));
  return std::unique_ptr<ClusterStore>(std::move(store));
}

}  // namespace kvfs::tools
