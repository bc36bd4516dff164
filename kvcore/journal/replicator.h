// Replicator: the journal of one cluster node with its background jobs
// (doc/design/local-first.md). It does nothing until the journal is enabled, which the first
// local-first mount of the cluster does.
//
// Owned by the node; borrows its parts. Thread-safe.
#pragma once

#include <functional>
#include <mutex>
#include <set>

#include "kvcore/api/client.h"
#include "kvcore/env/random.h"
#include "kvcore/journal/cache/thin_cache.h"
#include "kvcore/journal/content/drop_queue.h"
#include "kvcore/journal/content/late_deletions.h"
#include "kvcore/journal/state/job_index.h"
#include "kvcore/journal/state/lag.h"
#include "kvcore/journal/state/lock_turns.h"
#include "kvcore/journal/state/sealer.h"
#include "kvcore/journal/state/throttle.h"
#include "kvcore/journal/sync/converter.h"
#include "kvcore/journal/sync/journal_stream.h"
#include "kvcore/journal/sync/pruner.h"
#include "kvcore/journal/sync/record_server.h"
#include "kvcore/journal/sync/rescued_records.h"
#include "kvcore/journal/sync/trunk.h"
#include "kvcore/journal/vault/options.h"

namespace kvfs::journal {

struct ReplicatorOptions {
  // Unmerged writes of the local mount beyond which it is slowed down (see Throttle).
  uint64_t max_backlog_bytes = uint64_t{1} << 30;
  // The size at which a reply with records is cut, in both directions.
  uint32_t max_fetch_bytes = kMaxFetchBytes;
  // The size of the cache, while the layout has this node as a thin member.
  uint64_t cache_bytes = uint64_t{10} << 30;
  // How the tree is derived. Without them the journal cannot be enabled.
  std::shared_ptr<const client::TreeRules> rules{};
  // Receives the progress of the conversion. Must not wait; may be empty.
  std::function<void(const std::string&)> log{};
  vault::Options vault{};
};

class Replicator {
 public:
  struct Parts {
    env::NodeId self = 0;
    uint64_t store_id = 0;  // see pb::ProgressReport
    const replication::Placement* placement = nullptr;
    uint32_t partition_bits = 0;
    replication::LocalStore* store = nullptr;
    replication::ChunkHome* chunks = nullptr;
    Trunk::Parts trunk;
    replication::Peers* peers = nullptr;            // with a failure detector
    replication::Peers* unwatched_peers = nullptr;  // without one
    versioning::HybridClock* hybrid_clock = nullptr;
    env::Clock* clock = nullptr;
    env::Scheduler* scheduler = nullptr;
    env::Random* random = nullptr;
    env::JobBoard* jobs = nullptr;
    std::shared_ptr<vault::Membership> membership;  // null without keys
    // Told of the items that a record of the client `session`, or 0, changes.
    std::function<void(const TreePlan&, uint64_t session)> on_items;
  };

  struct Summary {
    Mode mode = Mode::kRemote;
    uint64_t unmerged = 0;  // commits that no majority is known to hold
    std::vector<PeerLag> peers;
    Converter::Progress conversion{};
  };

  Replicator(const ReplicatorOptions& options, Parts parts);
  ~Replicator();

  // Loads the journal. Call it before the node serves requests, and after syncing the store.
  // Fails with kNoSpace, and changes nothing, if the store has to be converted and that would not
  // fit.
  Task<Status> Load();
  // Loads the other parts, from a store of the present format. Follows Load().
  Status Open();
  // Starts the background jobs if the journal is enabled.
  void Start();
  // Returns when nothing runs.
  Task<void> Close();

  // Enables the journal on all members. Fails with kInvalidArgument if the layout rules it out, and
  // with kUnavailable if a member does not answer.
  Task<Status> EnableCluster();

  static bool Serves(replication::Method method);
  Task<Result<Bytes>> Handle(env::NodeId from, replication::Method method, Bytes body);

  // Call it after each change of the layouts in force, and before the next one.
  void OnLayoutChanged();
  // Call it before Open(), and before handling a message whose sender knew of a change.
  void SetRoster(Roster roster);
  // Stops or resumes the traffic with vaults. The bus does so for peers.
  void SetPaused(bool is_paused);

  bool is_enabled() const { return journal_.is_enabled(); }
  bool is_converting() const { return is_enabled() && !journal_.is_derived(); }
  Mode mode() const;
  Fill fill() const;
  uint64_t fetched_bytes() const { return chunk_fetcher_.fetched_bytes(); }
  Summary Summarize() const;
  vault::Vaults* vaults() const { return vaults_.get(); }
  // Whether this node has records that no majority is known to hold.
  bool HasUnmergedRecords() const;
  // Whether a reachable member has records that this node lacks.
  bool IsBehindPeers() const;
  // Whether replicas may copy the reference from each other. They do not for a deleted file, so
  // that a new machine never gets it. Fails with kUnavailable while this node cannot tell.
  Result<bool> IsWorthCopying(const replication::ChunkId& id,
                              const replication::ChunkRef& ref) const;

  // ---- For LocalFirstClient ----

  const Shared& shared() const { return shared_; }
  const ReferenceKeeper& keeper() const { return keeper_; }
  const DropQueue& drops() const { return drops_; }
  InlineFetcher* inline_fetcher() { return &inline_fetcher_; }
  LateDeletions* late_deletions() { return &late_deletions_; }
  Trunk* trunk() { return &trunk_; }
  JournalStream* stream() { return &stream_; }
  RecordServer* server() { return &server_; }
  JobIndex* job_index() { return &job_index_; }
  LockTurns* lock_turns() { return &lock_turns_; }
  ThinCache* cache() { return &cache_; }
  // Waits while a new member is copying the tree and no majority could serve its mount.
  Task<void> AwaitFirstTree();
  // Returns once the tree is derived, or with the reason why it cannot be.
  Task<Status> AwaitConversion();
  // Appends the commit to the journal, and makes it durable if it asks for that.
  Task<replication::CommitResult> Append(const replication::Commit* commit,
                                         MissingChunks missing = MissingChunks::kFail,
                                         Author author = {});
  void SyncSoon() { syncer_.SyncSoon(); }
  uint64_t NewActor() const;
  Task<Status> Sync() { return syncer_.SyncNow(); }
  // Seals and syncs, so that the peers can fetch all commits so far.
  Task<Status> Flush();
  // As in LocalReplica.
  void EndHold(uint64_t ino);
  // On a thin member, asks the reachable members in the background which records they have.
  void AskForNews();
  // Waits while stashed records are being applied. Returns whether it had to.
  Task<bool> AwaitStash(int64_t timeout_micros);
  // Waits until a majority has this node's records on disk. Fails with kUnavailable as soon as no
  // majority is reachable, or at the deadline.
  Task<Status> Publish(int64_t deadline);
  // Waits until this node has every record that a majority had when it was called.
  Task<Status> CatchUp(int64_t deadline);
  // Calls the reachable members. Returns those that answered, and this node.
  Task<std::set<env::NodeId>> ExchangeProgress();
  // Reports the changes of the tree and of locks, except those by the cluster client `session` and
  // by Append(). An empty listener ends it; no call runs after that returns.
  void SetListener(uint64_t session, client::ChangeListener listener);

 private:
  std::unique_ptr<replication::TreeHistory> NewHistory();
  // Whether the layouts in force leave this node out, or give it only a part of the keys.
  bool IsAbsent() const;
  bool HasBaseOf(env::NodeId node) const;
  Frontier DispensableForVaults(Frontier records) const;
  Task<Status> Enable();
  // Returns whether the node has enabled the journal.
  Task<Result<bool>> Probe(env::NodeId node);
  // Starts the jobs that need the tree.
  void StartSync();
  env::BackgroundJob::Spec ConnectorSpec();
  Task<env::PassResult> KeepConnected();
  void OnProgress();
  bool LacksContent() const;
  // Catches up with the stash and a majority, fetches missing chunks and carries out drops.
  Task<env::PassResult> RunUpkeep();
  env::BackgroundJob::Spec UpkeepSpec();
  // Returns whether the journal had any.
  Task<Result<bool>> DecideLateSeals();
  Task<Result<bool>> RestateSalvage();
  bool CanCatchUp() const;
  Task<Status> UpdateCompleteness();
  // These two wait until this node has the settings, and all records that the others may settle
  // without it. The first returns false if no reachable member is complete itself.
  Task<Result<bool>> CatchUpWithMember();
  Task<Status> CatchUpWithMajority();
  void ReportCatchUp(Mode before, const Status& outcome) const;
  // Holds a thin member's records back while its mount starts or stops. Pins and cached files
  // follow their paths by the changes that the mount is told.
  Task<void> AwaitListener();
  void TellMount(const TreePlan& plan, const replication::Commit* own);
  void OnItems(const TreePlan& plan, uint64_t session, const replication::Commit* own);
  void OnTrunkChanged(const Bytes& pk, const replication::pb::ApplyRequest* request);
  // Answers the requests for pages of a tree or a base.
  Task<Result<Bytes>> ServePage(env::NodeId from, const pb::FetchRequest* request);
  // A record counts as merged once a majority holds it.
  Task<void> TrackMajority();
  void Notify(const std::vector<client::Change>& changes);

  const ReplicatorOptions options_;
  const Parts parts_;
  env::StopFlag closing_;
  env::Signal changed_;
  Members members_;
  const std::unique_ptr<replication::TreeHistory> history_;  // null without rules
  Journal journal_;
  BaseStore base_{&journal_};
  Progress progress_;
  const Shared shared_;
  Trunk trunk_{shared_, parts_.trunk};
  env::TaskSet tasks_;
  LogSyncer syncer_;
  Sealer sealer_{shared_, &syncer_, &tasks_};
  ThinCache cache_{shared_, options_.cache_bytes, [this] { return keeper_.AddJobsForAllFiles(); }};
  ChunkFetcher chunk_fetcher_;
  RecordStash stash_{shared_, &syncer_};
  RescuedRecords rescued_{shared_, &syncer_};
  RecordServer server_{shared_, &stash_};
  TreeCopier copier_{shared_, &syncer_, &stash_};
  BaseJoiner joiner_{shared_, &syncer_, &copier_};
  Converter converter_{shared_,
                       {.syncer = &syncer_,
                        .trunk = &trunk_,
                        .on_converted = [this] { StartSync(); },
                        .log = options_.log}};
  JournalStream stream_;
  Pruner pruner_{shared_, std::bind_front(&Replicator::DispensableForVaults, this)};
  InlineFetcher inline_fetcher_{shared_, [this] { return NewActor(); }};
  ReferenceKeeper keeper_{shared_, &chunk_fetcher_, &inline_fetcher_};
  DropQueue drops_{shared_, &keeper_, cache_.full_members()};
  LateDeletions late_deletions_{shared_, [this] { return NewActor(); }};
  Throttle throttle_;
  LagMeter lag_{shared_};
  JobIndex job_index_{shared_};
  LockTurns lock_turns_{shared_};
  const std::unique_ptr<vault::Vaults> vaults_;
  uint64_t connected_layout_ = 0;  // the version that KeepConnected() has last seen
  env::BackgroundJob connector_{parts_.scheduler, parts_.jobs, ConnectorSpec()};
  env::BackgroundJob upkeep_{parts_.scheduler, parts_.jobs, UpkeepSpec()};

  std::atomic<bool> is_started_{false};
  // Counts the layouts in which this node was absent. Its replica falls behind then, so the
  // journal's completeness holds only while no absence follows the latest catching up.
  std::atomic<uint64_t> absences_{0};
  std::atomic<uint64_t> absences_at_catch_up_{0};
  std::atomic<bool> has_source_{false};  // CatchUpWithMember() has last found a complete member

  std::atomic<uint64_t> own_session_{0};  // 0 while there is no listener
  std::atomic<int64_t> unheard_since_micros_{shared_.Now()};
  std::mutex listener_mutex_;  // held while the listener runs
  client::ChangeListener listener_;
};

}  // namespace kvfs::journal
