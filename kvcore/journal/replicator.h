// Replicator: the journal of one cluster node with its background jobs
// (doc/design/local-first.md). It does nothing until the journal is enabled, which the first
// local-first mount of the cluster does.
//
// Owned by the node; borrows its parts. Thread-safe.
#pragma once

#include <functional>
#include <mutex>
#include <set>

#include "kvcore/client/api/client.h"
#include "kvcore/env/random.h"
#include "kvcore/journal/cache/thin_cache.h"
#include "kvcore/journal/sync/converter.h"
#include "kvcore/journal/sync/drop_queue.h"
#include "kvcore/journal/sync/job_index.h"
#include "kvcore/journal/sync/journal_stream.h"
#include "kvcore/journal/sync/lag.h"
#include "kvcore/journal/sync/lag_timer.h"
#include "kvcore/journal/sync/lagging_keys.h"
#include "kvcore/journal/sync/pruner.h"
#include "kvcore/journal/sync/record_server.h"
#include "kvcore/journal/sync/throttle.h"
#include "kvcore/journal/sync/trunk_forwarder.h"
#include "kvcore/replication/replica/journal_hooks.h"

namespace kvfs::journal {

struct ReplicatorOptions {
  // Unmerged writes of the local mount beyond which it is slowed down (see Throttle).
  uint64_t max_backlog_bytes = uint64_t{1} << 30;
  // How long a journal may lag before a replica that a majority needs accepts a trunk ahead of it.
  // It outlasts the stream's change to another peer, so that a crash does not break the order.
  int64_t defer_trunk_micros = 10'000'000;
  // How long merging waits for a reachable member that a majority does not need (see TrunkFeeder).
  int64_t await_follower_micros = 60'000'000;
  // The size at which a reply with records is cut, in both directions.
  uint32_t max_fetch_bytes = kMaxFetchBytes;
  // The size of the cache, while the layout has this node as a thin member.
  uint64_t cache_bytes = uint64_t{10} << 30;
  // How the tree is derived from feature level 3 on. Without them the node never converts.
  std::shared_ptr<const client::TreeRules> rules{};
  // Receives the progress of the conversion. Must not wait; may be empty.
  std::function<void(const std::string&)> log{};
};

class Replicator final : public replication::JournalHooks {
 public:
  struct Parts {
    env::NodeId self = 0;
    uint64_t store_id = 0;  // see pb::ProgressReport
    const replication::Placement* placement = nullptr;
    replication::ReplicaStore* replica = nullptr;
    replication::ChunkHome* chunks = nullptr;
    replication::ReplicatedPrimary* primary = nullptr;
    replication::Coordinator* coordinator = nullptr;
    replication::Peers* peers = nullptr;            // with a failure detector
    replication::Peers* unwatched_peers = nullptr;  // without one
    versioning::HybridClock* hybrid_clock = nullptr;
    env::Clock* clock = nullptr;
    env::Scheduler* scheduler = nullptr;
    env::Random* random = nullptr;
    env::JobBoard* jobs = nullptr;
    // Writes the store format that older releases refuse. Called before the journal's first write.
    std::function<Status()> raise_format;
    ChunkAudit::Compare compare_chunks;
    std::function<bool()> has_branches;       // see Pruner
    std::function<Task<void>()> close_trunk;  // see Converter
    // Told of the items of a derived tree that a record of the client `session`, or 0, changes.
    std::function<void(const TreePlan&, uint64_t session)> on_items;
  };

  // How a local-first mount on this node can use the replica.
  enum class Mode : uint8_t {
    kRemote,      // not at all: the node does not store everything
    kCatchingUp,  // after comparing each key with a majority
    kLocal,
  };

  struct Summary {
    Mode mode = Mode::kRemote;
    uint64_t unmerged = 0;  // commits that this node's trunk may still lack
    std::vector<PeerLag> peers;
    Converter::Progress conversion{};
  };

  Replicator(const ReplicatorOptions& options, Parts parts);

  // Loads the journal. Call it before the node serves requests, and after syncing the store.
  Status Open();
  // Starts the background jobs if the journal is enabled.
  void Start();
  // Returns when nothing runs.
  Task<void> Close();

  // Enables the journal on all members. Fails with kInvalidArgument if the layout or an old release
  // rules it out, and with kUnavailable if a member does not answer.
  Task<Status> EnableCluster();

  static bool Serves(replication::Method method);
  Task<Result<Bytes>> Handle(env::NodeId from, replication::Method method, Bytes body);

  // Call it after each change of the layouts in force, and before the next one.
  void OnLayoutChanged();
  void OnLevelChanged() { OnProgress(); }

  bool is_enabled() const { return journal_.is_enabled(); }
  bool is_derived() const { return journal_.tree() != nullptr; }
  // Whether the store is being converted, or is about to be.
  bool is_converting() const { return converter_.is_due(); }
  Mode mode() const;
  Summary Summarize() const;
  // Whether this node has records that the trunk may lack.
  bool HasUnmergedRecords() const;
  // Whether a reachable member has records that this node lacks.
  bool IsBehindPeers() const;
  const DropQueue& drops() const { return drops_; }
  // Whether a trunk state was ever accepted ahead of the journal, for want of another majority.
  bool has_skipped_ahead() const { return has_skipped_ahead_; }

  // ---- For LocalFirstClient ----

  const Shared& shared() const { return shared_; }
  const ReferenceKeeper& keeper() const { return keeper_; }
  TrunkFeeder* feeder() { return &feeder_; }
  LaggingKeys* lagging_keys() { return &lagging_keys_; }
  JournalStream* stream() { return &stream_; }
  RecordServer* server() { return &server_; }
  JobIndex* job_index() { return &job_index_; }
  ThinCache* cache() { return &cache_; }
  // Appends the commit to the journal, and makes it durable if it asks for that.
  Task<replication::CommitResult> Append(const replication::Commit* commit,
                                         MissingChunks missing = MissingChunks::kFail,
                                         Author author = {});
  void SyncSoon() { syncer_.SyncSoon(); }
  uint64_t NewActor() const;
  Task<Status> Sync() { return syncer_.SyncNow(); }
  // On a thin member, asks the reachable members in the background which records they have.
  void AskForNews();
  // Waits while stashed records are being applied. Returns whether it had to.
  Task<bool> AwaitStash(int64_t timeout_micros);
  // Waits until this node has every record that a majority had when it was called.
  Task<Status> CatchUp(int64_t deadline);
  // Calls the reachable members. Returns those that answered, and this node.
  Task<std::set<env::NodeId>> ExchangeProgress();
  // Reports the changes of the local replica, except those by the cluster client `session` and by
  // Append(). An empty listener ends it; no call runs after that returns.
  void SetListener(uint64_t session, client::ChangeListener listener);
  // See LocalReplica::SetJobListener().
  void SetJobListener(std::function<void()> listener);

  // ---- JournalHooks ----

  Task<Status> AdmitTrunk(Bytes merged) override;
  void OnTrunkChanged(const Bytes& pk, const replication::pb::ApplyRequest* request) override;
  Result<bool> HasUnmerged(const Bytes& pk) override { return journal_.HasUnmerged(pk); }
  Task<Status> MergeNow(Bytes pk) override;
  bool HoldsBackDrops() const override;

 private:
  // Whether the layouts in force leave this node out, or give it only a part of the keys.
  bool IsAbsent() const;
  bool HasBaseOf(env::NodeId node) const;
  Task<Status> Enable();
  // Returns whether the node has enabled the journal.
  Task<Result<bool>> Probe(env::NodeId node);
  Task<void> KeepConnected();
  // Tells the jobs that wait for `changed_` when the node stops being idle.
  Task<void> ForwardWakeUps();
  void OnProgress();
  // Catches up with the stash and the trunk, fetches missing chunks and carries out drops.
  Task<void> RunUpkeep();
  Task<Status> UpdateCompleteness();
  void ReportCatchUp(Mode before, const Status& outcome) const;
  // Returns the records that the journal has lacked for too long, given that `merged` are merged.
  std::optional<Frontier> OverdueRecords(const Frontier& merged);
  // Holds a thin member's records back while its mount starts or stops. Pins and cached files
  // follow their paths by the changes that the mount is told.
  Task<void> AwaitListener();
  void OnRecord(const pb::Record& record);
  void OnItems(const TreePlan& plan, uint64_t session, const replication::Commit* own);
  void OnConverted();
  // Answers the requests for pages of a tree or a base.
  Task<Result<Bytes>> ServePage(env::NodeId from, const pb::FetchRequest* request);
  // Where the tree is derived, a record counts as merged once a majority holds it.
  Task<void> TrackMajority();
  void Notify(const std::vector<client::Change>& changes);

  const ReplicatorOptions options_;
  const Parts parts_;
  env::StopFlag closing_;
  Signal changed_;
  Members members_;
  Journal journal_;
  BaseStore base_{&journal_};
  Progress progress_;
  const Shared shared_;
  env::TaskSet tasks_;
  LogSyncer syncer_;
  ThinCache cache_{shared_, options_.cache_bytes};
  ChunkFetcher chunk_fetcher_;
  RecordStash stash_;
  RecordServer server_{shared_, &stash_};
  TreeCopier copier_{shared_, &syncer_, &stash_};
  BaseJoiner joiner_{shared_, &syncer_, &copier_};
  Converter converter_{shared_,
                       {.syncer = &syncer_,
                        .close_trunk = parts_.close_trunk,
                        .on_converted = [this] { OnConverted(); },
                        .log = options_.log}};
  JournalStream stream_;
  TrunkFeeder feeder_;
  TrunkForwarder forwarder_{shared_, parts_.primary};
  LaggingKeys lagging_keys_{shared_, &feeder_, &tasks_};
  Pruner pruner_;
  ChunkAudit audit_;
  ReferenceKeeper keeper_{shared_, &chunk_fetcher_};
  DropQueue drops_;
  Throttle throttle_;
  LagTimer lag_timer_;
  LagMeter lag_{shared_};
  JobIndex job_index_{shared_};

  std::atomic<bool> is_started_{false};
  std::atomic<bool> has_skipped_ahead_{false};
  std::atomic<bool> is_completing_{false};  // the journal is catching up with the copied trunk
  // Counts the layouts in which this node was absent. Its replica falls behind then, so the
  // journal's completeness holds only while no absence follows the latest catching up.
  std::atomic<uint64_t> absences_{0};
  std::atomic<uint64_t> absences_at_catch_up_{0};

  std::atomic<uint64_t> own_session_{0};  // 0 while there is no listener
  std::atomic<int64_t> unheard_since_micros_{shared_.Now()};
  std::mutex listener_mutex_;  // held while the listener runs
  client::ChangeListener listener_;
  std::function<void()> job_listener_;
};

}  // namespace kvfs::journal
