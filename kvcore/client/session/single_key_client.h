// SingleKeyClient: reads and writes one partition key at a time through the Coordinator, and adds
// the guarantees of a session: the client reads its own writes and never sees a key go back, with
// or without a majority. It does not resolve intents; TwoPhaseCommitter does that on top of it.
//
// Borrows its parts. Thread-safe.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <optional>

#include "kvcore/api/types.h"
#include "kvcore/client/cache/item_cache.h"
#include "kvcore/client/cache/watcher.h"
#include "kvcore/client/session/branched_pks.h"
#include "kvcore/client/session/near_writes.h"
#include "kvcore/client/session/op_tracker.h"
#include "kvcore/client/session/outage_wait.h"
#include "kvcore/client/session/seen_states.h"
#include "kvcore/client/session/session_guard.h"
#include "kvcore/env/clock.h"
#include "kvcore/replication/coordinator/coordinator.h"
#include "kvcore/replication/quorum/level.h"

namespace kvfs::client {

// Says when a replica that accepts a transaction without a majority may skip its first
// precondition, which is then AssertNoIntent().
enum class SkipIntentCheck : uint8_t {
  kNever,
  kWhenBlocked,  // after it has refused retries for CoordinatorOptions::blocked_micros
  kAlways,
};

class SingleKeyClient {
 public:
  // See the fields of the same names in ClusterClientOptions.
  struct Options {
    bool available = true;
    bool refuses_changes = false;
    bool is_beside_journal = false;
    replication::Level read_level = replication::Level::kQuorum;
    replication::Level write_level = replication::Level::kQuorum;
    size_t seen_pks = 0;
    int64_t merge_micros = 0;
    BranchedPksOptions branched;
  };
  struct Parts {
    replication::Coordinator* coordinator = nullptr;
    OpTracker* ops = nullptr;
    NearWrites* near = nullptr;
    OutageWait* outage = nullptr;
    ItemCache* cache = nullptr;        // updated by every write
    Watcher* watcher = nullptr;        // subscribed to every key that is written
    env::FileSystem* files = nullptr;  // may be null unless BranchedPksOptions names a directory
    env::Clock* clock = nullptr;
    env::Scheduler* scheduler = nullptr;
  };
  SingleKeyClient(const Options& options, const Parts& parts);

  // Restores the session that the previous process had with `cluster`. Call it first.
  Status Start(uint32_t cluster) { return guard_.Start(cluster); }
  // Makes the session's record of the branches that it has used survive a power loss.
  Task<void> Sync() { return guard_.Sync(); }
  // Returns a deadline that does not pass while a merge of this client's writes advances.
  env::Deadline DeadlineIn(int64_t micros) const {
    return {parts_.clock, micros, guard_.merge_progress()};
  }
  // Waits for the background jobs. No call may follow.
  Task<void> Close() { return guard_.Close(); }

  // Reads for the user, at the configured level. A read at a weak level is repeated at a majority
  // if the key is strong, has a branch, or appears older than this client has seen it.
  Task<Result<replication::pb::ReadReply>> Read(replication::pb::ReadRequest request,
                                                env::Deadline deadline);
  // Reads as a step of a write: at a majority or, like the write, at a replica that may lag.
  Task<Result<replication::pb::ReadReply>> ReadForWrite(replication::pb::ReadRequest request,
                                                        env::Deadline deadline);
  // Returns the latest state of the trunk that this client has read or written. A replica without
  // a quorum may be behind it.
  replication::PkState LatestSeen(const Bytes& pk) const {
    return std::max(seen_.Latest(pk), guard_.LastWritten(pk));
  }
  // Makes the next Read of `pk` ask a majority, whatever the configured level.
  void MarkStale(const Bytes& pk) { seen_.Doubt(pk); }

  // Discards the cached items of `pk`, which a write with an unknown outcome may have changed.
  void Invalidate(const Bytes& pk) { parts_.cache->Drop(pk); }

  // Whether a chunk, which cannot conflict, may be accepted without a majority.
  bool AllowsDegradedChunks() const { return options_.available && !IsWide(options_.write_level); }
  // Whether a transaction may.
  bool AllowsDegradedWrites() const { return AllowsDegradedChunks() && !options_.refuses_changes; }
  struct FollowUp : replication::FollowUp {
    ItemCache::Ticket ticket;  // from before it was sent
  };
  // Prepares the synced `txn` as a follow-up. Returns nullopt if it may have to go to a branch.
  std::optional<FollowUp> MakeFollowUp(OpId op, const Txn& txn);
  // Submits `txn` as a new operation, and finishes that operation.
  Task<CommitResult> Submit(Txn txn, bool sync, env::Deadline deadline,
                            SkipIntentCheck skip = SkipIntentCheck::kNever,
                            FollowUp* follow_up = nullptr);
  // Submits `txn` as `op`, which stays open. For `before_degraded`, see Without::before_write.
  Task<CommitResult> SubmitAs(OpId op, Txn txn, bool sync, env::Deadline deadline,
                              SkipIntentCheck skip,
                              std::function<Task<Status>(env::NodeId)> before_degraded,
                              FollowUp* follow_up);
  // Finishes `op` now or, if this client has a branch of `pk`, after the merge, which needs the
  // outcome.
  void FinishAfterMerge(const Bytes& pk, OpId op);

 private:
  Task<Result<replication::pb::ReadReply>> Query(replication::pb::ReadRequest request,
                                                 env::Deadline deadline, replication::Level level,
                                                 SessionGuard::Access access);
  // Records that the user may have seen `state`, which this client's own writes did not lead to.
  void NoteForeignState(const Bytes& pk, const replication::PkState& state);
  // Brings the cache up to date with `txn`, or empties it of the key.
  void UpdateCache(const Txn& txn, const ItemCache::Ticket& ticket,
                   const CommitResult& result) const;
  int64_t Now() const { return parts_.clock->MonotonicMicros(); }

  const Options options_;
  const Parts parts_;
  BranchedPks branched_;
  SeenStates seen_;
  SessionGuard guard_;
};

}  // namespace kvfs::client
