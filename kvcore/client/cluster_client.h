// ClusterClient: the Client of a cluster whose nodes are elsewhere. It knows who the homes of
// each partition are and coordinates its own requests: transactions go to the first home that
// can decide them, reads and chunks to all homes at once. No call waits for ever: what finds no
// majority within the time-out is kUnavailable, or kOutcomeUnknown where it may have happened.
//
// Owned by the composition root; what it is built from is borrowed and outlives it. Thread-safe.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "kvcore/client/branched_pks.h"
#include "kvcore/client/chunk_client.h"
#include "kvcore/client/client.h"
#include "kvcore/client/cluster_uid.h"
#include "kvcore/client/drops.h"
#include "kvcore/client/guarded_peers.h"
#include "kvcore/client/inode_reserve.h"
#include "kvcore/client/intent.h"
#include "kvcore/client/item_cache.h"
#include "kvcore/client/near_writes.h"
#include "kvcore/client/seen_states.h"
#include "kvcore/client/session_guard.h"
#include "kvcore/client/unsynced_chunks.h"
#include "kvcore/client/watcher.h"
#include "kvcore/client/wide_writes.h"
#include "kvcore/env/async_mutex.h"
#include "kvcore/env/clock.h"
#include "kvcore/env/random.h"
#include "kvcore/env/task_set.h"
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
  int64_t merge_micros = 5'000'000;  // what homes get to merge their branches of a pk
  GuardedPeersOptions peers;
  replication::CoordinatorOptions coordinator{.read_micros = 1'000'000};
  NearWritesOptions near;
  ChunkClientOptions chunks;
  DropsOptions drops;
  WatcherOptions watcher;
  ItemCacheOptions recent;
};

class ClusterClient final : public Client {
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
  Task<CommitResult> Submit(Commit commit) override;
  Task<Result<std::optional<Item>>> Get(ItemKey key) override;
  Task<Result<std::vector<std::optional<Item>>>> GetMany(std::vector<ItemKey> keys) override;
  Task<Result<std::vector<std::optional<Item>>>> GetRecent(std::vector<ItemKey> keys) override;
  Task<Result<ScanPage>> Scan(Bytes pk, Bytes begin, Bytes end, uint32_t limit) override;
  Task<Result<Bytes>> ReadChunk(ChunkId id, uint64_t offset, uint64_t size) override;
  Task<Result<ChunkInfo>> GetChunkInfo(ChunkId id) override;
  Task<Result<ChunkCopies>> GetChunkCopies(ChunkId id) override { return chunks_.Copies(id); }
  Task<Result<ReferencePage>> ListReferences(ReferenceCursor cursor) override {
    return chunks_.List(std::move(cursor));
  }
  Task<bool> IsInReach(Bytes pk) override;
  uint32_t ReplicasOf(ByteView pk) const override;
  Task<Status> Sync() override;
  Task<Result<uint64_t>> AllocateInode() override;
  ClusterUid cluster_uid() const { return cluster_uid_; }
  Task<Result<std::vector<WorkItem>>> DueWork(int64_t now_millis, uint32_t limit) override;
  Task<Result<bool>> IsWhole(Bytes pk) override;
  Task<Result<SpaceInfo>> Space() override;
  HybridTime Now() override;
  void SetChangeListener(ChangeListener listener) override;
  void KeepWatching(Bytes pk) override { watcher_.Used(pk); }

  // A number for a node that is to come: above `above`, and never given out before.
  Task<Result<uint64_t>> AllocateNode(uint64_t above);
  // The realm of this number, with the numbers that are its own and were never given to others.
  Task<Result<Realm>> AllocateRealm(uint64_t number);

  // What a node says one way (replication::Method::kChanged). Not trusted.
  void TakeNotice(env::NodeId from, ByteView body) { watcher_.Take(from, body); }

  // Returns when nothing runs. No call may come afterwards.
  Task<void> Close();

 private:
  using ReadReply = replication::pb::ReadReply;
  // Intents that were met and not decided, by clustering key.
  struct Undecided {
    std::map<Bytes, int64_t> since;
    // No majority answers for the pk that they are in. They stay for who can decide them, and what
    // is done meanwhile is done beside them.
    bool beside = false;
  };
  enum class Decision : uint8_t { kOpen, kHappened, kAborted };

  ClusterClient(ClusterClientOptions options, Bytes cluster_id, Parts parts);
  Task<Status> LoadInfo();
  int64_t Deadline() const { return parts_.clock->MonotonicMicros() + options_.timeout_micros; }
  int64_t Left(int64_t deadline) const { return deadline - parts_.clock->MonotonicMicros(); }
  OpId NewOp();
  // Nobody will ask any more what became of it.
  void Settle(OpId op);
  uint64_t SettledBelow();
  Task<void> Pause();

  // Whether what is written is taken in without a majority.
  bool WritesWithout() const { return options_.available && !IsWide(options_.write_level); }

  // The coordinator's, that go on without a majority where this client may, and see to it that it
  // reads what it wrote then.
  Task<Result<ReadReply>> Query(replication::pb::ReadRequest request, int64_t deadline,
                                Level level = Level::kQuorum,
                                SessionGuard::Access access = SessionGuard::Access::kInternalRead);
  Task<CommitResult> SubmitAs(Txn txn, OpId op, bool sync, int64_t deadline,
                              const Undecided* undecided = nullptr);

  Task<Result<std::optional<Item>>> ReadItem(Bytes pk, Bytes ck, int64_t deadline, bool available);
  // What is asked for as it is when nothing that has happened is still to be written there. The
  // request's own ranges keep their pages; the intents met are not among them.
  Task<Result<ReadReply>> ReadPk(replication::pb::ReadRequest request, int64_t deadline);
  // The items with the given tags too, where they are not many, for what is asked for next.
  Task<Result<std::vector<std::optional<Item>>>> ReadAlong(Bytes pk, std::vector<Bytes> cks,
                                                           int64_t deadline);
  Task<Result<std::vector<std::optional<Item>>>> GetOfPk(Bytes pk, std::vector<Bytes> cks,
                                                         int64_t deadline);

  // ---- levels (cluster_levels.cc) ------------------------------------------
  // At the level of this client. What a weak one tells is asked of a majority after all where the
  // pk is strong, is written without a majority, or was in a later state when it was seen last.
  Task<Result<ReadReply>> QueryAtLevel(replication::pb::ReadRequest request, int64_t deadline);
  Task<CommitResult> SubmitWidely(Commit commit, int64_t deadline);
  Task<Status> HoldWidely(Bytes pk, replication::PkState state, bool sync, int64_t deadline);

  // ---- commits (cluster_commit.cc) -----------------------------------------
  Task<CommitResult> SubmitToMajority(Commit commit, int64_t deadline);
  Task<CommitResult> SubmitOne(Txn txn, bool sync, int64_t deadline);
  // What is left to do once a commit is decided, and nobody else has to wait for.
  enum class Rest : uint8_t { kNow, kLater };
  Task<CommitResult> SubmitMany(std::vector<Txn> txns, int64_t deadline, Rest rest);
  // One attempt. Nothing: somebody else is changing a pk; which was seen to.
  Task<std::optional<CommitResult>> TryMany(const std::vector<Txn>* txns, int64_t deadline,
                                            Rest rest, Undecided* undecided);
  // In all pks but the first the writes of a commit that has happened, and its intents gone.
  Task<CommitResult> CarryAll(const std::vector<Txn>* txns, OpId op, int64_t deadline,
                              CommitResult result);
  Task<void> CarryLater(std::vector<Txn> txns, OpId op, int64_t deadline, CommitResult decided);
  // Returns when this client does so in the pk no more.
  Task<void> Carried(Bytes pk);
  // Under a name of its own, which is settled when this returns, or when it is merged.
  Task<CommitResult> SubmitOnce(Txn txn, bool sync, int64_t deadline,
                                const Undecided* undecided = nullptr);
  // `prepared`: what became of the first step of all but the first.
  Task<void> WithdrawAll(const std::vector<Txn>* txns, const std::vector<CommitResult>* prepared,
                         OpId op, int64_t deadline);
  // Carries out what has happened and takes away what has not of the intents in the pk; what is
  // open is waited for, and aborted when that has gone on for too long.
  Task<Status> ClearIntents(Bytes pk, Undecided* undecided, int64_t deadline);
  Task<Result<Decision>> DecisionOf(const Intent* intent, int64_t deadline);
  Task<Result<Decision>> DecideNow(const Intent* intent, int64_t deadline);
  Task<Result<std::vector<Intent>>> IntentsOf(const replication::pb::Page* page);
  Task<Status> CarryFor(Bytes pk, const Intent* intent, int64_t deadline);

  Task<Result<Bytes>> Ask(env::NodeId node, replication::Method method, Bytes body);
  Task<std::vector<std::pair<env::NodeId, Result<Bytes>>>> AskAll(std::vector<env::NodeId> nodes,
                                                                  replication::Method method);
  // Makes the chunks durable that this client has put; only their homes are asked, if all of them
  // answer.
  Task<Status> SyncChunks();

  const ClusterClientOptions options_;
  const Parts parts_;
  StoreInfo info_;  // not changed once Open has returned
  const uint64_t session_;
  std::mutex ops_mutex_;  // guards the three below
  uint64_t last_sequence_ = 0;
  std::set<uint64_t> open_ops_;  // that are not settled
  struct Carrying {
    int commits = 0;
    std::vector<env::Completion<bool>> waiting;
  };
  std::map<Bytes, Carrying> carrying_;  // by pk
  BranchedPks branched_;
  ItemCache recent_;
  SeenStates seen_;
  UnsyncedChunks unsynced_;
  versioning::HybridClock hybrid_clock_;
  GuardedPeers peers_;
  replication::Coordinator coordinator_;
  SessionGuard guard_;
  WideWrites wide_;
  NearWrites near_;
  ChunkClient chunks_;
  Drops drops_;
  Watcher watcher_;
  // The first of `count` numbers of a counter, from `first` on and below `end`.
  Task<Result<uint64_t>> TakeNumbers(ItemKey counter, uint64_t first, uint64_t count, uint64_t end,
                                     int64_t timeout_micros);
  Task<Result<InodeBlock>> TakeInodeBlock(uint64_t count, int64_t timeout_micros);
  // Takes a block from the cluster or, if no majority answers soon, from the reserve.
  Task<Result<InodeBlock>> FirstInodes();
  Task<void> RefillInodes();
  // Sees to it that enough numbers are put by.
  Task<void> FillReserve();
  env::AsyncMutex allocating_;  // one block at a time; taken before inodes_mutex_
  std::mutex inodes_mutex_;     // guards the two below
  InodeBlock inodes_;
  InodeBlock spare_inodes_;  // taken when half of the others had been given out
  std::atomic<bool> is_refilling_{false};
  ClusterUid cluster_uid_ = kUnknownCluster;  // set by Open
  std::atomic<bool> closing_{false};
  env::TaskSet tasks_;
};

}  // namespace kvfs::client
