#include "kvcore/journal/replicator.h"

#include <array>

#include "kvcore/journal/vault/vaults.h"

namespace kvfs::journal {
namespace {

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
      chunk_fetcher_(shared_,
                     {.is_cached = std::bind_front(&ThinCache::IsCached, &cache_),
                      .new_forecast = std::bind_front(&ThinCache::NewForecast, &cache_),
                      .hold = std::bind_front(&ThinCache::HoldUntil, &cache_)},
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
                                                          .drops = &drops_,
                                                          .copier = &copier_})) {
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

Task<Status> Replicator::Enable() {
  if (!is_enabled()) {
    KVFS_CO_RETURN_IF_ERROR(CheckRules(options_));
    const Status enabled = co_await journal_.Enable();
    KVFS_CO_RETURN_IF_ERROR(enabled);
    Start();
  }
  co_return Status::Ok();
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
  const std::array jobs{&connector_, cache_.keeper()->job(), pruner_.job(), &upkeep_,
                        late_deletions_.job()};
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
         {kUnstashJob, kRescueJob, kRetractJob, kSalvageJob, kFetchJob, kKeepJob, kDropJob}) {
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
  const Result<bool> retracted = co_await DecideLateSeals();
  env::Job(parts_.jobs, kRetractJob).ReportPass(retracted, kMaintainMicros);
  const Result<bool> restated = co_await RestateSalvage();
  env::Job(parts_.jobs, kSalvageJob).ReportPass(restated, kMaintainMicros);
  const Result<bool> fetched = co_await chunk_fetcher_.FetchMissing();
  env::Job(parts_.jobs, kFetchJob).ReportPass(fetched, kMaintainMicros);
  const Result<bool> kept = co_await keeper_.Process();
  env::Job(parts_.jobs, kKeepJob).ReportPass(kept, kMaintainMicros);
  progress_.CheckContent();
  const Result<bool> dropped = co_await drops_.Process();
  env::Job(parts_.jobs, kDropJob).ReportPass(dropped, kMaintainMicros);
  late_deletions_.Check(/*has_dropped=*/!dropped.ok() || *dropped);
  if (CanCatchUp()) {  // the next pass would begin without a pause
    (void)co_await shared_.Sleep(kMaintainMicros / 4);
  }
  co_return env::PassEnd::kUnreported;  // each step has a line of its own on the board
}

Task<Result<bool>> Replicator::DecideLateSeals() {
  const Result<bool> has_decided =
      co_await journal_.DecideLateSeals(/*only_discards=*/shared_.is_read_only());
  if (has_decided.ok() && *has_decided) {
    const Status synced = co_await syncer_.SyncNow();
    KVFS_CO_RETURN_IF_ERROR(synced);
  }
  co_return has_decided;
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
  journal_.SetJoinedAt(roster.JoinedAt(parts_.self));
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
  if (!chunk_fetcher_.is_complete() || journal_.has_salvage() || journal_.has_repeat() ||
      rescued_.is_pending()) {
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

}  // namespace kvfs::journal
