// ClusterClient: the Client of a cluster whose nodes are elsewhere. It knows who the homes of
// each partition are and coordinates its own requests: transactions go to the first home that
// can decide them, reads and chunks to all homes at once. No call waits for ever: what finds no
// majority within the time-out is kUnavailable, or kOutcomeUnknown where it may have happened.
// Only an enabled outage_wait() changes that.
//
// Owned by the composition root; what it is built from is borrowed and outlives it. Thread-safe.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "kvcore/api/client.h"
#include "kvcore/api/cluster_uid.h"
#include "kvcore/client/cache/item_cache.h"
#include "kvcore/client/cache/watcher.h"
#include "kvcore/chunks/client/chunk_client.h"
#include "kvcore/chunks/client/drops.h"
#include "kvcore/client/commit/two_phase_committer.h"
#include "kvcore/client/commit/wide_writes.h"
#include "kvcore/client/id_allocator.h"
#include "kvcore/client/inode_reserve.h"
#include "kvcore/client/item_reader.h"
#include "kvcore/client/placement/guarded_peers.h"
#include "kvcore/client/session/branched_pks.h"
#include "kvcore/client/session/near_writes.h"
#include "kvcore/client/session/op_tracker.h"
#include "kvcore/client/session/outage_wait.h"
#include "kvcore/client/session/refusal_report.h"
#include "kvcore/client/session/single_key_client.h"
#include "kvcore/client/tree_client.h"
#include "kvcore/env/clock.h"
#include "kvcore/env/job_board.h"
#include "kvcore/env/random.h"
#include "kvcore/replication/coordinator/coordinator.h"
#include "kvcore/replication/quorum/level.h"
#include "kvcore/versioning/hybrid_clock.h"

namespace kvfs::client {

using replication::Level;

struct ClusterClientOptions {
  uint32_t partition_bits = 8;
  uint32_t replicas = 3;                // of each partition
  Realm realm;                          // what the nodes limit this client to
  uint32_t chunk_bytes = 128u << 10;    // of a new cluster
  int64_t timeout_micros = 30'000'000;  // of one operation
  int64_t patience_micros = 300'000;    // with a commit of somebody else that is not decided
  int64_t retry_micros = 10'000;        // before looking at it again
  // Goes on where no majority answers, with what a home can do alone: what was done so is merged
  // later. False: kUnavailable then.
  bool available = true;
  // Of an available client: reads and chunks go on without a majority, but transactions fail.
  bool refuses_changes = false;
  // The client serves a local-first mount, which reads its own replica and journal. So reads do not
  // merge journals and fail as soon as no majority answers, and the cache is not what the mount
  // saw.
  bool is_beside_journal = false;
  // The cluster's settings, if they are at hand. Then Open sends no message.
  std::optional<Item> info_item;
  // How many homes have to agree on what is read. None: a majority; but GetRecent may answer out of
  // memory, which it does at no level that promises the latest.
  std::optional<Level> read_level;
  // How many have to hold what was written, before it is acknowledged. Never less than a majority:
  // what fewer hold may be lost when others settle the pk. kLocalQuorum: and the homes in the own
  // datacentre, so that they show it if the others are cut off (NearWrites).
  Level write_level = Level::kQuorum;
  size_t seen_pks = 65'536;  // whose latest state is remembered. 1 .. 10 M
  BranchedPksOptions branched;
  // Numbers taken from the cluster at a time: enough for a long time without a majority, which no
  // new ones can be had of. 2 .. 2^32.
  uint64_t inode_block = 1u << 20;
  // Up to this many numbers, drawn at random, are skipped before each block, so that a counter that
  // was restored from a backup does not repeat its blocks. 0 .. 2^32.
  uint64_t inode_gap = 0;
  // Whether another part of the cluster may be advancing a counter of its own. A client with an
  // InodeReserve then draws its inode numbers. May be empty.
  std::function<bool()> may_be_split{};
  int64_t merge_micros = 5'000'000;  // what homes get to merge their branches of a pk
  GuardedPeersOptions peers;
  replication::CoordinatorOptions coordinator{.read_micros = 1'000'000};
  NearWritesOptions near;
  ChunkClientOptions chunks;
  DropsOptions drops;
  WatcherOptions watcher;
  ItemCacheOptions recent;
  env::JobBoard* jobs = nullptr;  // may be null
};

class ClusterClient final : public Client,
                            public ChangeFeed,
                            public ChunkReplicas,
                            public RemoteHints {
 public:
  struct Parts {
    const replication::Placement* placement = nullptr;
    replication::Peers* peers = nullptr;
    // Those that keep something, of this moment.
    std::function<std::vector<env::NodeId>()> nodes;
    InodeReserve* reserve = nullptr;  // of a machine that can go on alone; may be null
    env::FileSystem* files = nullptr;  // for BranchedPksOptions::directory; else may be null
    env::Clock* clock = nullptr;
    env::Scheduler* scheduler = nullptr;
    env::Random* random = nullptr;
  };
  // Reads what the cluster was made with; whoever comes first says it. kUnavailable.
  static Task<Result<std::unique_ptr<ClusterClient>>> Open(ClusterClientOptions options,
                                                           Bytes cluster_id, Parts parts);

  const StoreInfo& info() const override { return info_; }
  // A client beside a journal leaves it to its owner when to use tree().
  bool derives_tree() const override {
    return !options_.is_beside_journal && parts_.peers->derives_tree();
  }
  bool has_tree_history() const override { return parts_.peers->derives_tree(); }
  Task<Result<Bytes>> AskHistory(uint64_t node, Bytes request) override {
    return tree_.AskHistory(node, std::move(request));
  }
  TreeClient* tree() { return &tree_; }
  // While it is enabled, transactions wait for their majority. WaitingClient adds the other calls.
  OutageWait* outage_wait() { return &outage_wait_; }
  Task<CommitResult> Submit(Commit commit) override;
  Task<Result<std::optional<Item>>> Get(ItemKey key) override;
  Task<Result<std::vector<std::optional<Item>>>> GetMany(std::vector<ItemKey> keys) override;
  Task<Result<std::vector<std::optional<Item>>>> GetRecent(std::vector<ItemKey> keys) override;
  Task<Result<ScanPage>> Scan(Bytes pk, Bytes begin, Bytes end, uint32_t limit) override;
  Task<Result<ScanPage>> ScanRecent(Bytes pk, Bytes begin, Bytes end, uint32_t limit) override;
  std::optional<Item> Peek(const ItemKey& key) override {
    return derives_tree() ? std::nullopt : recent_.Peek(key.pk, key.ck);
  }
  std::optional<std::optional<Item>> Recall(const ItemKey& key) override {
    if (derives_tree()) {
      return std::nullopt;
    }
    return recent_.Recall(key.pk, key.ck, parts_.clock->MonotonicMicros());
  }
  Task<Result<Bytes>> ReadChunk(ChunkId id, uint64_t offset, uint64_t size) override;
  Task<Result<ChunkInfo>> GetChunkInfo(ChunkId id) override;
  Task<Result<ChunkCopies>> GetChunkCopies(ChunkId id) override { return chunks_.Copies(id); }
  Task<Result<ReferencePage>> ListReferences(ReferenceCursor cursor) override {
    return chunks_.List(std::move(cursor));
  }
  Task<bool> IsInReach(Bytes pk) override;
  void WarmUp(Bytes pk) override {
    if (!derives_tree()) {
      coordinator_.WarmUp(std::move(pk));
    }
  }
  uint32_t ReplicasOf(ByteView pk) const override;
  Task<Status> Sync() override;
  Task<Result<uint64_t>> AllocateInode() override { return ids_.AllocateInode(); }
  ClusterUid cluster_uid() const { return cluster_uid_; }
  Task<Result<std::vector<WorkItem>>> DueWork(int64_t now_millis, uint32_t limit) override;
  Result<int64_t> NextWorkDue(int64_t after_millis) override { return after_millis; }
  Task<Result<bool>> IsWhole(Bytes pk) override;
  Task<Result<SpaceInfo>> Space() override;
  HybridTime Now() override;
  void SetChangeListener(ChangeListener listener) override;
  void KeepWatching(Bytes pk) override { watcher_.Used(pk); }
  Capabilities capabilities() override {
    return {.change_feed = this, .chunk_replicas = this, .remote_hints = this};
  }

  // Returns the key's decided state, after completing the committed multi-key commits in it.
  Task<Result<replication::PkState>> StateOf(Bytes pk);

  // A number for a node that is to come: above `above`, and never given out before.
  Task<Result<uint64_t>> AllocateNode(uint64_t above) { return ids_.AllocateNode(above); }
  // The realm of this number, with the numbers that are its own and were never given to others.
  Task<Result<Realm>> AllocateRealm(uint64_t number) { return ids_.AllocateRealm(number); }

  // What a node says one way (replication::Method::kChanged). Not trusted.
  void TakeNotice(env::NodeId from, ByteView body) { watcher_.Take(from, body); }

  // Returns when nothing runs. No call may come afterwards.
  Task<void> Close();

 private:
  ClusterClient(ClusterClientOptions options, Bytes cluster_id, Parts parts);
  Task<Status> LoadInfo();
  bool IsInTree(ByteView pk) const { return derives_tree() && !replication::IsTrunkPk(pk); }
  Level ReadLevelOf(ItemReader::Source source) const;
  // These use the trunk, or the tree if the cluster turns out to have one.
  Task<Result<std::vector<std::optional<Item>>>> GetFrom(std::vector<ItemKey> keys,
                                                         ItemReader::Source source);
  Task<Result<ScanPage>> ScanFrom(Bytes pk, Bytes begin, Bytes end, uint32_t limit,
                                  ItemReader::Source source);
  Task<CommitResult> SubmitToTrunkOrTree(const Commit* commit);
  Task<CommitResult> SubmitToTrunk(Commit commit);
  env::Deadline Deadline() const { return keys_.DeadlineIn(options_.timeout_micros); }

  // ---- commits (cluster_commit.cc) -----------------------------------------
  Task<CommitResult> SubmitWidely(Commit commit, env::Deadline deadline);
  Task<Status> HoldWidely(Bytes pk, replication::PkState state, bool sync, env::Deadline deadline);
  Task<CommitResult> SubmitToMajority(Commit commit, env::Deadline deadline);

  Task<Result<Bytes>> Ask(env::NodeId node, replication::Method method, Bytes body);
  Task<std::vector<std::pair<env::NodeId, Result<Bytes>>>> AskAll(std::vector<env::NodeId> nodes,
                                                                  replication::Method method);

  const ClusterClientOptions options_;
  const Parts parts_;
  StoreInfo info_;  // not changed once Open has returned
  ClusterUid cluster_uid_ = kUnknownCluster;  // set by Open
  OpTracker ops_;
  OutageWait outage_wait_{parts_.scheduler, options_.jobs};
  ItemCache recent_;
  versioning::HybridClock hybrid_clock_;
  GuardedPeers peers_;
  replication::Coordinator coordinator_;
  WideWrites wide_;
  NearWrites near_;
  ChunkClient chunks_;
  Drops drops_;
  Watcher watcher_;
  SingleKeyClient keys_;
  TwoPhaseCommitter committer_;
  ItemReader reader_;
  TreeClient tree_;
  IdAllocator ids_;
  RefusalReport refusals_{&coordinator_, parts_.clock, parts_.scheduler, options_.jobs};
};

}  // namespace kvfs::client
