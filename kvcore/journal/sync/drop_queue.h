// DropQueue: carries out the chunk drops of journal records on this node, once no reachable machine
// can still build on the dropped content. An absent machine keeps its own copies until its
// conflicts are resolved, and supplies them; chunks that it may lack wait for its return. Each node
// does this for itself. One task uses it.
#pragma once

#include <optional>

#include "kvcore/journal/sync/chunk_audit.h"
#include "kvcore/journal/sync/reference_keeper.h"
#include "kvcore/journal/sync/unshared_chunks.h"

namespace kvfs::journal {

class DropQueue {
 public:
  DropQueue(const Shared& shared, const ChunkAudit* audit, const ReferenceKeeper* keeper)
      : shared_(shared), audit_(audit), keeper_(keeper) {}

  // Goes through the queue once, and returns whether it dropped anything. Fails with kUnavailable
  // while absent members hold up the whole queue.
  Task<Result<bool>> Process();
  // Whether the reference is waiting to be dropped. Thread-safe.
  Result<bool> Contains(const replication::ChunkId& id, const replication::ChunkRef& ref) const;

 private:
  using Entries = std::vector<std::pair<Bytes, Bytes>>;  // as stored

  // A snapshot to wait for, since a busy cluster never has all its records merged.
  struct Barrier {
    Frontier drops;    // records that all reachable members had pruned
    Frontier earlier;  // all that they had then; no later record can name what `drops` dropped
  };

  void UpdateMembers();
  // Returns why the members that are absent now rule out all drops.
  Status CheckMembers() const;
  // Returns the records whose drops no unmerged record of a reachable member is concurrent with.
  Frontier SafeRecords();
  Result<bool> IsHeldByAbsentMembers(const pb::PendingDrop& drop) const;
  // Drops the entries of one owner if every reachable replica allows it. Returns whether it did.
  Task<Result<bool>> DropIfSafe(Bytes owner, const Entries* entries);
  // Carries out the drops that UnsharedChunks finds.
  Task<Status> DropUnshared();
  // Carries out one entry, and erases it. Requires the journal's write lock.
  Task<Status> DropLocked(Bytes key, const pb::PendingDrop* drop);
  Task<Result<bool>> IsStillWanted(const pb::PendingDrop* drop);

  const Shared shared_;
  const ChunkAudit* const audit_;
  const ReferenceKeeper* const keeper_;  // used where the tree is derived
  UnsharedChunks unshared_{shared_};
  // The members for which the next two hold.
  std::vector<env::NodeId> reachable_;
  std::vector<env::NodeId> absent_;
  // Journal::drop_count() when the queue last held only drops that wait for an absent member.
  std::optional<uint64_t> idle_at_;
  std::optional<Barrier> barrier_;
  // In a cluster with thin members, any member may name chunks that it lacks, so no receipt counts.
  // While one is absent, a full member then carries out only the drops of settled records.
  bool uses_receipts_ = true;
  std::optional<Frontier> settled_;
};

}  // namespace kvfs::journal
