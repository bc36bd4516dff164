#include "kvcore/node/cluster_node.h"

#include <algorithm>
#include <utility>

#include "kvcore/client/placement/told_layouts.h"
#include "kvcore/engine/util/file_names.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/store_items.h"
#include "kvcore/node/dropped_nodes.h"
#include "kvcore/node/local_first.h"
#include "kvcore/node/store/boot_note.h"
#include "kvcore/node/store/counter_floor.h"
#include "kvcore/node/store/layout_note.h"
#include "kvcore/proto/storage.pb.h"
#include "kvcore/ring/difference.h"

namespace kvfs::node {
namespace {

using replication::Method;
using replication::NodeLocalKey;
using replication::NumberSource;

constexpr int64_t kTidyLookMicros = 1'000'000;

Bytes TakesPartKey() { return NodeLocalKey("takes-part"); }

}  // namespace

ClusterNode::ClusterNode(ClusterNodeOptions options, std::unique_ptr<engine::Db> db, env::Env env)
    : options_(std::move(options)),
      env_(env),
      jobs_(env.clock, options_.log_job),
      router_({.self = options_.self,
               .pk_tag = options_.pk_tag,
               .clients = options_.clients,
               .on_request = options_.on_request,
               .jobs = &jobs_},
              env),
      db_(std::move(db)),
      opened_at_(db_->LastPosition()),
      engine_store_(db_.get()),
      store_(options_.partition_bits, options_.cluster_id, &engine_store_),
      rollbacks_({.store = &store_,
                  .scheduler = env.scheduler,
                  .durable_position = [this] { return db_->SyncedPosition(); },
                  .on_rollback = std::bind_front(&ClusterNode::RecoverFromRollback, this)}),
      hybrid_clock_(versioning::kMaxClockLeadMillis),
      sums_(&store_, {.is_being_dropped =
                          [this](const replication::ChunkId& id, const replication::ChunkRef& ref) {
                            const Result<bool> is_copied = journal_->IsWorthCopying(id, ref);
                            // If this node cannot tell, the peer decides.
                            if (is_copied.status().code() == Code::kUnavailable) {
                              return Result<bool>(false);
                            }
                            return is_copied.ok() ? Result<bool>(!*is_copied) : is_copied;
                          }}),
      scrubber_(options_.scrubber,
                {.store = &store_,
                 .clock = env.clock,
                 .scheduler = env.scheduler,
                 .mend = [this](replication::ChunkId id) { return chunk_repair_->MendChunk(id); },
                 .jobs = &jobs_}) {
  engine_store_.ReportDamageTo(&jobs_);
}

Task<Result<std::unique_ptr<ClusterNode>>> ClusterNode::Open(ClusterNodeOptions options,
                                                             env::Env env, std::string directory) {
  KVFS_CO_ASSIGN_OR_RETURN(auto db, engine::Db::Open(options.engine, env, directory));
  co_return co_await Open(std::move(options), env, std::move(directory), std::move(db));
}

Task<Result<std::unique_ptr<ClusterNode>>> ClusterNode::Open(ClusterNodeOptions options,
                                                             env::Env env, std::string directory,
                                                             std::unique_ptr<engine::Db> db) {
  std::unique_ptr<ClusterNode> node(new ClusterNode(std::move(options), std::move(db), env));
  Status identified = co_await node->Identify(directory);
  if (!identified.ok()) {
    co_return identified.Annotate(directory);
  }
  co_return std::move(node);
}

Task<Status> ClusterNode::Identify(const std::string& directory) {
  KVFS_CO_ASSIGN_OR_RETURN(Bytes directory_identity, env_.files->FileIdentity(engine::FilePath(
                                                         directory, engine::FileKind::kLock)));
  Result<Identity> identity = LoadIdentity(&store_);
  const bool is_new = identity.status().code() == Code::kNotFound;
  const auto now_micros =
      static_cast<uint64_t>(std::max<int64_t>(env_.clock->WallNanos() / 1000, 1000));
  if (identity.ok()) {
    identity_ = std::move(*identity);
    if (identity_.cluster_id != options_.cluster_id) {
      co_return Status::InvalidArgument(
          "the data directory belongs to another cluster or to a standalone mount; check --data "
          "and --cluster");
    }
    if (identity_.node_id != options_.self) {
      co_return Status::InvalidArgument("the data directory belongs to node " +
                                        std::to_string(identity_.node_id) + ", not to node " +
                                        std::to_string(options_.self));
    }
    if (identity_.partition_bits != options_.partition_bits) {
      co_return Status::InvalidArgument(
          "the store was created with a different number of partitions");
    }
    // The store may have been rolled back. A node mints less than one dot per microsecond, so the
    // clock is ahead of every dot that the store has forgotten, unless the clock is wrong.
    KVFS_CO_ASSIGN_OR_RETURN(const uint64_t next_dot,
                             RaiseCounter(NodeLocalKey("dots"), now_micros, &store_));
    const bool is_clock_behind = next_dot > now_micros + replication::kDotBlock;
    if (identity_.directory_identity != directory_identity || is_clock_behind) {
      if (identity_.directory_identity != directory_identity) {
        KVFS_CO_RETURN_IF_ERROR(MarkAsOutdated());  // durable when the identity is
      }
      KVFS_CO_RETURN_IF_ERROR(MigrateStore(&identity_, &store_));
      RenewStorageEpoch(&identity_, env_.random, std::move(directory_identity));
      Status saved = co_await SaveIdentity(identity_, &store_);
      KVFS_CO_RETURN_IF_ERROR(saved);
    }
  } else if (!is_new) {
    co_return identity.status();
  } else {
    identity_ = NewIdentity(env_.random, std::move(directory_identity));
    identity_.cluster_id = options_.cluster_id;
    identity_.in_cluster = true;
    identity_.node_id = options_.self;
    identity_.partition_bits = options_.partition_bits;
    if (options_.layouts == nullptr) {
      co_return Status::InvalidArgument("a new node needs the cluster's members or a node to join");
    }
    KVFS_CO_RETURN_IF_ERROR(MarkAsNew());  // durable when the identity is
    Status saved = co_await SaveIdentity(identity_, &store_);
    KVFS_CO_RETURN_IF_ERROR(saved);
  }
  is_new_ = is_new;
  std::optional<ring::RingView> given;
  if (options_.layouts != nullptr) {
    given.emplace(*options_.layouts);
  }
  auto kept = co_await AdoptLayouts(std::move(given), &store_);
  KVFS_CO_RETURN_IF_ERROR(kept.status());
  kept_.emplace(std::move(*kept));
  placement_.emplace(kept_->view);
  NumberSource::Options dots;
  dots.key = NodeLocalKey("dots");
  dots.block = replication::kDotBlock;
  KVFS_CO_ASSIGN_OR_RETURN(dots_, NumberSource::Open(dots, &store_, env_.scheduler));
  NumberSource::Options lives;
  lives.key = NodeLocalKey("lives");
  lives.block = 1;
  // Above the lives that a lost or rolled-back store has forgotten.
  KVFS_CO_RETURN_IF_ERROR(RaiseCounter(lives.key, now_micros / 1000, &store_).status());
  KVFS_CO_ASSIGN_OR_RETURN(lives_, NumberSource::Open(lives, &store_, env_.scheduler));
  co_return Status::Ok();
}

Status ClusterNode::MarkAsNew() {
  std::vector<replication::StoreWrite> writes(1);
  writes[0].key = antientropy::MayLackChunksKey();
  for (uint32_t partition = 0; partition >> options_.partition_bits == 0; ++partition) {
    const auto homes = options_.layouts->PreferenceList(partition);
    if (std::find(homes.begin(), homes.end(), options_.self) != homes.end()) {
      writes.push_back(replication::RecoveringWrite(partition));
    }
  }
  if (options_.takes_part) {
    writes.emplace_back().key = TakesPartKey();
  }
  return store_.Apply(std::move(writes), {}).status();
}

Bytes MayHaveLostContentKey() { return NodeLocalKey("check-content"); }

Status ClusterNode::NoteRecoveredKey() {
  if (!is_new_ || has_noted_recovery_) {
    return Status::Ok();
  }
  std::vector<replication::StoreWrite> writes(1);
  writes[0].key = MayHaveLostContentKey();
  KVFS_RETURN_IF_ERROR(store_.Apply(std::move(writes), {}).status());
  has_noted_recovery_ = true;
  return Status::Ok();
}

void ClusterNode::NoteDroppedNodes() {
  const Status noted = journal_->is_enabled() ? Status::Ok() : NoteDropped(*layouts(), &store_);
  if (!noted.ok()) {
    env::Job(&jobs_, kContentCheckJob).Report(noted, 0);
  }
}

Status ClusterNode::MarkAsOutdated() {
  std::vector<replication::StoreWrite> writes(1);
  writes[0].key = antientropy::MayLackChunksKey();
  for (uint32_t partition = 0; partition >> options_.partition_bits == 0; ++partition) {
    const Result<Bytes> marker = store_.Get(replication::UnsyncedKey(partition));
    if (!marker.ok() || *marker != replication::RecoveringWrite(partition).value) {
      writes.push_back(replication::OutdatedWrite(partition));
    }
  }
  return store_.Apply(std::move(writes), {}).status();
}

Task<Status> ClusterNode::RequireRecovery(ring::RingView view) {
  const auto before = layouts();
  for (uint32_t partition = 0; partition < view.current().partition_count(); ++partition) {
    if (view.current().Keeps(options_.self, partition)) {
      const bool is_new = !before->current().Keeps(options_.self, partition);
      const Status marked =
          co_await replica_->store.RequireRecovery(partition, is_new, view.stage().version());
      KVFS_CO_RETURN_IF_ERROR(marked);
    } else if (IsListed()) {  // it will vote again, and its old states could outrank the new ones
      const Status discarded = co_await DiscardKeys(partition);
      KVFS_CO_RETURN_IF_ERROR(discarded);
    }
  }
  std::vector<replication::StoreWrite> writes(1);
  writes[0].key = antientropy::MayLackChunksKey();
  writes.emplace_back().key = MayHaveLostContentKey();
  co_return store_.Apply(std::move(writes), {}).status();  // durable when the layout is
}

Task<Status> ClusterNode::DiscardKeys(uint32_t partition) {
  constexpr int64_t kListMicros = 30'000'000;
  replication::pb::ListRequest request;
  request.set_partition(partition);
  KVFS_CO_ASSIGN_OR_RETURN(
      const replication::Listing listing,
      co_await replication::ListAt(rpc_.get(), options_.self, std::move(request), kListMicros));
  const std::function<bool()> always = [] { return true; };
  for (const auto& [pk, state] : listing.states) {
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_gone, co_await replica_->transfer.Discard(pk, always));
    if (!is_gone) {
      co_return Status::Busy("a key of the former layout is still in use");
    }
  }
  co_return Status::Ok();
}

bool ClusterNode::has_roster() const {
  return access_ != nullptr && journal_->is_enabled() &&
         layouts()->newest().spec().datacentres.size() == 1;
}

Task<Status> ClusterNode::RecoverFromRollback(env::NodeId witness) {
  const uint64_t version = layouts()->stage().version();
  for (uint32_t partition = 0; partition >> options_.partition_bits == 0; ++partition) {
    const Status marked = co_await replica_->store.RequireRecovery(partition, false, version);
    KVFS_CO_RETURN_IF_ERROR(marked);
  }
  std::vector<replication::StoreWrite> writes(1);
  writes[0].key = antientropy::MayLackChunksKey();
  KVFS_CO_RETURN_IF_ERROR(store_.Apply(std::move(writes), {}).status());
  if (options_.on_rollback) {
    options_.on_rollback(witness);
  }
  rebuilder_->Start();
  co_return Status::Ok();
}

Status ClusterNode::KeyDamage() const {
  const Status failure = db_->GetStats().background_error;
  return failure.code() == Code::kCorruption ? failure : engine_store_.key_damage();
}

void ClusterNode::SetPaused(bool is_paused) {
  is_paused_ = is_paused;
  if (is_paused && rpc_ != nullptr) {
    // Their replies are lost. After a short pause, the calls would run into their time-outs later,
    // and a peer that is there would count as gone.
    for (const env::NodeId node : members()->nodes) {
      rpc_->GiveUp(node);
    }
  }
}

Result<bool> ClusterNode::WantsToTakePart() { return store_.Contains(TakesPartKey()); }

Status ClusterNode::HasTakenPart() {
  std::vector<replication::StoreWrite> writes(1);
  writes[0].kind = replication::StoreWrite::Kind::kDelete;
  writes[0].key = TakesPartKey();
  return store_.Apply(std::move(writes), {}).status();
}

Task<Status> ClusterNode::Start(env::MessageBus* bus) {
  KVFS_CO_RETURN_IF_ERROR(NoteBoot(options_.home.boot_id, &store_));  // durable when the life is
  KVFS_CO_ASSIGN_OR_RETURN(const uint64_t life, co_await lives_->Take(1));
  const Status recorded = co_await rollbacks_.Start(life, opened_at_);
  KVFS_CO_RETURN_IF_ERROR(recorded);
  bus_ = std::make_unique<BusFork>(bus, options_.self);
  env_.bus = bus_->Branch(kRpcType);
  if (options_.addresses != nullptr) {
    env::Env env = env_;
    env.bus = bus_->Branch(kMembershipType);
    GossipOptions gossip = options_.gossip;
    gossip.jobs = &jobs_;
    gossip.longest_round_trip = [this] { return rpc_->LongestRoundTrip(); };
    KVFS_CO_ASSIGN_OR_RETURN(gossip_,
                             Gossip::Open(std::move(gossip), env, &store_, options_.addresses));
  }
  rpc_ = std::make_unique<Rpc>(env_, options_.self, life);
  rpc_->AddInspector(&rollbacks_);
  if (Status guarded = StartAccess(); !guarded.ok()) {
    rpc_.reset();  // Stop() takes it as the sign that all the parts below exist
    co_return guarded;
  }
  CreateLayoutKeeper();
  CreateWatches();
  CreateReplica();
  CreateChunkHome();
  CreateBranches();
  CreateServices();
  CreateJournal();
  const Status opened = co_await OpenJournal();
  if (!opened.ok()) {
    rpc_.reset();
    co_return opened;
  }
  if (gossip_ != nullptr) {
    gossip_->Start();  // says where the others are reached
  }
  CreateAntiEntropy();
  CreateRebalancing();
  CreateAbsenceKeeper();
  CreateRebuilder();
  StartRouter();  // requests arrive from here on, so all that serves them must exist
  StartJobs();
  co_return Status::Ok();
}

Task<Status> ClusterNode::OpenJournal() {
  // Taking the life has synced what the previous process left.
  const Status loaded = co_await journal_->Load();
  KVFS_CO_RETURN_IF_ERROR(loaded);
  // Only now, so that an earlier release can still open a store that is too full to be converted.
  KVFS_CO_RETURN_IF_ERROR(MigrateStore(&identity_, &store_));
  KVFS_CO_RETURN_IF_ERROR(journal_->Open());
  if (journal_->is_enabled()) {
    rpc_->NoteDerivedTree();
  }
  co_return Status::Ok();
}

void ClusterNode::CreateLayoutKeeper() {
  LayoutKeeper::Parts layouts;
  layouts.store = &store_;
  layouts.rpc = rpc_.get();
  layouts.placement = &*placement_;
  layouts.clock = env_.clock;
  layouts.scheduler = env_.scheduler;
  layouts.jobs = &jobs_;
  layouts.changed = [this](const ring::LayoutStage& stage) {
    NoteDroppedNodes();
    journal_->OnLayoutChanged();
    if (options_.on_layout) {
      options_.on_layout(stage);
    }
  };
  layouts.before_force = [this](ring::RingView view) { return RequireRecovery(std::move(view)); };
  layouts.after_force = [this] { rebuilder_->Start(); };
  layouts.is_listed = [this] { return IsListed(); };
  keeper_ = std::make_unique<LayoutKeeper>(options_.agreement, options_.self, *kept_, layouts);
  keeper_->SetMayLearn(!is_new_ || options_.layouts_are_told);
  rpc_->OnNewerLayout([this](env::NodeId from) { keeper_->Seen(from); });
}

void ClusterNode::CreateWatches() {
  watch_ = std::make_unique<WatchService>(options_.watch, options_.partition_bits, rpc_.get(), env_,
                                          [this](const Bytes& pk, const replication::Realm& realm) {
                                            replication::StoreItems items(&store_);
                                            const auto is_of_realm =
                                                replication::IsOfRealm(&items, pk, realm);
                                            return is_of_realm.ok() && *is_of_realm;
                                          });
  replication::MajorityWatchOptions majority;
  majority.self = options_.self;
  majority.jobs = &jobs_;
  majority.reach = options_.majority;
  majority.is_recovering = [this](uint32_t partition) {
    return replica_->store.IsRecovering(partition);
  };
  majority_ = std::make_unique<replication::MajorityWatch>(majority, &*placement_, rpc_.get(),
                                                           env_.clock, env_.scheduler);
  paced_ = std::make_unique<BandwidthLimit>(options_.background_bytes_per_second, majority_.get(),
                                            env_, &stopping_);
}

void ClusterNode::CreateReplica() {
  former_homes_ = std::make_unique<FormerHomes>(
      options_.former_homes, FormerHomes::Parts{.placement = &*placement_,
                                                .peers = rpc_.get(),
                                                .store = &store_,
                                                .clock = env_.clock,
                                                .scheduler = env_.scheduler,
                                                .others = [this] { return OtherNodes(); },
                                                .jobs = &jobs_});
  replication::HomeOptions home = options_.home;
  home.has_former_homes = [this](uint32_t partition) {
    return former_homes_->MayHoldBranch(partition);
  };
  home.partition_bits = options_.partition_bits;
  replica_ = std::make_unique<replication::Replica>(home, &store_, paced_.get(), env_.scheduler);
  replication::ReplicatedPrimaryOptions primary;
  primary.jobs = &jobs_;
  primary.self = options_.self;
  primary.partition_bits = options_.partition_bits;
  primary.storage_epoch = identity_.storage_epochs.back();
  primary.pusher = options_.pusher;
  primary.max_hints = options_.chunks.max_hints;
  primary.branch_slice_bytes = options_.home.branch_slice_bytes;
  hub_placement_.emplace(&*placement_, [this](std::vector<env::NodeId> nodes) {
    const journal::Progress& progress = *journal_->shared().progress;
    return journal_->is_enabled() ? progress.HubsFirst(std::move(nodes)) : nodes;
  });
  replication::ReplicatedPrimary::Parts parts;
  parts.placement = hub_placement();
  parts.replica = replica_.get();
  parts.peers = paced_.get();
  parts.watch = majority_.get();
  parts.store = &store_;
  parts.dots = dots_.get();
  parts.hybrid_clock = &hybrid_clock_;
  parts.clock = env_.clock;
  parts.scheduler = env_.scheduler;
  parts.changed = std::bind_front(&ClusterNode::ReportChange, this);
  primary_ = std::make_unique<replication::ReplicatedPrimary>(primary, parts);
}

void ClusterNode::CreateChunkHome() {
  replication::ChunkHomeOptions chunks = options_.chunks;
  chunks.on_damage = [this](const replication::ChunkId& id) { scrubber_.Report(id); };
  chunks_ = std::make_unique<replication::ChunkHome>(identity_.storage_epochs.back(), &store_,
                                                     dots_.get(), env_.scheduler, chunks);
  replication::ChunkHintsOptions hints;
  hints.jobs = &jobs_;
  hints.self = options_.self;
  hints.partition_bits = options_.partition_bits;
  chunk_hints_ = std::make_unique<replication::ChunkHints>(hints, &*placement_, paced_.get(),
                                                           chunks_.get(), env_.scheduler);
}

void ClusterNode::CreateBranches() {
  replication::BranchesOptions branches = options_.branches;
  branches.jobs = &jobs_;
  branches.self = options_.self;
  branches.partition_bits = options_.partition_bits;
  replication::Branches::Parts branch_parts;
  branch_parts.placement = &*placement_;
  branch_parts.store = &replica_->branches;
  branch_parts.watch = majority_.get();
  branch_parts.random = env_.random;
  branch_parts.hybrid_clock = &hybrid_clock_;
  branch_parts.clock = env_.clock;
  branch_parts.scheduler = env_.scheduler;
  branch_parts.changed = std::bind_front(&ClusterNode::ReportChange, this);
  branch_parts.hides_chunks = [this] {
    // The members may have stopped waiting for a removed node, and dropped what it builds on.
    return HidesChunks() || (IsRemoved() && !eraser_->HasHandedOverChunks());
  };
  branches_ = std::make_unique<replication::Branches>(branches, branch_parts);
}

void ClusterNode::CreateServices() {
  service_ = std::make_unique<replication::Service>(replica_.get(), primary_.get(), branches_.get(),
                                                    majority_.get());
  storage_ = std::make_unique<replication::StorageService>(options_.partition_bits, chunks_.get(),
                                                           &store_);
  replication::CoordinatorOptions coordinator;
  coordinator.partition_bits = options_.partition_bits;
  coordinator_ = std::make_unique<replication::Coordinator>(coordinator, hub_placement(),
                                                            rpc_.get(), env_.clock, env_.scheduler);
  drop_guard_ = std::make_unique<DropGuard>(coordinator_.get(), env_.clock);
}

void ClusterNode::CreateRebuilder() {
  replication::RebuilderOptions rebuild;
  rebuild.jobs = &jobs_;
  rebuild.window = &window_;
  rebuild.self = options_.self;
  rebuild.before_fetch = [this] { return NoteRecoveredKey(); };
  rebuilder_ = std::make_unique<replication::Rebuilder>(rebuild, &*placement_, &replica_->store,
                                                        &replica_->transfer, rpc_.get(),
                                                        env_.random, env_.scheduler);
}

void ClusterNode::StartJobs() {
  anti_entropy_->Start();
  keeper_->Start();
  mover_->Start();
  eraser_->Start();
  rebuilder_->Start();
  primary_->Start();
  branches_->Start();
  chunk_hints_->Start();
  journal_->Start();
  former_homes_->Start();
  absences_->Start();
  if (access_ != nullptr) {
    access_->Start();
    roster_keeper_->Start();
  }
  tidy_.Start();
  scrubber_.Start();
}

void ClusterNode::ReportChange(const Bytes& pk, const std::vector<Bytes>& cks, uint64_t session) {
  watch_->Changed(Bytes(replication::OwnerOfLocks(pk)), cks, session);
}

Status ClusterNode::StartAccess() {
  if (!options_.access.is_on) {
    return Status::Ok();
  }
  AccessKeeper::Parts parts;
  parts.self = options_.self;
  parts.roster_changed = [this](journal::Roster roster) {
    if (journal_ != nullptr) {
      journal_->SetRoster(std::move(roster));
    }
  };
  parts.store = &store_;
  parts.peers = rpc_.get();
  parts.clock = env_.clock;
  parts.scheduler = env_.scheduler;
  parts.jobs = &jobs_;
  parts.others = [this] {
    std::vector<env::NodeId> others = OtherNodes();
    const auto view = layouts();
    for (const ring::Member& member : view->newest().members()) {  // also those that have stopped
      if (member.node != options_.self && std::ranges::count(others, member.node) == 0) {
        others.push_back(member.node);
      }
    }
    for (const env::NodeId node : members()->nodes) {
      if (node != options_.self && std::ranges::count(others, node) == 0) {
        others.push_back(node);
      }
    }
    return others;
  };
  KVFS_ASSIGN_OR_RETURN(access_, AccessKeeper::Open(options_.access, std::move(parts)));
  rpc_->AddInspector(access_.get());
  return Status::Ok();
}

void ClusterNode::StartRouter() {
  router_.Connect({.replication = service_.get(),
                   .storage = storage_.get(),
                   .anti_entropy = &sums_,
                   .journal = journal_.get(),
                   .tree = tree_server_.get(),
                   .watch = watch_.get(),
                   .layouts = keeper_.get(),
                   .access = access_.get(),
                   .drop_guard = drop_guard_.get(),
                   .bandwidth = paced_.get(),
                   .peers = rpc_.get(),
                   .placement = &*placement_,
                   .members = [this] { return view(); },
                   .transfers =
                       [this](env::NodeId from) {
                         former_homes_->NoteContact(from);
                         return Transfers();
                       },
                   .is_intact = [this] { return IsSound() && KeyDamage().ok(); }});
  rpc_->Start(std::bind_front(&RequestRouter::Serve, &router_),
              std::bind_front(&RequestRouter::Notify, &router_));
}

void ClusterNode::CreateJournal() {
  journal::Replicator::Parts parts;
  parts.self = options_.self;
  parts.store_id = identity_.storage_epochs.back();
  parts.placement = &*placement_;
  parts.partition_bits = options_.partition_bits;
  parts.store = &store_;
  parts.chunks = chunks_.get();
  parts.trunk = {.replica = &replica_->store,
                 .coordinator = coordinator_.get(),
                 .close_to_files = [this] { return CloseTrunk(); }};
  parts.peers = paced_.get();
  parts.unwatched_peers = rpc_.get();
  parts.hybrid_clock = &hybrid_clock_;
  parts.clock = env_.clock;
  parts.scheduler = env_.scheduler;
  parts.random = env_.random;
  parts.jobs = &jobs_;
  parts.on_items = std::bind_front(&ClusterNode::TellWatchers, this);
  journal::ReplicatorOptions options = options_.journal;
  if (const uint64_t rate = options_.background_bytes_per_second; rate != 0) {
    options.max_fetch_bytes = std::min<uint64_t>(options.max_fetch_bytes, rate / 4);  // no bursts
  }
  journal_ = std::make_unique<journal::Replicator>(options, std::move(parts));
  if (access_ != nullptr) {
    journal_->SetRoster(access_->roster());
  }
  tree_server_ = std::make_unique<journal::TreeServer>(
      journal_.get(), std::bind_front(&OpenLocalFirstClient, this, nullptr));
}

Task<void> ClusterNode::CloseTrunk() {
  constexpr int64_t kLookMicros = 5'000;
  rpc_->NoteDerivedTree();
  while (router_.tree_transactions() > 0 && !stopping_) {
    co_await env::SleepFor(env_.scheduler, kLookMicros);
  }
}

void ClusterNode::TellWatchers(const journal::TreePlan& plan, uint64_t session) {
  if (watch_->watchers() == 0) {
    return;
  }
  for (auto item = plan.items.begin(); item != plan.items.end();) {
    const Bytes& pk = item->first.first;
    std::vector<Bytes> cks;
    for (; item != plan.items.end() && item->first.first == pk; ++item) {
      cks.push_back(item->first.second);
    }
    watch_->Changed(pk, cks, session);
  }
}

Status ClusterNode::UpdateIdentity(const std::function<void(Identity*)>& change) {
  const std::lock_guard lock(identity_mutex_);
  KVFS_ASSIGN_OR_RETURN(Identity identity, LoadIdentity(&store_));
  change(&identity);
  std::vector<replication::StoreWrite> writes(1, IdentityWrite(identity));
  return store_.Apply(std::move(writes), {}).status();
}

void ClusterNode::CreateAntiEntropy() {
  replication::ChunkRepairOptions repair;
  repair.self = options_.self;
  repair.partition_bits = options_.partition_bits;
  repair.is_alive = [this](env::NodeId node) { return IsAlive(node); };
  repair.is_wanted = [this](const replication::ChunkId& id, const replication::ChunkRef& ref) {
    return journal_->IsWorthCopying(id, ref);
  };
  chunk_repair_ =
      std::make_unique<replication::ChunkRepair>(repair, &*placement_, paced_.get(), chunks_.get());
  chunk_copy_ =
      std::make_unique<replication::ChunkCopy>(chunk_repair_.get(), paced_.get(), &window_);
  antientropy::AntiEntropyOptions options = options_.anti_entropy;
  options.is_receiving = [this] { return journal_ != nullptr && journal_->IsBehindPeers(); };
  options.is_thin = [this](env::NodeId node) { return members()->Caches(node); };
  options.jobs = &jobs_;
  options.self = options_.self;
  options.partition_bits = options_.partition_bits;
  antientropy::AntiEntropy::Parts parts;
  parts.placement = &*placement_;
  parts.store = &store_;
  parts.service = &sums_;
  parts.peers = paced_.get();
  parts.coordinator = coordinator_.get();
  parts.chunks = chunk_repair_.get();
  parts.bulk = chunk_copy_.get();
  parts.clock = env_.clock;
  parts.scheduler = env_.scheduler;
  anti_entropy_ = std::make_unique<antientropy::AntiEntropy>(options, parts);
}

bool ClusterNode::IsRemoved() const {
  const auto view = layouts();
  return view->current().FindMember(options_.self) == nullptr &&
         view->newest().FindMember(options_.self) == nullptr;
}

bool ClusterNode::HidesChunks() const {
  const auto hints = chunks_->HintCount();
  if (hints.ok() && *hints == 0) {
    return false;
  }
  const ring::RingView newest(layouts()->shared_newest());
  return !std::ranges::binary_search(newest.Keepers(), options_.self);
}

std::vector<env::NodeId> ClusterNode::OtherNodes() const {
  std::vector<env::NodeId> others;
  if (const auto who = view(); who != nullptr) {
    for (const auto& [node, status] : who->peers()) {
      if (node != options_.self && status.state != membership::State::kLeft) {
        others.push_back(node);
      }
    }
  }
  return others;
}

bool ClusterNode::IsAlive(env::NodeId node) const {
  const auto who = view();
  return who == nullptr || node == options_.self || who->IsAlive(node);
}

void ClusterNode::CreateRebalancing() {
  MoverOptions mover = options_.mover;
  mover.jobs = &jobs_;
  mover.self = options_.self;
  mover.partition_bits = options_.partition_bits;
  Mover::Parts moving;
  moving.placement = &*placement_;
  moving.peers = majority_.get();  // whoever is silent is not waited for
  moving.replica = replica_.get();
  moving.chunks = chunk_copy_.get();
  moving.window = &window_;
  moving.store = &store_;
  moving.clock = env_.clock;
  moving.scheduler = env_.scheduler;
  moving.is_alive = [this](env::NodeId node) { return IsAlive(node); };
  moving.roster = [this] { return members()->roster; };
  moving.complete = [this](ring::LayoutId layout) { return keeper_->Complete(layout); };
  moving.newer = [this](env::NodeId node) { keeper_->Seen(node); };
  mover_ = std::make_unique<Mover>(mover, std::move(moving));
  EraserOptions eraser = options_.eraser;
  eraser.jobs = &jobs_;
  eraser.self = options_.self;
  eraser.partition_bits = options_.partition_bits;
  Eraser::Parts erasing;
  erasing.placement = &*placement_;
  erasing.transfer = &replica_->transfer;
  erasing.chunks = chunks_.get();
  erasing.repair = chunk_repair_.get();
  erasing.store = &store_;
  erasing.scheduler = env_.scheduler;
  erasing.may_start = [this] {
    // Until the members wait for its branches, a sweep takes the chunks handed over for surplus.
    const auto branches = replica_->branches.List({}, 1);
    return !IsRemoved() || (branches.ok() && branches->empty()) ||
           former_homes_->HasContactedMembers();
  };
  erasing.keeps_all = [this] { return IsListed(); };
  eraser_ = std::make_unique<Eraser>(eraser, erasing);
  if (access_ != nullptr) {
    roster_keeper_ = std::make_unique<RosterKeeper>(
        RosterKeeper::Parts{.journal = journal_.get(),
                            .access = access_.get(),
                            .layouts = keeper_.get(),
                            .placement = &*placement_,
                            .scheduler = env_.scheduler,
                            .jobs = &jobs_,
                            .has_roster = [this] { return has_roster(); }});
  }
}

void ClusterNode::CreateAbsenceKeeper() {
  absences_ = std::make_unique<AbsenceKeeper>(
      AbsenceKeeper::Parts{.self = options_.self,
                           .dead_micros = options_.rebuild_after_micros,
                           .layouts = keeper_.get(),
                           .placement = &*placement_,
                           .peers = rpc_.get(),
                           .clock = env_.clock,
                           .scheduler = env_.scheduler,
                           .jobs = &jobs_,
                           // With a journal, every full member has everything already.
                           .view = [this] { return journal_->is_enabled() ? nullptr : view(); },
                           .stored_bytes = [this] { return db_->GetStats().DiskBytes(); }});
}

replication::pb::TransfersReply ClusterNode::Transfers() const {
  auto progress = mover_->Progress();
  progress.set_to_erase(eraser_->left());
  const uint64_t layout = layouts()->current().id().number;  // first: by no older one is one begun
  if (const auto branched = replica_->branches.List({}, 1);
      branched.ok() && branched->empty() && !HidesChunks() && !journal_->HasUnmergedRecords()) {
    progress.set_branchless_layout(layout);
  }
  return progress;
}

// The job looks at least every second, so that it also tidies when the node has become idle.
env::BackgroundJob::Spec ClusterNode::TidySpec() {
  return {.kind = {"tidy", "sync idle partitions"},
          .pass = [this] { return Tidy(); },
          .pause_micros = std::min(options_.tidy_micros, kTidyLookMicros),
          .idle_micros = [this] { return is_tidy_ ? env::kUntilWoken : 0; }};
}

Task<env::PassResult> ClusterNode::Tidy() {
  is_tidy_ = false;
  untidy_micros_ += kTidyLookMicros;
  if (untidy_micros_ < options_.tidy_micros && !env::IsIdle(&jobs_)) {
    co_return env::PassEnd::kUnreported;
  }
  untidy_micros_ = 0;
  Status worst = co_await replica_->Tidy();
  is_tidy_ = env::IsIdle(&jobs_);
  if (is_tidy_) {  // the first pass has only noted the latest writes
    const Status synced = co_await replica_->store.SyncIdlePartitions();
    env::KeepWorst(&worst, synced);
  }
  env::KeepWorst(&worst, rollbacks_.Save());
  co_return env::CheckedUnless(worst);
}

// An answer may be lost while the other one's bus finds this node again.
Task<Result<Bytes>> ClusterNode::AskForMembers(env::NodeId node, int64_t micros) {
  constexpr int64_t kAttemptMicros = 500'000;
  const int64_t deadline = env_.clock->MonotonicMicros() + micros;
  while (true) {
    const int64_t left = deadline - env_.clock->MonotonicMicros();
    auto answer = co_await rpc_->Call(node, Method::kMembers, {}, std::min(left, kAttemptMicros));
    const int64_t pause = std::min(deadline - env_.clock->MonotonicMicros(), kAttemptMicros);
    if (answer.ok() || pause <= 0 || stopping_) {
      co_return answer;
    }
    if (answer.status().code() == Code::kUnavailable) {
      co_await env::SleepFor(env_.scheduler, pause);
    }
  }
}

Task<Status> ClusterNode::CompareLayouts(int64_t micros) {
  const auto own = layouts();
  std::vector<env::NodeId> asked;
  std::vector<Task<Result<Bytes>>> answers;  // all at once
  for (const ring::Member& member : own->newest().members()) {
    if (member.node != options_.self) {
      asked.push_back(member.node);
      answers.push_back(AskForMembers(member.node, micros));
    }
  }
  const bool is_guess = is_new_ && !options_.layouts_are_told;
  const ring::LayoutId id = own->newest().id();
  size_t same = 1;  // this one
  size_t others = 0;
  Status difference;
  for (size_t i = 0; i < asked.size(); ++i) {
    Task<Result<Bytes>>& one = answers[i];
    const auto answer = co_await one;
    const auto told =
        answer.ok() ? client::ParseMembers(*answer) : Result<client::ToldLayouts>(answer.status());
    if (!told.ok()) {
      continue;
    }
    const ring::Layout& theirs = told->view.newest();
    if (theirs.id().number > layouts()->newest().id().number) {
      if (is_guess) {
        co_return Status::InvalidArgument(
            "the cluster's members have changed since it was created; start this node with --join "
            "instead of --members");
      }
      keeper_->Seen(asked[i]);
    } else if (theirs.id().number != id.number || theirs.id() == id) {
      ++same;  // or has gone on from there meanwhile, as this node has
    } else {
      ++others;
      const std::string words = ring::DifferenceBetween(own->newest().spec(), theirs.spec());
      difference = Status::InvalidArgument(
          "node " + std::to_string(asked[i]) + " was started with different members: " +
          (words.empty() ? "the partitions are assigned differently" : words));
    }
  }
  if (others >= same) {
    co_return difference;
  }
  if (same > 1) {
    keeper_->SetMayLearn(true);
  }
  co_return Status::Ok();
}

Task<void> ClusterNode::CloseGossip() {
  if (gossip_ != nullptr) {
    co_await gossip_->Close();
  }
}

Task<void> ClusterNode::CloseAccess() {
  if (access_ != nullptr) {
    Task<void> roster = roster_keeper_->Close();
    co_await access_->Close();
    co_await roster;
  }
}

Task<void> ClusterNode::Stop() {
  stopping_.Set();
  tidy_.Interrupt();
  router_.Close();
  if (bus_ != nullptr) {
    bus_->Close();
  }
  Task<void> gossip = CloseGossip();
  if (rpc_ != nullptr) {
    watch_->Close();
    co_await rollbacks_.Close();  // it starts the rebuilder
    // All at once: what one of them waits for is ended by the other.
    Task<void> primary = primary_->Close();
    Task<void> rebuilder = rebuilder_->Close();
    Task<void> branches = branches_->Close();
    Task<void> majority = majority_->Close();
    Task<void> anti_entropy = anti_entropy_->Close();
    Task<void> scrubber = scrubber_.Close();
    Task<void> hints = chunk_hints_->Close();
    Task<void> keeper = keeper_->Close();
    Task<void> mover = mover_->Close();
    Task<void> eraser = eraser_->Close();
    Task<void> former_homes = former_homes_->Close();
    Task<void> absences = absences_->Close();
    Task<void> access = CloseAccess();
    Task<void> journal = journal_->Close();
    co_await rpc_->Close();
    co_await tree_server_->Close();
    co_await primary;
    co_await rebuilder;
    co_await branches;
    co_await majority;
    co_await anti_entropy;
    co_await journal;
    co_await coordinator_->Close();
    co_await scrubber;
    co_await hints;
    co_await keeper;
    co_await mover;
    co_await eraser;
    co_await former_homes;
    co_await absences;
    co_await access;
  }
  co_await gossip;
  co_await tidy_.Stop();
}

Task<Status> ClusterNode::Close() {
  if (gossip_ != nullptr) {
    gossip_->Leave();
  }
  co_await Stop();
  KVFS_CO_RETURN_IF_ERROR(rollbacks_.Save());
  KVFS_CO_RETURN_IF_ERROR(dots_->Close());
  KVFS_CO_RETURN_IF_ERROR(lives_->Close());
  Status synced = co_await store_.Sync(store_.LastPosition());
  if (synced.ok() && replica_ != nullptr) {
    synced = co_await ForgetBoot(options_.home.boot_id, &store_);
  }
  co_return synced;
}

}  // namespace kvfs::node
