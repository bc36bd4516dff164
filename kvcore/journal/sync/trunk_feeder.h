// TrunkFeeder: has the primaries merge journal records into the trunk once a majority holds them.
// Requests name the records; each primary reads them from its own journal.
//
// It also waits for the other *followers*, the reachable members that lack no merged record. A
// replica that stays behind the trunk can neither vote nor free space, and the wait makes Throttle
// bound its backlog. A follower that lags for too long is left behind until it has caught up.
//
// The reachable member with the lowest id does this for all actors, and the others take over if it
// makes no progress. Merging twice is harmless. Thread-safe.
#pragma once

#include <vector>

#include "kvcore/journal/sync/lag_timer.h"
#include "kvcore/journal/sync/log_syncer.h"
#include "kvcore/replication/primary/replicated_primary.h"

namespace kvfs::journal {

class TrunkFeeder {
 public:
  TrunkFeeder(const Shared& shared, LogSyncer* syncer, replication::ReplicatedPrimary* primary,
              int64_t await_follower_micros)
      : shared_(shared), syncer_(syncer), primary_(primary), follower_lag_(await_follower_micros) {}

  // The background job. Returns when the node stops.
  Task<void> Run();

  // Waits until a majority has `records` on disk. Fails with kUnavailable as soon as no majority is
  // reachable, or at the deadline.
  Task<Status> AwaitMajority(Frontier records, int64_t deadline);
  // Merges the key's records that this node has now, and waits until its own trunk contains them.
  Task<Status> Flush(Bytes pk, int64_t deadline);
  // Waits until the local trunk of the key satisfies `holds`, and has it repaired if it lags.
  Task<Status> AwaitLocalTrunk(Bytes pk, std::function<bool(const KeyView&)> holds,
                               int64_t deadline);

  // Answers a request of another node's feeder, or of this one's.
  Task<Result<pb::MergeReply>> ServeMerge(pb::MergeRequest request);

 private:
  // Returns the unmerged records that the background job may merge now.
  Frontier Feedable();
  // Merges the next batch of records within `target`.
  Task<Status> FeedBatch(Frontier target);
  // Returns the key's replicas among `nodes`, in the order in which they are asked to be primary.
  std::vector<env::NodeId> PrimariesAmong(const std::vector<env::NodeId>& nodes, ByteView pk) const;
  // Tries each key's replicas in turn. With `prefer_holders`, those that are known to have the
  // records come first.
  Task<Status> Merge(std::vector<Bytes> pks, Frontier upto, bool prefer_holders);
  // The keys that a node did not merge, and why.
  struct Unmerged {
    std::vector<Bytes> pks;
    Status cause;
  };
  Task<Unmerged> MergeAt(env::NodeId node, std::vector<Bytes> pks, const Frontier* upto);
  Task<Status> MergeHere(Bytes pk, const Frontier* upto);

  const Shared shared_;
  LogSyncer* const syncer_;
  replication::ReplicatedPrimary* const primary_;
  LagTimer follower_lag_;
};

}  // namespace kvfs::journal
