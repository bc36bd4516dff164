// The part of ClusterNode that creates its components and connects them. Start() gives the order.
#include <algorithm>
#include <functional>
#include <utility>

#include "kvcore/model/keys.h"
#include "kvcore/model/store_items.h"
#include "kvcore/node/access/vault_membership.h"
#include "kvcore/node/cluster_node.h"
#include "kvcore/node/local_first.h"

namespace kvfs::node {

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
  layouts.is_read_only = std::bind_front(&ClusterNode::IsReadOnly, this);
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
                                                .others = [this] { return OtherWriters(); },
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
  chunks.is_drop_queued = [this](const replication::ChunkId& id, const replication::ChunkRef& ref) {
    return journal_->drops().Contains(id, ref);
  };
  chunks.partition_to_hint = [this](const replication::ChunkId& id) -> std::optional<uint32_t> {
    const uint32_t partition =
        replication::PartitionOf(replication::PlaceOf(id), options_.partition_bits);
    // A fallback would have no bound on what it stores for others. With a journal, handing over a
    // whole partition would bring back references that the journal has dropped.
    if (rpc_->derives_tree() || !placement_->ChunkElectorateOf(partition).Includes(options_.self)) {
      return std::nullopt;
    }
    return partition;
  };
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
    for (const env::NodeId node : members()->Receivers()) {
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
                         if (!IsReadOnly(from)) {
                           former_homes_->NoteContact(from);
                         }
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
  if (access_ != nullptr) {
    parts.membership = NodeMembership(access_.get());
  }
  journal::ReplicatorOptions options = options_.journal;
  if (const uint64_t rate = options_.background_bytes_per_second; rate != 0) {
    options.max_fetch_bytes = std::min<uint64_t>(options.max_fetch_bytes, rate / 4);  // no bursts
  }
  journal_ = std::make_unique<journal::Replicator>(options, std::move(parts));
  journal_->SetPaused(is_paused_);
  if (access_ != nullptr) {
    journal_->SetRoster(access_->roster());
  }
  tree_server_ = std::make_unique<journal::TreeServer>(
      journal_.get(), std::bind_front(&OpenLocalFirstClient, this, nullptr));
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

void ClusterNode::CreateRebalancing() {
  MoverOptions mover = options_.mover;
  mover.jobs = &jobs_;
  mover.self = options_.self;
  mover.partition_bits = options_.partition_bits;
  Mover::Parts moving;
  moving.placement = &*placement_;
  moving.peers = majority_.get();  // does not wait for unreachable nodes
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

}  // namespace kvfs::node
