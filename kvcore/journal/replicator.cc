#include "kvcore/journal/replicator.h"

#include <array>

#include "kvcore/journal/committer.h"
#include "kvcore/journal/vault/vaults.h"
#include "kvcore/model/cluster_items.h"
#include "kvcore/model/cluster_settings.h"
#include "kvcore/model/job_messages.h"
#include "kvcore/model/wire_compression.h"

namespace kvfs::journal {
namespace {

using replication::Method;

constexpr int64_t kProbeMicros = 3'000'000;
constexpr int64_t kConnectMicros = 15'000'000;  // with handshakes at a round trip of 1 s
constexpr int64_t kCompleteMicros = 30'000'000;

uint64_t RandomActor(env::Random* random) {
  uint64_t actor = 0;
  while (actor == 0) {
    actor = random->Next();
  }
  return actor;
}

Status CheckRules(const ReplicatorOptions& options) {
  return options.rules != nullptr
             ? Status::Ok()
             : Status::InvalidArgument("this node has no rules to derive a tree from a journal");
}

}  // namespace

Replicator::Replicator(const ReplicatorOptions& options, Parts parts)
    : options_(options),
      parts_(std::move(parts)),
      changed_(parts_.clock, parts_.scheduler),
      members_(parts_.self, parts_.placement, parts_.partition_bits),
      history_(NewHistory()),
      journal_(RandomActor(parts_.random), {.self = parts_.self,
                                            .store = parts_.store,
                                            .chunks = parts_.chunks,
                                            .hybrid_clock = parts_.hybrid_clock,
                                            .clock = parts_.clock,
                                            .scheduler = parts_.scheduler,
                                            .rules = options_.rules.get(),
                                            .history = history_.get(),
                                            .on_items = std::bind_front(&Replicator::OnItems, this),
                                            .on_finished = [this] { changed_.Notify(); }}),
      progress_(
          parts_.self, journal_.actor(), &members_, [this] { OnProgress(); },
          [this] { return LacksContent(); }, parts_.clock),
      shared_{.journal = &journal_,
              .base = &base_,
              .progress = &progress_,
              .members = &members_,
              .changed = &changed_,
              .chunks = parts_.chunks,
              .peers = parts_.peers,
              .unwatched_peers = parts_.unwatched_peers,
              .clock = parts_.clock,
              .scheduler = parts_.scheduler,
              .jobs = parts_.jobs,
              .max_fetch_bytes = options.max_fetch_bytes,
              .mode = [this] { return mode(); },
              .fill = [this] { return fill(); }},
      tasks_(parts_.scheduler),
      syncer_(shared_, &tasks_),
      chunk_fetcher_(shared_, std::bind_front(&ThinCache::IsWanted, &cache_),
                     {.exists = [this] { return !vaults_->empty(); },
                      .read = [this](Bytes id) { return vaults_->ReadChunk(std::move(id)); }}),
      stream_(shared_, {.syncer = &syncer_,
                        .chunks = &chunk_fetcher_,
                        .stash = &stash_,
                        .joiner = &joiner_,
                        .tasks = &tasks_,
                        .before_record = [this] { return AwaitListener(); }}),
      throttle_(shared_, options.max_backlog_bytes),
      vaults_(std::make_unique<vault::Vaults>(vault::Host{.shared = shared_,
                                                          .options = options.vault,
                                                          .membership = parts_.membership.get(),
                                                          .random = parts_.random,
                                                          .syncer = &syncer_,
                                                          .stash = &stash_,
                                                          .fetcher = &chunk_fetcher_,
                                                          .keeper = &keeper_,
                                                          .drops = &drops_})) {
  trunk_.SetListener(std::bind_front(&Replicator::OnTrunkChanged, this));
}

Replicator::~Replicator() = default;

Frontier Replicator::DispensableForVaults(Frontier records) const {
  return vaults_->Dispensable(std::move(records));
}

std::unique_ptr<replication::TreeHistory> Replicator::NewHistory() {
  if (options_.rules == nullptr) {
    return nullptr;
  }
  return options_.rules->NewHistory(
      {.store = parts_.store,
       .clock = parts_.clock,
       .scheduler = parts_.scheduler,
       .jobs = parts_.jobs,
       .node = parts_.self,
       .prefix_of = replication::TreePrefix,
       .lock_chunk = [this](replication::ChunkId id) { return parts_.chunks->Lock(id); },
       .max_content_bytes =
           [this] { return shared_.caches() ? cache_.limit_bytes() / 2 : UINT64_MAX; }});
}

// ---- Life cycle ----

Task<Status> Replicator::Load() {
  KVFS_CO_RETURN_IF_ERROR(journal_.Load());
  if (!is_enabled()) {
    co_return Status::Ok();
  }
  KVFS_CO_RETURN_IF_ERROR(CheckRules(options_));
  if (!is_converting()) {
    co_return Status::Ok();
  }
  co_return co_await converter_.CheckSpace();
}

Status Replicator::Open() {
  progress_.set_store_id(parts_.store_id);
  if (history_ != nullptr) {
    KVFS_RETURN_IF_ERROR(history_->Start());
  }
  KVFS_RETURN_IF_ERROR(rescued_.Load());
  if (!is_enabled()) {
    return vaults_->Load();  // a rebuilt store has those of the damaged one
  }
  OnLayoutChanged();  // the previous process may have ended before it marked the journal incomplete
  KVFS_RETURN_IF_ERROR(base_.Load());
  KVFS_RETURN_IF_ERROR(cache_.Load());
  KVFS_RETURN_IF_ERROR(pruner_.Load());
  // The conversion discards the stash, since its records are of the earlier kind.
  if (!is_converting()) {
    KVFS_RETURN_IF_ERROR(stash_.Load());
  }
  const Journal::Extent extent = journal_.extent();
  progress_.Advance(Stage::kDurable, extent.applied, extent.order);
  progress_.Advance(Stage::kMerged, extent.floor);
  progress_.Advance(Stage::kFloor, extent.floor);
  KVFS_RETURN_IF_ERROR(lag_.Load());
  return vaults_->Load();
}

void Replicator::Start() {
  if (!is_enabled() || shared_.is_closing() || is_started_.exchange(true)) {
    return;
  }
  parts_.jobs->scheduler()->set_signal(&changed_);
  if (!is_converting()) {
    StartSync();
  }
  tasks_.Post(env::Priority::kForeground, [this] { return converter_.Run(); });
}

void Replicator::StartSync() {
  parts_.jobs->scheduler()->AllowIdle();
  if (journal_.has_unsealed()) {
    sealer_.SealSoon();
  }
  connector_.Start();
  tasks_.Post(env::Priority::kForeground, [this] { return TrackMajority(); });
  pruner_.job()->Start();
  upkeep_.Start();
  // Until its first pass, this node must report that it may lack content. And the journal cannot be
  // read while a stash is half applied.
  upkeep_.RunNow();
  vaults_->Start();
  OnProgress();
}

Task<void> Replicator::Close() {
  closing_.Set();
  changed_.Close();
  co_await vaults_->Close();  // first, since the other jobs may be waiting for a vault
  // In this order, since the connector starts the cache's job and the streams.
  const std::array jobs{&connector_, cache_.keeper()->job(), pruner_.job(), &upkeep_};
  for (env::BackgroundJob* const job : jobs) {
    co_await job->Stop();
  }
  co_await tasks_.Drain();
  if (history_ != nullptr) {
    co_await history_->Close();
  }
  if (is_started_) {
    parts_.jobs->scheduler()->set_signal(nullptr);
    Status saved = lag_.Update();
    env::KeepWorst(&saved, cache_.SaveUses());
    env::Job(parts_.jobs, kSaveJob).Report(saved, 0);
  }
}

void Replicator::OnProgress() {
  changed_.Notify();  // first, so that a record leaves before other jobs start
  env::Wake(parts_.jobs);
}

uint64_t Replicator::NewActor() const { return RandomActor(parts_.random); }

Task<void> Replicator::TrackMajority() {
  const std::function<bool()> has_news = [this] {
    return !CoversAll(progress_.Own(Stage::kMerged), progress_.HeldByMajority());
  };
  while (!shared_.is_closing()) {
    (void)co_await changed_.Await(has_news, env::kUntilWoken);
    progress_.Advance(Stage::kMerged, progress_.HeldByMajority());
  }
}

env::BackgroundJob::Spec Replicator::ConnectorSpec() {
  return {.kind = kSaveJob,
          .pass = [this] { return KeepConnected(); },
          .pause_micros = kMaintainMicros,
          .begin = env::BackgroundJob::Begin::kAtOnce};
}

Task<env::PassResult> Replicator::KeepConnected() {
  const auto members = members_.Get();
  for (const env::NodeId member : members->Receivers()) {
    stream_.Connect(member);
  }
  if (std::exchange(connected_layout_, members->voters.version) != members->voters.version) {
    changed_.Notify();
  }
  cache_.keeper()->StartIfNeeded();
  copier_.ForgetOldSnapshots();
  co_return env::CheckedUnless(lag_.Update());
}

env::BackgroundJob::Spec Replicator::UpkeepSpec() {
  const auto patience = [this] {
    int64_t micros = CanCatchUp() ? env::BackOff(parts_.jobs) : env::kUntilWoken;
    for (const env::JobKind& kind :
         {kUnstashJob, kRescueJob, kSalvageJob, kFetchJob, kKeepJob, kDropJob}) {
      micros = std::min(micros, env::Job(parts_.jobs, kind).Patience());
    }
    return micros;
  };
  return {.kind = kCatchUpJob,
          .pass = [this] { return RunUpkeep(); },
          .pause_micros = kMaintainMicros,
          .idle_micros = patience,
          .signal = &changed_,
          .ends_pause = [this] { return CanCatchUp(); }};
}

// One job, because the order matters: a chunk is fetched before it is kept, and kept before the
// drops are carried out.
Task<env::PassResult> Replicator::RunUpkeep() {
  if (journal_.is_unfinished() || stash_.is_applying()) {
    Status applied = co_await journal_.FinishRecord();
    if (applied.ok() && stash_.is_applying()) {
      applied = co_await stash_.Apply({});
    }
    env::Job(parts_.jobs, kUnstashJob).Report(applied, kMaintainMicros);
  } else {
    env::Job(parts_.jobs, kUnstashJob).ReportIdle();
  }
  if (progress_.IsFull(parts_.self)) {
    history_->NoteFullDisk();
  }
  const Mode before = mode();
  const Status updated = co_await UpdateCompleteness();
  ReportCatchUp(before, updated);
  const Result<bool> rescued = co_await rescued_.Apply();
  env::Job(parts_.jobs, kRescueJob).ReportPass(rescued, kMaintainMicros);
  const Result<bool> restated = co_await RestateSalvage();
  env::Job(parts_.jobs, kSalvageJob).ReportPass(restated, kMaintainMicros);
  const Result<bool> fetched = co_await chunk_fetcher_.FetchMissing();
  env::Job(parts_.jobs, kFetchJob).ReportPass(fetched, kMaintainMicros);
  const Result<bool> kept = co_await keeper_.Process();
  env::Job(parts_.jobs, kKeepJob).ReportPass(kept, kMaintainMicros);
  progress_.CheckContent();
  const Result<bool> dropped = co_await drops_.Process();
  env::Job(parts_.jobs, kDropJob).ReportPass(dropped, kMaintainMicros);
  if (CanCatchUp()) {  // the next pass would begin without a pause
    (void)co_await shared_.Sleep(kMaintainMicros / 4);
  }
  co_return env::PassEnd::kUnreported;  // each step has a line of its own on the board
}

Task<Result<bool>> Replicator::RestateSalvage() {
  if (!journal_.has_salvage()) {
    co_return false;
  }
  // A read-only member gets the records in which the others restate the same files.
  const Status restated =
      co_await journal_.RestateSalvage(/*only_discards=*/shared_.is_read_only());
  KVFS_CO_RETURN_IF_ERROR(restated);
  const Status synced = co_await syncer_.SyncNow();
  KVFS_CO_RETURN_IF_ERROR(synced);
  co_return true;
}

void Replicator::ReportCatchUp(Mode before, const Status& outcome) const {
  const env::Job job(parts_.jobs, kCatchUpJob);
  if (!outcome.ok()) {
    job.Report(outcome, kMaintainMicros / 4);
  } else if (mode() == Mode::kCatchingUp && !CanCatchUp()) {
    job.Report(NoMajorityError(), kMaintainMicros);
  } else {
    job.ReportPass(before == Mode::kCatchingUp && mode() == Mode::kLocal, kMaintainMicros);
  }
}

bool Replicator::CanCatchUp() const {
  return mode() == Mode::kCatchingUp &&
         (progress_.ReachesMajority() ||
          (members_.Get()->IsListed(parts_.self) && progress_.ReachableMembers().size() > 1));
}

// Each report of that member either precedes its news of this node, and then it has the reported
// records now, or carries that news. So no member settles a record that this node's miss.
Task<Result<bool>> Replicator::CatchUpWithMember() {
  if (!members_.Get()->IsListed(parts_.self)) {
    co_return false;
  }
  pb::FetchRequest probe;
  probe.set_probe(true);
  for (const env::NodeId node : progress_.ReachableMembers()) {
    Bytes body = probe.SerializeAsString();
    const Result<Bytes> answer =
        co_await parts_.peers->Call(node, Method::kJournalProgress, std::move(body), kProbeMicros);
    const auto reply = ParseMessage<pb::FetchReply>(answer);
    if (!reply.ok() || reply->settings().empty()) {
      continue;
    }
    has_source_ = true;
    KVFS_CO_RETURN_IF_ERROR(replication::ClusterSettings(parts_.store).KeepCopy(reply->settings()));
    const Status refreshed = co_await stream_.Refresh(node);
    KVFS_CO_RETURN_IF_ERROR(refreshed);
    const Frontier records = progress_.OfPeer(node, Stage::kDurable);
    const auto has_all = [&] { return journal_.HasApplied(records) && HasBaseOf(node); };
    const std::function<bool()> is_over = [&] { return has_all() || !progress_.IsReachable(node); };
    (void)co_await changed_.Await(is_over, kCompleteMicros);
    if (!has_all()) {
      co_return CopyingError();
    }
    co_return true;
  }
  has_source_ = false;
  co_return false;
}

Task<Status> Replicator::CatchUpWithMajority() {
  const Status status = co_await trunk_.CatchUpSettings();
  KVFS_CO_RETURN_IF_ERROR(status);
  co_return co_await CatchUp(shared_.Now() + kCompleteMicros);
}

Task<Status> Replicator::UpdateCompleteness() {
  const uint64_t absences = absences_;  // first, so that an absence after the next line counts
  const Mode now = mode();
  if (now != Mode::kLocal && journal_.is_complete()) {
    co_return co_await journal_.SetComplete(false);
  }
  if (!CanCatchUp()) {
    co_return Status::Ok();
  }
  const Frontier floor = journal_.extent().floor;
  KVFS_CO_ASSIGN_OR_RETURN(const bool is_caught_up, co_await CatchUpWithMember());
  Status status;
  if (!is_caught_up) {
    // During a layout change the data is being moved here anyway.
    if (members_.Get()->voters.sets.size() > 1 || !progress_.ReachesMajority()) {
      co_return Status::Ok();
    }
    status = co_await CatchUpWithMajority();
  }
  if (status.ok() && !journal_.is_tree_current()) {
    status = Status::Busy("the journal lacks records that the copy of the tree holds");
  }
  // The others free what they replace, so offline work must not build on chunks that are not here,
  // unless the others know that it may.
  if (status.ok() && !members_.Get()->has_partial_copies()) {
    const Result<bool> fetched = co_await keeper_.Process();
    status = fetched.status();
  }
  if (status.ok()) {
    absences_at_catch_up_ = absences;
    status = co_await journal_.SetComplete(true, floor);
  }
  changed_.Notify();
  Notify(std::vector<client::Change>(1));  // a change without a key: anything may have changed
  co_return status;
}

// ---- Enabling ----

Task<Status> Replicator::Enable() {
  if (!is_enabled()) {
    KVFS_CO_RETURN_IF_ERROR(CheckRules(options_));
    const Status enabled = co_await journal_.Enable();
    KVFS_CO_RETURN_IF_ERROR(enabled);
    Start();
  }
  co_return Status::Ok();
}

Task<Result<bool>> Replicator::Probe(env::NodeId node) {
  pb::FetchRequest request;
  request.set_probe(true);
  const Bytes body = request.SerializeAsString();
  Result<Bytes> answer = Bytes();
  // A node that joins changes the layout, and until both sides know that, calls are refused.
  for (const int64_t deadline = shared_.Now() + kConnectMicros;;) {
    answer = co_await parts_.peers->Call(node, Method::kJournalProgress, body, kProbeMicros);
    if (is_enabled()) {  // by a member's request, so an absent one need not be awaited
      co_return true;
    }
    if (answer.ok() || answer.status().code() == Code::kInvalidArgument ||
        shared_.Now() >= deadline || shared_.is_closing()) {
      break;
    }
    (void)co_await shared_.Sleep(kMaintainMicros / 20);
  }
  const std::string name = "node " + std::to_string(node);
  if (answer.status().code() == Code::kInvalidArgument) {
    co_return answer.status().Annotate(name + " refuses local_first");
  }
  const auto reply = ParseMessage<pb::FetchReply>(answer);
  if (!reply.ok()) {
    co_return Status::Unavailable("the first local_first mount of a cluster needs all nodes, but " +
                                  name + " does not answer; start it and try again");
  }
  if (!reply->settings().empty() && members_.Get()->IsListed(parts_.self)) {
    // The first records need them.
    KVFS_CO_RETURN_IF_ERROR(replication::ClusterSettings(parts_.store).KeepCopy(reply->settings()));
  }
  co_return reply->is_enabled();
}

Task<Status> Replicator::EnableCluster() {
  if (is_enabled()) {
    co_return Status::Ok();
  }
  const auto members = members_.Get();
  if (!members->stores_everything) {
    co_return Status::InvalidArgument(
        "local_first needs every node to store all data, but the cluster has more nodes than "
        "replicas; run `kvfs-admin apply --replicas all --wait` first");
  }
  std::vector<Task<Result<bool>>> probes;
  for (const env::NodeId node : members->nodes) {
    probes.push_back(Probe(node));
  }
  Status refusal;
  bool is_enabled_elsewhere = false;
  for (auto& probe : probes) {
    const Result<bool> answer = co_await probe;
    is_enabled_elsewhere |= answer.ok() && *answer;
    // A node's refusal outranks another's silence, because trying again would not help.
    if (!answer.ok() && refusal.code() != Code::kInvalidArgument) {
      refusal = answer.status();
    }
  }
  // Only the first local-first mount needs the consent of all nodes.
  if (!refusal.ok() && !is_enabled_elsewhere) {
    co_return refusal;
  }
  const Status fits = co_await converter_.CheckSpace();
  KVFS_CO_RETURN_IF_ERROR(fits);
  co_return co_await Enable();  // the other members follow when its first request arrives
}

// ---- Requests of peers ----

bool Replicator::Serves(Method method) {
  return method == Method::kJournalFetch || method == Method::kJournalProgress ||
         method == Method::kJournalChunk || method == Method::kLockTurn;
}

Task<Result<Bytes>> Replicator::Handle(env::NodeId from, Method method, Bytes body) {
  const Result<Bytes> message = std::move(body);
  if (method == Method::kJournalChunk) {
    KVFS_CO_ASSIGN_OR_RETURN(auto put, ParseMessage<pb::Reference>(message));
    KVFS_CO_ASSIGN_OR_RETURN(const auto reply, co_await server_.ServeChunk(from, std::move(put)));
    co_return reply.SerializeAsString();
  }
  if (method == Method::kLockTurn) {
    env::Wake(parts_.jobs);  // an idle node has not noticed who has gone
    KVFS_CO_ASSIGN_OR_RETURN(const auto asked, ParseMessage<pb::TurnRequest>(message));
    KVFS_CO_ASSIGN_OR_RETURN(const auto turn, lock_turns_.Serve(from, asked));
    co_return turn.SerializeAsString();
  }
  KVFS_CO_ASSIGN_OR_RETURN(auto request, ParseMessage<pb::FetchRequest>(message));
  if (request.probe()) {
    pb::FetchReply reply;
    reply.set_is_enabled(is_enabled());
    if (mode() == Mode::kLocal) {
      KVFS_CO_ASSIGN_OR_RETURN(*reply.mutable_settings(),
                               replication::ClusterSettings(parts_.store).Encoded());
    }
    co_return reply.SerializeAsString();
  }
  if (request.has_tree() || request.has_base_page()) {
    co_return co_await ServePage(from, &request);
  }
  if (request.has_inline_bytes()) {
    co_return inline_fetcher_.Serve(request.inline_bytes());
  }
  if (request.progress().session() == 0) {
    co_return Status::InvalidArgument("invalid message from a peer: missing session");
  }
  parts_.jobs->SetStuckOn(from, replication::DecodeJobs(request.stuck_jobs()));
  progress_.SetFull(from, SaysDiskIsFull(parts_.jobs->StuckOn(from)));
  if (!progress_.IsConnected(from)) {
    env::Wake(parts_.jobs);  // it has returned
  }
  const Status enabled = co_await Enable();
  KVFS_CO_RETURN_IF_ERROR(enabled);
  const std::function<bool()> is_ready = [this] { return !is_converting(); };
  (void)co_await changed_.Await(is_ready, kMaintainMicros);
  if (is_converting()) {
    co_return Status::Unavailable("this node is still converting its store");
  }
  KVFS_CO_RETURN_IF_ERROR(joiner_.Note(from, request.base()));
  KVFS_CO_ASSIGN_OR_RETURN(auto reply, co_await server_.Serve(from, std::move(request)));
  *reply.mutable_base() = base_.state();
  stream_.Connect(from);
  co_return reply.SerializeAsString();
}

Task<Result<Bytes>> Replicator::ServePage(env::NodeId from, const pb::FetchRequest* request) {
  constexpr size_t kBasePageBytes = 512U << 10;
  if (!journal_.is_derived()) {
    co_return Status::Unavailable("this node is still converting its store");
  }
  if (request->has_tree()) {
    KVFS_CO_ASSIGN_OR_RETURN(const pb::TreePage page,
                             co_await copier_.Serve(from, request->tree()));
    co_return replication::Compress(page.SerializeAsString());
  }
  const size_t bytes = std::min<size_t>(kBasePageBytes, options_.max_fetch_bytes);
  KVFS_CO_ASSIGN_OR_RETURN(const pb::BasePage page, base_.ReadPage(request->base_page(), bytes));
  co_return page.SerializeAsString();
}

// ---- State ----

bool Replicator::IsAbsent() const {
  const auto members = members_.Get();
  return !members->stores_everything || !members->Includes(parts_.self);
}

void Replicator::OnLayoutChanged() {
  if (is_enabled() && IsAbsent()) {
    ++absences_;
  }
}

void Replicator::SetRoster(Roster roster) {
  assert(!roster.removed.contains(parts_.self) && "a removed machine keeps working alone");
  if (members_.SetRoster(std::move(roster))) {
    OnLayoutChanged();
    if (is_started_) {
      OnProgress();
    }
  }
}

void Replicator::SetPaused(bool is_paused) { vaults_->SetPaused(is_paused); }

Fill Replicator::fill() const {
  // A node that was thin keeps the index of its cache until each file has a content job.
  if (mode() != Mode::kLocal || cache_.has_index()) {
    return Fill::kFetching;
  }
  if (!chunk_fetcher_.is_complete() || journal_.has_salvage() || rescued_.is_pending()) {
    return Fill::kFetching;
  }
  return keeper_.fill();
}

bool Replicator::LacksContent() const {
  return !IsAbsent() && !shared_.caches() && fill() != Fill::kDone;
}

Mode Replicator::mode() const {
  if (!is_enabled() || IsAbsent()) {
    return Mode::kRemote;
  }
  return journal_.is_complete() && absences_ == absences_at_catch_up_ ? Mode::kLocal
                                                                      : Mode::kCatchingUp;
}

Replicator::Summary Replicator::Summarize() const {
  const uint64_t unsealed = journal_.has_unsealed() ? 1 : 0;  // first, or a seal could hide it
  const Journal::Extent extent = journal_.extent();
  Summary summary{.mode = mode(),
                  .unmerged = unsealed + Distance(extent.applied, progress_.Own(Stage::kMerged)),
                  .peers = lag_.Measure(),
                  .conversion = converter_.progress()};
  for (PeerLag& peer : summary.peers) {  // the burst and the base count as one change each
    if (peer.behind.changes == 0 && unsealed > 0) {  // so `kvfs sync` knows it for a later change
      peer.behind.since_millis = parts_.clock->WallNanos() / 1'000'000;
    }
    peer.behind.changes += unsealed + (base_.IsSharedWith(peer.node) ? 0 : 1);
  }
  return summary;
}

bool Replicator::HasUnmergedRecords() const {
  return journal_.has_unsealed() ||
         !CoversAll(progress_.Own(Stage::kMerged), journal_.extent().applied);
}

bool Replicator::HasBaseOf(env::NodeId node) const {
  return node == parts_.self || joiner_.HasMet(node);
}

bool Replicator::IsBehindPeers() const {
  return is_enabled() &&
         std::ranges::any_of(progress_.ReachableMembers(), [this](env::NodeId node) {
           return !journal_.HasApplied(progress_.OfPeer(node, Stage::kDurable)) || !HasBaseOf(node);
         });
}

Result<bool> Replicator::IsWorthCopying(const replication::ChunkId& id,
                                        const replication::ChunkRef& ref) const {
  if (!is_enabled() && !parts_.unwatched_peers->derives_tree()) {
    return true;
  }
  KVFS_ASSIGN_OR_RETURN(const bool is_being_dropped, drops_.Contains(id, ref));
  if (is_being_dropped || IsAbsent()) {
    return !is_being_dropped;
  }
  if (!journal_.is_derived() || !journal_.has_tree()) {
    return CopyingError();
  }
  if (shared_.awaits_bases()) {
    // A new machine has met nobody yet. Any other may still learn of the file from a base.
    const auto members = members_.Get();
    const auto has_met = [this](env::NodeId node) {
      return node != parts_.self && joiner_.HasMet(node);
    };
    return std::ranges::any_of(members->nodes, has_met) ? Result<bool>(true) : CopyingError();
  }
  KVFS_ASSIGN_OR_RETURN(const bool is_deleted, journal_.tree()->IsDeletedData(ref));
  return !is_deleted;
}

// ---- For LocalFirstClient ----

Task<void> Replicator::AwaitFirstTree() {
  const std::function<bool()> is_over = [this] {
    return mode() != Mode::kCatchingUp || !members_.Get()->IsListed(parts_.self) ||
           progress_.ReachesMajority();
  };
  while (!is_over() && !shared_.is_closing()) {
    (void)co_await changed_.Await(is_over, kConnectMicros);
    if (!has_source_ || !CanCatchUp() || progress_.IsFull(parts_.self)) {
      break;
    }
  }
}

Task<Status> Replicator::AwaitConversion() {
  // A sole member is about to invite another, which would copy the old items too.
  const std::function<bool()> is_over = [this] {
    const bool is_sole = members_.Get()->nodes == std::vector{parts_.self};
    return (is_sole ? base_.is_erased() : !is_converting()) || !converter_.failure().ok();
  };
  (void)co_await changed_.Await(is_over, env::kUntilWoken);
  if (!is_converting()) {
    co_return Status::Ok();
  }
  const Status failure = converter_.failure();
  co_return failure.ok() ? Status::Unavailable("the store is still being converted") : failure;
}

Task<replication::CommitResult> Replicator::Append(const replication::Commit* commit,
                                                   MissingChunks missing, Author author) {
  if (shared_.is_read_only()) {
    co_return FailedCommit(ReadOnlyMemberError());
  }
  co_await throttle_.Admit();
  replication::CommitResult result = co_await journal_.Append(commit, missing, author);
  if (!result.status.ok()) {
    result.versions.clear();
    co_return result;
  }
  if (journal_.has_unsealed()) {
    sealer_.SealSoon();
  } else if (!commit->sync) {
    syncer_.SyncSoon();
  }
  if (commit->sync) {
    result.status = co_await syncer_.SyncNow();
  }
  co_return result;
}

Task<Status> Replicator::Flush() {
  const Status sealed = co_await journal_.Seal();
  KVFS_CO_RETURN_IF_ERROR(sealed);
  if (CoversAll(progress_.Own(Stage::kDurable), journal_.extent().applied)) {
    co_return Status::Ok();
  }
  co_return co_await syncer_.SyncNow();
}

Task<bool> Replicator::AwaitStash(int64_t timeout_micros) {
  const std::function<bool()> is_over = [this] { return !stash_.is_applying(); };
  if (is_over()) {
    co_return false;
  }
  co_return co_await changed_.Await(is_over, timeout_micros);
}

Task<std::set<env::NodeId>> Replicator::ExchangeProgress() {
  const std::vector<env::NodeId> nodes = progress_.ReachableMembers();
  std::vector<std::pair<env::NodeId, Task<Status>>> calls;
  for (const env::NodeId node : nodes) {
    if (node != parts_.self) {
      calls.emplace_back(node, stream_.Refresh(node));
    }
  }
  std::set<env::NodeId> heard{parts_.self};
  for (auto& [node, call] : calls) {
    const Status refreshed = co_await call;
    if (refreshed.ok()) {
      heard.insert(node);
    }
  }
  co_return heard;
}

void Replicator::AskForNews() {
  if (shared_.caches() && !is_converting() && !shared_.is_closing()) {
    tasks_.Post(env::Priority::kForeground, [this]() -> Task<void> {
      (void)co_await ExchangeProgress();  // the answers go to `progress_`
    });
  }
}

Task<Status> Replicator::Publish(int64_t deadline) {
  const Frontier records = Ahead(journal_.extent().applied, progress_.Own(Stage::kMerged));
  if (records.empty()) {
    co_return Status::Ok();
  }
  progress_.NoteUrgency();
  if (!progress_.Holds(parts_.self, records)) {
    const Status synced = co_await syncer_.SyncNow();
    KVFS_CO_RETURN_IF_ERROR(synced);
  }
  const std::function<bool()> is_decided = [&] {
    return progress_.MajorityHolds(records) || !progress_.MajorityReceives();
  };
  (void)co_await changed_.Await(is_decided, deadline - shared_.Now());
  co_return progress_.MajorityHolds(records) ? Status::Ok() : NoMajorityError();
}

Task<Status> Replicator::CatchUp(int64_t deadline) {
  const std::set<env::NodeId> heard = co_await ExchangeProgress();
  std::map<env::NodeId, Frontier> held;
  for (const env::NodeId node : heard) {
    held[node] = progress_.OfPeer(node, Stage::kDurable);
  }
  const auto has_all_of = [&](env::NodeId node) {
    return held.contains(node) && journal_.HasApplied(held[node]) && HasBaseOf(node);
  };
  const auto has_majority = [&] { return members_.Get()->voters.HasMajority(has_all_of); };
  // Any majority would do, but one of its members may have lost its disk. So this waits for every
  // member whose records arrive.
  const auto is_done = [&] {
    return has_majority() && std::ranges::all_of(heard, [&](env::NodeId node) {
             return has_all_of(node) || progress_.IsStalled(node);
           });
  };
  const std::function<bool()> is_decided = [&] {
    return is_done() || std::ranges::all_of(heard, has_all_of) || !progress_.ReachesMajority() ||
           progress_.IsFull(parts_.self);
  };
  (void)co_await changed_.Await(is_decided, deadline - shared_.Now());
  if (progress_.IsFull(parts_.self) && !std::ranges::all_of(heard, has_all_of)) {
    co_return Status::NoSpace("the disk has no room for the changes of the other machines");
  }
  co_return is_done() ? Status::Ok() : NoMajorityError();
}

void Replicator::SetListener(uint64_t session, client::ChangeListener listener) {
  {
    const std::lock_guard lock(listener_mutex_);
    unheard_since_micros_ = shared_.Now();
    own_session_ = listener ? session : 0;
    listener_ = std::move(listener);
  }
  if (shared_.caches()) {
    changed_.Notify();
  }
}

Task<void> Replicator::AwaitListener() {
  constexpr int64_t kMaxHoldMicros = 5'000'000;  // the node may run without a mount
  // A mount cannot start until its node has caught up.
  const std::function<bool()> may_apply = [this] {
    return own_session_ != 0 || !shared_.caches() || mode() != Mode::kLocal;
  };
  if (const int64_t left = unheard_since_micros_ + kMaxHoldMicros - shared_.Now(); left > 0) {
    (void)co_await changed_.Await(may_apply, left);
  }
}

void Replicator::Notify(const std::vector<client::Change>& changes) {
  const std::lock_guard lock(listener_mutex_);
  if (listener_) {
    listener_(changes);
  }
}

void Replicator::OnItems(const TreePlan& plan, uint64_t session, const replication::Commit* own) {
  parts_.on_items(plan, session);
  job_index_.NoteJob(plan.first_job_millis);
  if (!plan.files_with_jobs.empty()) {
    vaults_->Touch(plan.files_with_jobs);
  }
  if (own_session_ == 0 || plan.items.empty()) {
    return;
  }
  std::set<std::pair<ByteView, ByteView>> known;  // to the mount
  for (const replication::Txn& txn :
       own != nullptr ? std::span(own->txns) : std::span<const replication::Txn>()) {
    for (const replication::Write& write : txn.writes) {
      known.emplace(txn.pk, write.ck);
    }
  }
  std::vector<client::Change> changes;
  for (const auto& [name, value] : plan.items) {
    if (known.contains({name.first, name.second})) {
      continue;
    }
    if (changes.empty() || changes.back().pk != name.first) {
      changes.push_back({name.first, {}, /*is_from_journal=*/true});
    }
    changes.back().cks.push_back(name.second);
    changes.back().values.push_back(value.has_value() ? std::optional<ByteView>(*value)
                                                      : std::nullopt);
  }
  if (!changes.empty()) {
    Notify(changes);
  }
}

// Of the trunk's keys, the mount watches only locks.
void Replicator::OnTrunkChanged(const Bytes& pk, const replication::pb::ApplyRequest* request) {
  env::Wake(parts_.jobs);
  const uint64_t session = own_session_;
  if (session == 0 || !pk.starts_with(replication::kLocksPk)) {
    return;
  }
  std::vector<client::Change> changes(1, {Bytes(replication::OwnerOfLocks(pk)), {}});
  if (request == nullptr) {
    Notify(changes);
    return;
  }
  const Bytes own_outcomes = replication::OutcomeCk({session, 0}).substr(0, 2 + sizeof(session));
  for (const replication::pb::Entry& entry : request->entries()) {
    if (entry.ck().starts_with(own_outcomes) && !entry.erase()) {
      return;  // the mount has made the change
    }
    if (replication::CheckUserCk(entry.ck()).ok()) {
      changes[0].cks.push_back(entry.ck());
      changes[0].values.emplace_back();  // the mount reads a lock again
    }
  }
  if (!changes[0].cks.empty()) {
    Notify(changes);
  }
}

}  // namespace kvfs::journal
