#include "tools/kvfsd/node_service.h"

#include <signal.h>
#include <spdlog/spdlog.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cstring>
#include <fstream>
#include <optional>
#include <thread>
#include <utility>

#include "fs/tree/filesystem_rules.h"
#include "fs/model/keys.h"
#include "kvcore/env/posix/blocking_wait.h"
#include "kvcore/env/posix/posix_env.h"
#include "kvcore/node/access/cluster_guard.h"
#include "kvcore/node/cluster_node.h"
#include "kvcore/node/node.h"
#include "kvcore/node/own_cluster.h"
#include "kvcore/ops/access_admin.h"
#include "kvcore/ops/client_roster.h"
#include "kvcore/ops/cluster_admin.h"
#include "kvcore/ops/invitation_admin.h"
#include "kvcore/ops/layout_admin.h"
#include "kvcore/ops/take_part.h"
#include "tools/cluster/connection.h"
#include "tools/cluster/security.h"
#include "tools/cluster/token.h"
#include "tools/common/cli/version.h"
#include "tools/common/log/log.h"
#include "tools/common/log/trouble_log.h"
#include "tools/common/os/paths.h"
#include "tools/common/server/admin_server.h"
#include "tools/common/server/http_server.h"
#include "tools/common/server/service_notifier.h"
#include "tools/common/server/watchdog.h"
#include "tools/kvfsd/bus_address_book.h"
#include "tools/kvfsd/bus_metrics.h"
#include "tools/kvfsd/cluster_log.h"
#include "tools/kvfsd/content_audit.h"
#include "tools/kvfsd/damaged_store.h"
#include "tools/kvfsd/live_limits.h"
#include "tools/kvfsd/machine_watch.h"
#include "tools/kvfsd/node_options.h"
#include "tools/kvfsd/path_keeper.h"
#include "tools/kvfsd/refusal_status.h"
#include "tools/kvfsd/request_log.h"
#include "tools/kvfsd/start_plan.h"
#include "tools/kvfsd/tree_digest.h"
#include "tools/kvfsd/tree_preview.h"
#include "tools/kvfsd/version_status.h"
#include "tools/observe/pages.h"
#include "tools/observe/process_admin.h"
#include "tools/common/cli/time_input.h"
#include "tools/vault/open_storage.h"
#include "transport/zmq_message_bus.h"

namespace kvfs::tools {
namespace {

using env::posix::BlockingWait;

// Nodes that are there answer as soon as they have found this one again: their bus tries every 2 s.
constexpr int64_t kCompareMicros = 4'000'000;

constexpr timespec kLookAgain{.tv_sec = 0, .tv_nsec = 100'000'000};
constexpr timespec kIdleLookAgain{.tv_sec = MachineWatch::kIntervalMicros / 1'000'000,
                                  .tv_nsec = 0};

int SchedulerThreads() {
  // Requests need a thread while a sync, a flush and a compaction each hold one.
  return static_cast<int>(std::clamp(std::thread::hardware_concurrency(), 4u, 8u));
}

// What was left unsynced in another boot of this machine may be lost.
Result<Bytes> BootId() {
  std::ifstream file("/proc/sys/kernel/random/boot_id");
  Bytes id;
  if (!std::getline(file, id) || id.empty()) {
    return Status::IoError("cannot read /proc/sys/kernel/random/boot_id");
  }
  return id;
}

transport::ClusterId ToClusterId(const Bytes& id) {
  transport::ClusterId cluster{};
  std::memcpy(cluster.data(), id.data(), std::min(cluster.size(), id.size()));
  return cluster;
}

class NodeServiceImpl final : public NodeService {
 public:
  explicit NodeServiceImpl(const NodeServiceOptions& options)
      : options_(options),
        env_(SchedulerThreads()),
        own_slow_log_(options.slow_log_millis, env_.env()),
        slow_log_(options.slow_log == nullptr ? &own_slow_log_ : options.slow_log),
        process_admin_("kvfsd", ShownOptions(options)) {
    process_admin_.AddSetting(slow_log_->Setting());
    for (ProcessAdmin::Setting& setting : limits_.Settings()) {
      process_admin_.AddSetting(std::move(setting));
    }
  }

  ~NodeServiceImpl() override {
    if (node_ != nullptr) {
      (void)Stop().ok();
    }
  }

  Status Start() {
    KVFS_ASSIGN_OR_RETURN(const Bytes cluster, ClusterIdOf(options_.cluster));
    std::shared_ptr<const SecretKey> encryption_key = options_.encryption_key;
    if (encryption_key == nullptr) {
      KVFS_ASSIGN_OR_RETURN(encryption_key, LoadEncryptionKey(options_.encryption));
    }
    KVFS_ASSIGN_OR_RETURN(
        const Security security,
        LoadSecurity(options_.key_file, options_.allow_file, encryption_key.get()));
    if (options_.node != 0) {
      KVFS_RETURN_IF_ERROR(CheckKey(options_, security, options_.node));
    }
    // A store's lock comes first: the process that holds it may also hold the addresses.
    const bool has_store = access((options_.data + "/FORMAT").c_str(), F_OK) == 0;
    if (!has_store) {
      KVFS_RETURN_IF_ERROR(CheckCanStart(security));
    }
    KVFS_RETURN_IF_ERROR(MakeDirectories(options_.data));
    node::NodeOptions store;
    store.memory_bytes = options_.memory_bytes / 2;  // the rest: messages, tables being built
    store.capacity_bytes = options_.capacity_bytes;
    store.holds_reserve = true;
    store.quiet_sync_micros = node::kQuietSyncMicros;
    store.holder =
        options_.node == 0 || !options_.has_admin_socket
            ? "pid " + std::to_string(getpid()) + ", a node of cluster " + options_.cluster
            : "kvfsd, node " + std::to_string(options_.node);
    store.encryption_key = encryption_key;
    node::ClusterNodeOptions node;
    node.pk_tag = fs::keys::kDirectoryPkTag;
    node.mover.file_tag = static_cast<char>(fs::keys::Tag::kInode);
    node.engine = node::EngineOptions(store);
    node.engine.allows_other_files = options_.is_rebuilding;
    KVFS_ASSIGN_OR_RETURN(node::OpenedStore opened,
                          BlockingWait(node::OpenStore(node.engine, env_.env(), options_.data)));
    if (options_.opened) {
      KVFS_RETURN_IF_ERROR(options_.opened());
    }
    if (has_store && MayChangeStore(options_, opened)) {
      KVFS_RETURN_IF_ERROR(CheckCanStart(security));
    }
    const bool has_started_before = !MayChangeStore(options_, opened);
    if (options_.finds_paths && security.keys != nullptr) {  // a first start needs the tunnel
      // Before ssh connects, so that no later change of address goes unnoticed.
      machine_.Observe(env_.env().clock->MonotonicMicros(), transport::OwnAddresses("0"));
      paths_.emplace(options_.data, options_.tunnel, options_.is_paused)
          .SetKeys(security.keys->public_key, security.nodes);
    }
    KVFS_ASSIGN_OR_RETURN(StartPlan plan, PlanStart(options_, security, env_.env(), &opened));
    self_ = plan.self.node;
    KVFS_RETURN_IF_ERROR(CheckKey(options_, security, self_));
    if (!options_.datacentre.empty() && options_.datacentre != plan.self.datacentre) {
      spdlog::warn(
          "the layout has this node in datacentre {0}, not in {1}; to move it, run "
          "`kvfs-admin apply --set {2}/datacentre={1}`",
          plan.self.datacentre, options_.datacentre, self_);
    }
    node.gossip.self = plan.self;
    node.gossip.known = std::move(plan.known);
    for (const auto& [address, seed] : plan.seeds) {
      node.gossip.seeds.push_back(address);
    }
    node.gossip.on_event = LogEvent;
    node.addresses = &addresses_;
    node.access.is_on = security.keys != nullptr;
    node.access.warn = [](const std::string& line) { spdlog::warn("{}", line); };
    node.access.own = security.allowed;
    node.access.machine = options_.machine;
    node.access.client_number = [](const node::AccessKey& key) {
      return transport::ClientNumber(key, 0);
    };
    node.access.changed = [this, keys = security.keys](const std::vector<node::Grant>& allowed) {
      addresses_.SetAllowed(allowed);
      if (paths_.has_value()) {
        paths_->SetKeys(keys->public_key, BusAddressBook::KeysOfNodes(allowed));
      }
    };
    node.access.leaving_changed = [this](const std::vector<node::AccessKey>& keys) {
      bus_->SetRemoved(keys);
    };
    node.journal.rules = std::make_shared<fs::FilesystemRules>(env_.env().clock);
    node.journal.log = [show = options_.show_progress](const std::string& line) {
      spdlog::info("{}", line);
      if (show) {
        show(line);
      }
    };
    if (security.keys != nullptr) {
      std::ranges::copy(security.keys->secret_key, node.journal.vault.secret.data());
      node.journal.vault.utc_offset_millis = UtcOffsetNow() / 1000;
      node.journal.vault.open = [this](const std::string& place) {
        return OpenVaultStorage(place, {.bytes_per_second = options_.bandwidth_limit}, env_.env().scheduler);
      };
    }
    node.version = kVersion;
    node.log_job = LogJob;
    node.on_layout = LogLayout;
    node.on_rollback = LogRollback;
    node.on_request = [this](const node::ServedRequest& served) {
      LogIfSlow(served, self_, slow_log_);
      // Each run of kvfs-admin is a client too, and would fill the list.
      if (node::IsClient(served.from) && served.method != replication::Method::kAdmin &&
          served.method != replication::Method::kMembers) {
        clients_.NoteRequest(served.from);
      }
    };
    node.layouts_are_told = plan.layouts_are_told;
    node.takes_part = plan.takes_part;
    node.layouts = std::make_shared<const ring::RingView>(std::move(plan.layouts));
    node.chunks.max_hints = options_.max_hints;
    node.mover.bytes_per_second = MoveRateOf(options_);
    node.background_bytes_per_second = options_.bandwidth_limit;
    if (options_.cache_bytes != 0) {
      node.journal.cache_bytes = options_.cache_bytes;
      node.journal.max_backlog_bytes =
          std::min(node.journal.max_backlog_bytes, options_.cache_bytes);
    }
    node.rebuild_after_micros = int64_t{options_.rebuild_after_seconds} * 1'000'000;
    node.scrubber.interval_seconds = options_.scrub_interval_seconds;
    node.scrubber.bytes_per_second = options_.scrub_bytes_per_second;
    node.scrubber.on_damage = [](const std::string& words) { spdlog::warn("{}", words); };
    node.clients.requests = options_.client_requests;
    node.clients.bytes = options_.client_bytes;
    node.clients.bytes_per_second = options_.client_bytes_per_second;
    node.cluster_id = cluster;
    node.self = self_;
    node.partition_bits = node.layouts->newest().spec().partition_bits;
    KVFS_ASSIGN_OR_RETURN(node.home.boot_id, BootId());
    KVFS_ASSIGN_OR_RETURN(
        node_, BlockingWait(node::ClusterNode::Open(std::move(node), env_.env(), options_.data,
                                                    std::move(opened.db))));
    inodes_.emplace(node_->store(), env_.env().scheduler);
    transport::BusOptions bus;
    bus.self = self_;
    bus.may_be_away = has_started_before;
    bus.warn = [](const std::string& line) { spdlog::warn("{}", line); };
    bus.cluster = ToClusterId(cluster);
    bus.storage_epoch = node_->identity().storage_epochs.back();
    bus.allowed = BusAddressBook::ForBus(security.allowed);
    bus.is_idle = [jobs = node_->jobs()] { return env::IsIdle(jobs); };
    bus.on_link_change = [jobs = node_->jobs()] { env::Wake(jobs); };
    if (paths_.has_value()) {
      bus.paths = paths_->BusOptions(options_.uses_beacons);
    }
    KVFS_ASSIGN_OR_RETURN(bus_, Listen(std::move(bus), security));
    if (paths_.has_value()) {
      paths_->SetBus(bus_.get());
    }
    SetPaused(options_.is_paused);
    node::ClusterGuardOptions guard;
    guard.uid = node_->identity().cluster_uid;
    guard.is_foreign_layout = [this](uint64_t number) {
      return node::IsForeignLayout(node_.get(), number);
    };
    guard.on_refusal = [](const node::Refusal& refusal) {
      spdlog::error("{}", node::Describe(refusal));
    };
    guard_ = std::make_unique<node::ClusterGuard>(guard, bus_.get(), env_.env().clock);
    addresses_.Set(bus_.get(), guard_.get(), security.keys != nullptr, security.allowed,
                   plan.seeds);
    cluster_admin_.emplace(node_.get());
    tree_digest_.emplace(node_.get());
    layout_admin_.emplace(node_.get());
    access_admin_.emplace(node_.get());
    refusal_status_.emplace(bus_.get());
    version_status_.emplace(bus_.get());
    AcceptInvitations(security);
    RegisterWith(&admin_);
    process_admin_.RegisterWith(&admin_);
    bus_metrics_.emplace(bus_.get(), guard_.get());
    admin_.RegisterMetrics(&*bus_metrics_);
    node_->SetAdmin([this](Bytes request) { return admin_.Serve(std::move(request)); });
    KVFS_RETURN_IF_ERROR(BlockingWait(node_->Start(guard_.get())));
    limits_.SetNode(node_.get());
    if (const Status read = BlockingWait(invitation_admin_->Start()); !read.ok()) {
      spdlog::warn("this node's earlier tokens do not work: {}", read.message());
    }
    content_audit_.emplace(node_.get(), &*cluster_admin_).Start();
    RecordMachine();
    if (guard.uid == client::kUnknownCluster) {
      learning_uid_.emplace(LearnUid());
    }
    compared_.emplace(node_->CompareLayouts(kCompareMicros));
    KVFS_RETURN_IF_ERROR(TakePart());
    if (options_.has_admin_socket) {
      KVFS_ASSIGN_OR_RETURN(admin_server_, AdminServer::Start(options_.data, &admin_));
    }
    if (!options_.http.empty()) {
      KVFS_ASSIGN_OR_RETURN(http_, HttpServer::Start(options_.http, options_.insecure,
                                                     ObservationPages(
                                                         &admin_, [this] { return Health(); },
                                                         [this] { return Readiness(); })));
      spdlog::info("serving metrics and the web page at http://{}/", http_->address());
    }
    return Status::Ok();
  }

  uint64_t node() const override { return self_; }
  uint64_t layout_version() const override { return node_->layouts()->stage().version(); }
  const std::string& listen_address() const override { return bus_->listen_address(); }
  const std::string& local_address() const override { return bus_->local_address(); }
  transport::ZmqMessageBus* bus() override { return bus_.get(); }
  void SetPaused(bool is_paused) override {
    bus_->SetPaused(is_paused);
    node_->SetPaused(is_paused);
    if (paths_.has_value()) {
      paths_->SetPaused(is_paused);
    }
  }
  Status SetTunnel(const std::string& destination) override {
    return paths_.has_value()
               ? paths_->SetTunnel(destination)
               : Status::InvalidArgument(
                     "this mount has no keys, so everybody on the SSH server could read its files");
  }

  Status Run() override {
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGINT);
    notifier_.Ready("node " + std::to_string(self_) + " of cluster " + options_.cluster + ", on " +
                    listen_address());
    Watchdog watchdog(&notifier_, env_.env().clock, env_.env().scheduler);
    DamageWatch damage(options_, node_.get());
    while (true) {
      watchdog.Look();
      if (Status damaged = damage.Look(); !damaged.ok()) {
        (void)Stop().ok();
        return damaged;
      }
      if (sigtimedwait(&signals, nullptr,
                       env::IsIdle(node_->jobs()) ? &kIdleLookAgain : &kLookAgain) > 0) {
        spdlog::info("received a stop signal; shutting down");
        notifier_.Stopping();
        return Stop();
      }
      if (Status failure = Look(); !failure.ok()) {
        notifier_.Stopping();
        (void)Stop().ok();
        return failure;
      }
    }
  }

  void RegisterWith(ops::AdminService* service) override {
    service->RegisterJobs(node_->jobs());
    cluster_admin_->RegisterWith(service);
    service->RegisterStatus(&*refusal_status_);
    service->RegisterStatus(&*version_status_);
    if (paths_.has_value()) {
      service->RegisterStatus(&*paths_);
    }
    layout_admin_->RegisterWith(service);
    access_admin_->RegisterWith(service);
    invitation_admin_->RegisterWith(service);
    service->Register(ops::AdminCommand::kTreeDigest, &*tree_digest_);
    service->Register(ops::AdminCommand::kClients, &clients_);
  }

  Status Look() override {
    FollowOwnAddress();
    if (!peer_saver_.has_value()) {
      peer_saver_.emplace(options_.data, node_.get());
    }
    peer_saver_->Look();
    trouble_.Look(Health());
    if (node_->layout_keeper()->is_expelled()) {
      return Status::InvalidArgument(
          "the cluster has declared this node lost, and refuses it. Its data is untouched: read it "
          "with `kvfs-admin salvage " +
          options_.data + "`, or join again with an empty data directory");
    }
    if (!compared_.has_value() || !compared_->IsDone()) {
      return Status::Ok();
    }
    Status compared = compared_->TakeValue();
    compared_.reset();
    return compared;
  }

  Status Stop() override {
    if (std::exchange(stopped_, true)) {
      return Status::Ok();
    }
    http_.reset();
    admin_server_.reset();
    stopping_.Set();
    std::optional<Task<void>> audit;  // its calls end with the node
    if (content_audit_.has_value()) {
      audit.emplace(content_audit_->Close());
    }
    Status status = BlockingWait(node_->Close());
    if (audit.has_value()) {
      BlockingWait(std::move(*audit));
    }
    if (paths_.has_value()) {
      paths_->Stop();
    }
    if (taking_part_.has_value()) {  // nothing answers any more
      BlockingWait(std::move(*taking_part_));
      taking_part_.reset();
    }
    if (learning_uid_.has_value()) {
      BlockingWait(std::move(*learning_uid_));
      learning_uid_.reset();
    }
    if (cluster_admin_.has_value()) {
      BlockingWait(cluster_admin_->Close());
      cluster_admin_.reset();
    }
    if (compared_.has_value()) {
      (void)BlockingWait(std::move(*compared_)).ok();
      compared_.reset();
    }
    return status;
  }

 private:
  Result<std::unique_ptr<transport::ZmqMessageBus>> Listen(transport::BusOptions bus,
                                                           const Security& security) {
    bus.listen = ListenAddressOf(options_);
    bus.keys = security.keys;
    bus.insecure = options_.insecure;
    auto opened = transport::ZmqMessageBus::Open(std::move(bus), env_.env());
    if (opened.status().code() == Code::kBusy) {  // to the caller, kBusy means a locked store
      return Status::Unavailable(opened.status().message());
    }
    return opened;
  }

  // Tries out, and gives back, what the start will need after it has changed the store.
  Status CheckCanStart(const Security& security) {
    transport::BusOptions trial;
    trial.self = 1;
    KVFS_ASSIGN_OR_RETURN(const auto bus, Listen(std::move(trial), security));
    if (!options_.http.empty()) {
      KVFS_RETURN_IF_ERROR(CheckHttpCanListen(options_.http, options_.insecure));
    }
    return options_.check_start ? options_.check_start() : Status::Ok();
  }

  void AcceptInvitations(const Security& security) {
    ops::InvitationAdmin::Parts parts;
    parts.node = node_.get();
    parts.describe_node = [this, keys = security.keys](ByteView seed) {
      admin::Invitation invitation;
      invitation.set_cluster(options_.cluster);
      invitation.set_public_key(Bytes(AsBytes(keys->public_key)));
      invitation.set_guest_secret(GuestSecretOf(*keys, seed));
      for (const std::string& address : AddressesForInvitation(options_)) {
        invitation.add_addresses(address);
      }
      if (options_.owner.has_value()) {
        *invitation.mutable_owner() = *options_.owner;
      }
      return invitation;
    };
    parts.guest_key = [keys = security.keys](ByteView seed) {
      return GuestKeysOf(GuestSecretOf(*keys, seed)).public_key;
    };
    parts.allocate_node = [this](uint64_t above) { return cluster_admin_->AllocateNode(above); };
    parts.preview = [this](Bytes code) { return PreviewTree(node_.get(), std::move(code)); };
    invitation_admin_.emplace(std::move(parts));
    node_->SetRedeem([this](Bytes body) { return invitation_admin_->Redeem(std::move(body)); });
  }

  void FollowOwnAddress() {
    const int64_t now = env_.env().clock->MonotonicMicros();
    if (!machine_.IsDue(now) || !machine_.Observe(now, transport::OwnAddresses("0"))) {
      return;
    }
    env::Wake(node_->jobs());
    bus_->NoteNetworkChange();
    if (paths_.has_value()) {
      paths_->NoteNetworkChange();
    }
    if (options_.members.empty()) {
      node_->gossip()->Move(AdvertisedAddress(options_));
    }
  }

  Task<void> LearnUid() {
    const client::ClusterUid uid = co_await node::LearnClusterUid(node_.get(), &stopping_);
    guard_->SetUid(uid);
    if (uid != client::kUnknownCluster) {
      spdlog::info("this node belongs to the cluster with uid {:016x}", uid);
    }
  }

  // A full disk must not keep the node from starting.
  void RecordMachine() {
    if (options_.machine == 0 || node_->access() == nullptr) {
      return;
    }
    if (const Status recorded = BlockingWait(node_->access()->RecordMachine()); !recorded.ok()) {
      spdlog::warn("`kvfs remove` will know this machine only by its name: {}", recorded.message());
    }
  }

  Status TakePart() {
    KVFS_ASSIGN_OR_RETURN(const bool wants, node_->WantsToTakePart());
    const bool is_member = node_->layouts()->newest().FindMember(self_) != nullptr ||
                           node_->members()->Includes(self_);
    if (wants || (is_member && options_.cache_bytes != 0)) {
      ring::Member self;
      self.is_thin = options_.cache_bytes != 0;
      self.node = self_;
      self.weight = options_.weight.value_or(1);
      self.zone = options_.zone;
      self.datacentre = options_.datacentre;
      taking_part_.emplace(ops::TakePart(
          node_.get(), std::move(self), &stopping_, [is_member](const std::string& why) {
            spdlog::info("this node {}: {}",
                         is_member ? "still holds all content" : "stores no data yet", why);
          }));
    }
    return Status::Ok();
  }

  client::InodeReserve* inodes() override { return &*inodes_; }
  node::ClusterNode* cluster_node() override { return node_.get(); }
  Status Health() override { return node_->db()->GetStats().background_error; }

  // Whether it makes sense to send requests here.
  Status Readiness() {
    KVFS_RETURN_IF_ERROR(Health());
    const auto view = node_->view();
    const std::vector<env::NodeId> keepers = node_->layouts()->Keepers();
    size_t alive = 0;
    for (const env::NodeId keeper : keepers) {
      alive += view->IsAlive(keeper) ? 1 : 0;
    }
    const size_t all = keepers.size();
    return alive > all / 2 ? Status::Ok()
                           : Status::Unavailable("only " + std::to_string(alive) + " of " +
                                                 std::to_string(all) +
                                                 " members are reachable, which is not a majority");
  }

  const NodeServiceOptions options_;
  uint64_t self_ = 0;
  bool stopped_ = false;
  MachineWatch machine_;
  TroubleLog trouble_;
  std::optional<PeerSaver> peer_saver_;
  const ServiceNotifier notifier_ = ServiceNotifier::FromEnvironment();
  env::posix::PosixEnv env_;
  SlowLog own_slow_log_;
  SlowLog* const slow_log_;
  LiveLimits limits_{options_};
  ops::ClientRoster clients_{env_.env().clock};
  BusAddressBook addresses_;
  std::optional<PathKeeper> paths_;
  std::unique_ptr<node::ClusterGuard> guard_;  // between node_ and bus_; outlives both
  std::unique_ptr<node::ClusterNode> node_;
  std::optional<client::InodeReserve> inodes_;
  std::unique_ptr<transport::ZmqMessageBus> bus_;
  std::optional<BusMetrics> bus_metrics_;
  std::optional<RefusalStatus> refusal_status_;
  std::optional<VersionStatus> version_status_;
  ops::AdminService admin_;
  std::optional<ops::ClusterAdmin> cluster_admin_;
  std::optional<ops::LayoutAdmin> layout_admin_;
  std::optional<ops::AccessAdmin> access_admin_;
  std::optional<ops::InvitationAdmin> invitation_admin_;
  std::optional<TreeDigestAdmin> tree_digest_;
  std::optional<ContentAudit> content_audit_;
  ProcessAdmin process_admin_;
  std::unique_ptr<AdminServer> admin_server_;
  std::unique_ptr<HttpServer> http_;  // null: not asked for
  // Whether others were told of the same members; nothing once that is known.
  std::optional<Task<Status>> compared_;
  env::StopFlag stopping_;
  std::optional<Task<void>> learning_uid_;  // where the store did not know it
  std::optional<Task<void>> taking_part_;   // where it has to become a member
};

}  // namespace

Status CheckHttpCanListen(const std::string& address, bool insecure) {
  const Status status = HttpServer::Start(address, insecure, {}).status();
  return status.code() == Code::kBusy ? Status::Unavailable(status.message()) : status;
}

Result<std::unique_ptr<NodeService>> NodeService::Start(const NodeServiceOptions& options) {
  KVFS_RETURN_IF_ERROR(CheckNodeServiceOptions(options));
  auto service = std::make_unique<NodeServiceImpl>(options);
  KVFS_RETURN_IF_ERROR(service->Start());
  return std::unique_ptr<NodeService>(std::move(service));
}

}  // namespace kvfs::tools
