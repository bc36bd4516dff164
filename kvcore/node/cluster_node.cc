#include "kvcore/node/cluster_node.h"

#include <algorithm>
#include <utility>

#include "kvcore/model/keys.h"
#include "kvcore/node/store/boot_note.h"
#include "kvcore/proto/storage.pb.h"

namespace kvfs::node {
namespace {

constexpr int64_t kTidyLookMicros = 1'000'000;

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

bool ClusterNode::has_roster() const {
  return access_ != nullptr && journal_->is_enabled() &&
         layouts()->newest().spec().datacentres.size() == 1;
}

Status ClusterNode::KeyDamage() const {
  const Status failure = db_->GetStats().background_error;
  return failure.code() == Code::kCorruption ? failure : engine_store_.key_damage();
}

void ClusterNode::SetPaused(bool is_paused) {
  is_paused_ = is_paused;
  if (journal_ != nullptr) {
    journal_->SetPaused(is_paused);
  }
  if (is_paused && rpc_ != nullptr) {
    // Their replies are lost. After a short pause, the calls would run into their time-outs later,
    // and a peer that is there would count as gone.
    for (const env::NodeId node : members()->Receivers()) {
      rpc_->GiveUp(node);
    }
  }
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
    gossip.is_read_only = std::bind_front(&ClusterNode::IsReadOnly, this);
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

std::vector<env::NodeId> ClusterNode::OtherWriters() const {
  std::vector<env::NodeId> others = OtherNodes();
  std::erase_if(others, std::bind_front(&ClusterNode::IsReadOnly, this));
  return others;
}

bool ClusterNode::IsAlive(env::NodeId node) const {
  const auto who = view();
  return who == nullptr || node == options_.self || who->IsAlive(node);
}

replication::pb::TransfersReply ClusterNode::Transfers() const {
  auto progress = mover_->Progress();
  // The eraser counts only once it has looked, and a node that leaves must not seem done till then.
  const bool has_yet_to_look =
      layouts()->newest().FindMember(options_.self) == nullptr && !eraser_->HasHandedOverChunks();
  progress.set_to_erase(std::max<uint32_t>(eraser_->left(), has_yet_to_look ? 1 : 0));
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
