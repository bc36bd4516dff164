// ClusterNode: one whole node of a cluster in this process: it composes, starts and stops the
// parts. It is a home of the partitions that the layouts in force give it.
// Composed from an Env, a directory and a message bus; the composition root owns it. Thread-safe.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "kvcore/chunks/repair/anti_entropy.h"
#include "kvcore/chunks/repair/scrubber.h"
#include "kvcore/chunks/repair/service.h"
#include "kvcore/client/placement/ring_placement.h"
#include "kvcore/engine/db/db.h"
#include "kvcore/env/background_job.h"
#include "kvcore/env/env.h"
#include "kvcore/journal/replicator.h"
#include "kvcore/model/number_source.h"
#include "kvcore/node/access/access_keeper.h"
#include "kvcore/node/access/drop_guard.h"
#include "kvcore/node/request_router.h"
#include "kvcore/node/rpc/bus_fork.h"
#include "kvcore/node/rpc/rpc.h"
#include "kvcore/node/store/engine_local_store.h"
#include "kvcore/node/store/identity.h"
#include "kvcore/node/topology/absence_keeper.h"
#include "kvcore/node/topology/eraser.h"
#include "kvcore/node/topology/former_homes.h"
#include "kvcore/node/topology/gossip.h"
#include "kvcore/node/topology/hub_placement.h"
#include "kvcore/node/topology/layout_keeper.h"
#include "kvcore/node/topology/mover.h"
#include "kvcore/node/topology/rollback_detector.h"
#include "kvcore/node/topology/roster_keeper.h"
#include "kvcore/node/watch/watch_service.h"
#include "kvcore/chunks/replica/chunk_hints.h"
#include "kvcore/chunks/replica/chunk_home.h"
#include "kvcore/chunks/replica/chunk_repair.h"
#include "kvcore/replication/coordinator/coordinator.h"
#include "kvcore/replication/branches/branches.h"
#include "kvcore/replication/primary/replicated_primary.h"
#include "kvcore/replication/replica/rebuilder.h"
#include "kvcore/replication/replica/replica.h"
#include "kvcore/replication/service/service.h"
#include "kvcore/chunks/replica/storage_service.h"
#include "kvcore/ring/ring_view.h"

namespace kvfs::node {

struct ClusterNodeOptions {
  engine::Options engine;
  Bytes cluster_id;  // 16 bytes
  env::NodeId self = 0;
  uint32_t partition_bits = 8;
  // The first byte of the numbered partition keys (replication::PkOfHome) of the store's user.
  char pk_tag = 0;
  replication::HomeOptions home;
  replication::PusherOptions pusher;
  WatchOptions watch;
  replication::ReachOptions majority;  // when the node goes on without one
  replication::ChunkHomeOptions chunks;
  replication::BranchesOptions branches;  // self and partition_bits are set here
  journal::ReplicatorOptions journal;
  // The layouts it starts with, unless the store knows newer ones.
  std::shared_ptr<const ring::RingView> layouts;
  // They were told by a node of the cluster; else they follow from what this one was given.
  bool layouts_are_told = false;
  // Of a new store: the node is to be made a member of the layout (WantsToTakePart).
  bool takes_part = false;
  ring::LayoutAgreement::Options agreement;
  // Told when other layouts are in force; must not wait. May be empty.
  std::function<void(const ring::LayoutStage&)> on_layout{};
  // Told of every request that was carried out; must not wait. May be empty.
  std::function<void(const ServedRequest&)> on_request{};
  // Called when `witness` has shown that the store was rolled back; must not wait. May be empty.
  std::function<void(env::NodeId witness)> on_rollback{};
  MoverOptions mover;    // self and partition_bits are the node's
  EraserOptions eraser;  // the same
  FormerHomesOptions former_homes;
  // How long a member is dead before its copies are rebuilt on the others; 0: they never are.
  int64_t rebuild_after_micros = 900'000'000;
  // Who is there; without an AddressBook the node takes no part in finding that out, and everybody
  // is taken for alive.
  GossipOptions gossip;
  AddressBook* addresses = nullptr;              // outlives the node
  antientropy::AntiEntropyOptions anti_entropy;  // self and partition_bits are the node's
  antientropy::ScrubberOptions scrubber;
  std::string version;   // of this program, for reports
  AccessOptions access;  // whose keys are let in
  ClientLimits clients;  // what each client may have of the node
  uint64_t background_bytes_per_second = 0;  // see BandwidthLimit; 0: no limit
  // How often partitions that lie idle are made durable (Replica::Tidy).
  int64_t tidy_micros = 60'000'000;
  env::JobBoard::Logger log_job{};  // may be empty
};

// A note of a store that has replaced a lost one, or has survived the loss of a majority. All
// copies of a chunk may be gone then, which only a walk over the files can tell.
Bytes MayHaveLostContentKey();
inline constexpr env::JobKind kContentCheckJob{"content-check", "find the content of all files"};

class ClusterNode {
 public:
  // Makes the store if the directory holds none. Errors as of Db::Open; kInvalidArgument: it is
  // that of another cluster or node. `env.bus` is not used yet.
  static Task<Result<std::unique_ptr<ClusterNode>>> Open(ClusterNodeOptions options, env::Env env,
                                                         std::string directory);
  // The same with a store that is open.
  static Task<Result<std::unique_ptr<ClusterNode>>> Open(ClusterNodeOptions options, env::Env env,
                                                         std::string directory,
                                                         std::unique_ptr<engine::Db> db);
  ClusterNode(const ClusterNode&) = delete;
  ClusterNode& operator=(const ClusterNode&) = delete;

  // What kvfs-admin asks of the node; before Start.
  void SetAdmin(RequestRouter::AdminHandler admin) { router_.SetAdmin(std::move(admin)); }
  void SetRedeem(RequestRouter::RedeemHandler redeem) { router_.SetRedeem(std::move(redeem)); }
  // Takes requests from now on. Once; not after Close has begun.
  Task<Status> Start(env::MessageBus* bus);
  // Whether this node was told of the same members as those that answer within `micros`.
  // kInvalidArgument, saying what differs, if at least as many were told otherwise as were told the
  // same, this one included: so a stray node does not stop those that are right. Likewise if the
  // store is new and the members that the node was given are those of former times.
  Task<Status> CompareLayouts(int64_t micros);
  // Takes no more requests and ends what runs; then makes everything durable.
  Task<Status> Close();
  // The part of it that a dead process needs: what still runs comes to its end.
  Task<void> Stop();

  const Identity& identity() const { return identity_; }
  // Changes the stored identity, without a sync. identity() stays as it was at the start.
  Status UpdateIdentity(const std::function<void(Identity*)>& change);
  // Whether it has yet to become a member of the layout; also after a start anew.
  Result<bool> WantsToTakePart();
  Status HasTakenPart();
  // Also for the jobs of a mount in the same process.
  env::JobBoard* jobs() { return &jobs_; }
  // Whether the user has cut the bus off from the other nodes, for `status`.
  bool is_paused() const { return is_paused_; }
  void SetPaused(bool is_paused);
  const env::Env& env() const { return env_; }
  const client::RingPlacement* placement() const { return &*placement_; }
  // Returns the same replicas in the order in which they should become primary. Call after Start().
  const HubPlacement* hub_placement() const { return &*hub_placement_; }
  // Everything it keeps counts: nothing is suspect. Once it is started.
  bool IsSound() const { return rebuilder_->IsDone(); }
  // Returns the damage that a read or the engine has met in the store's keys, if any. The node
  // cannot repair that, as it does chunks.
  Status KeyDamage() const;
  // Once it is started.
  replication::Peers* peers() { return rpc_.get(); }
  replication::Replica* replica() { return replica_.get(); }
  journal::Replicator* journal() { return journal_.get(); }
  antientropy::MerkleStore* store() { return &store_; }
  engine::Db* db() { return db_.get(); }
  // For those who tell how the node is; once it is started.
  replication::ChunkHome* chunks() { return chunks_.get(); }
  const replication::ReplicatedPrimary* primary() const { return primary_.get(); }
  antientropy::Scrubber* scrubber() { return &scrubber_; }
  antientropy::AntiEntropy* anti_entropy() const { return anti_entropy_.get(); }
  const RequestMeters& requests() const { return router_.meters(); }
  const ClientGate& clients() const { return router_.gate(); }
  TraceBook* traces() { return router_.traces(); }
  // For changing their limits; once it is started.
  BandwidthLimit* bandwidth() { return paced_.get(); }
  ClientGate* client_gate() { return router_.mutable_gate(); }
  Mover* mover() { return mover_.get(); }
  AbsenceKeeper* absences() { return absences_.get(); }
  env::NodeId self() const { return options_.self; }
  char pk_tag() const { return options_.pk_tag; }
  // The layouts in force.
  std::shared_ptr<const ring::RingView> layouts() const { return placement_->view(); }
  // Has a layout decided, as LayoutKeeper::Propose. Once it is started.
  Task<Status> ProposeLayout(std::shared_ptr<const ring::Layout> next) {
    return keeper_->Propose(std::move(next));
  }
  // How far this node is with the present change of the layout.
  replication::pb::TransfersReply Transfers() const;
  // Whose keys are let in; null where there are none. Once it is started.
  AccessKeeper* access() { return access_.get(); }
  // Whether the node was invited with --read-only. Once it is started.
  bool IsReadOnly(env::NodeId node) const {
    return access_ != nullptr && access_->IsReadOnly(node);
  }
  // As AccessKeeper::NodeNames; empty without keys.
  std::map<env::NodeId, std::string> NodeNames() const {
    return access_ == nullptr ? std::map<env::NodeId, std::string>() : access_->NodeNames();
  }
  // Whether any one machine may add members, and change their storage. Once it is started.
  bool has_roster() const;
  std::shared_ptr<const journal::MemberSet> members() const {
    return journal_->shared().members->Get();
  }
  Gossip* gossip() { return gossip_.get(); }  // null without an address book
  const std::string& version() const { return options_.version; }
  LayoutKeeper* layout_keeper() { return keeper_.get(); }
  // What this node believes of the others; null without gossip. Once it is started.
  std::shared_ptr<const membership::View> view() const {
    return gossip_ == nullptr ? nullptr : gossip_->view();
  }

 private:
  ClusterNode(ClusterNodeOptions options, std::unique_ptr<engine::Db> db, env::Env env);
  Task<Status> Identify(const std::string& directory);
  // Says of a new store that it may be that of a node that has lost its own.
  Status MarkAsNew();
  // Says of a copy of a store that it may be older than what the node has acknowledged.
  Status MarkAsOutdated();
  // A node that is dropped while it is unreachable may have had the only copy of a chunk.
  void NoteDroppedNodes();
  // A new store that has keys to recover is not that of a new cluster.
  Status NoteRecoveredKey();
  // Lost nodes may have held the only majority of a write, so all replicas of `view` must compare.
  Task<Status> RequireRecovery(ring::RingView view);
  Task<Status> DiscardKeys(uint32_t partition);
  // Has all partitions compared with the other replicas before they count again.
  Task<Status> RecoverFromRollback(env::NodeId witness);
  void StartRouter();
  void CreateJournal();
  Task<Status> OpenJournal();
  // See journal::Converter.
  Task<void> CloseTrunk();
  void TellWatchers(const journal::TreePlan& plan, uint64_t session);
  void CreateAntiEntropy();
  void CreateRebalancing();
  void CreateAbsenceKeeper();
  bool IsAlive(env::NodeId node) const;
  // All that gossip knows of, members of the layout or not, but for those that have stopped.
  std::vector<env::NodeId> OtherNodes() const;
  std::vector<env::NodeId> OtherWriters() const;  // those of them that are not read-only
  // It has some for their homes, and is asked for none, as it keeps no partition.
  bool HidesChunks() const;
  bool IsRemoved() const;  // or not yet added: it is in no layout in force
  bool IsListed() const { return members()->IsListed(options_.self); }
  Status StartAccess();
  void CreateLayoutKeeper();
  void CreateWatches();
  void CreateReplica();
  void CreateChunkHome();
  void CreateBranches();
  void CreateServices();
  void CreateRebuilder();
  void StartJobs();
  void ReportChange(const Bytes& pk, const std::vector<Bytes>& cks, uint64_t session);
  env::BackgroundJob::Spec TidySpec();
  Task<env::PassResult> Tidy();
  Task<void> CloseGossip();
  Task<void> CloseAccess();
  Task<Result<Bytes>> AskForMembers(env::NodeId node, int64_t micros);

  const ClusterNodeOptions options_;
  env::Env env_;
  env::JobBoard jobs_;
  std::atomic<bool> is_paused_{false};
  RequestRouter router_;
  std::unique_ptr<engine::Db> db_;
  const engine::Position opened_at_;  // before this process wrote anything
  EngineLocalStore engine_store_;
  antientropy::MerkleStore store_;
  RollbackDetector rollbacks_;
  Identity identity_;
  std::mutex identity_mutex_;  // held by UpdateIdentity
  versioning::HybridClock hybrid_clock_;
  std::optional<KeptLayouts> kept_;                 // when it was opened
  std::optional<client::RingPlacement> placement_;  // of these and what came after
  bool is_new_ = false;                             // the store
  std::atomic<bool> has_noted_recovery_{false};
  std::optional<HubPlacement> hub_placement_;
  std::unique_ptr<replication::NumberSource> dots_;
  std::unique_ptr<replication::NumberSource> lives_;
  std::unique_ptr<BusFork> bus_;  // from here on: once it is started
  std::unique_ptr<Gossip> gossip_;
  std::unique_ptr<Rpc> rpc_;
  std::unique_ptr<AccessKeeper> access_;
  std::unique_ptr<LayoutKeeper> keeper_;
  std::unique_ptr<WatchService> watch_;
  std::unique_ptr<replication::MajorityWatch> majority_;  // over rpc_: who calls peers calls this
  std::unique_ptr<BandwidthLimit> paced_;  // over majority_, for background transfers
  std::unique_ptr<replication::Replica> replica_;
  std::unique_ptr<replication::ReplicatedPrimary> primary_;
  std::unique_ptr<replication::Branches> branches_;
  std::unique_ptr<replication::Rebuilder> rebuilder_;
  std::unique_ptr<replication::ChunkHome> chunks_;
  std::unique_ptr<replication::ChunkHints> chunk_hints_;
  std::unique_ptr<replication::Service> service_;
  std::unique_ptr<replication::StorageService> storage_;
  std::unique_ptr<replication::ChunkRepair> chunk_repair_;
  env::TransferWindow window_{env_.clock, env_.scheduler};  // of all bulk copies
  std::unique_ptr<replication::ChunkCopy> chunk_copy_;
  std::unique_ptr<replication::Coordinator> coordinator_;
  std::unique_ptr<journal::Replicator> journal_;
  std::unique_ptr<journal::TreeServer> tree_server_;
  antientropy::Service sums_;
  antientropy::Scrubber scrubber_;
  std::unique_ptr<antientropy::AntiEntropy> anti_entropy_;
  std::unique_ptr<Mover> mover_;
  std::unique_ptr<Eraser> eraser_;
  std::unique_ptr<FormerHomes> former_homes_;
  std::unique_ptr<AbsenceKeeper> absences_;
  std::unique_ptr<RosterKeeper> roster_keeper_;  // with access_
  env::StopFlag stopping_;
  int64_t untidy_micros_ = 0;  // only tidy_ uses this and the next
  bool is_tidy_ = false;       // the latest pass found the node idle
  env::BackgroundJob tidy_{env_.scheduler, &jobs_, TidySpec()};
  std::unique_ptr<DropGuard> drop_guard_;  // once it is started
};

}  // namespace kvfs::node
