// DropQueue: carries out the chunk drops of journal records on this node, once no reachable machine
// can still build on the dropped content. An absent machine keeps its own copies until its
// conflicts are resolved, and supplies them. Each node does this for itself. One task uses it.
#pragma once

#include <optional>

#include "kvcore/journal/sync/shared.h"

namespace kvfs::journal {

class DropQueue {
 public:
  explicit DropQueue(const Shared& shared) : shared_(shared) {}

  // Goes through the queue once, unless it is known to be empty or no majority is reachable.
  Task<Status> Process();
  // Whether the reference is waiting to be dropped. Thread-safe.
  Result<bool> Contains(const replication::ChunkId& id, const replication::ChunkRef& ref) const;

 private:
  using Entries = std::vector<std::pair<Bytes, Bytes>>;  // as stored

  // A snapshot to wait for, since a busy cluster never has all its records merged.
  struct Barrier {
    Frontier drops;    // records that all reachable members had pruned
    Frontier earlier;  // all that they had then; no later record can name what `drops` dropped
  };

  // Returns the records whose drops no unmerged record of a reachable member is concurrent with.
  Frontier SafeRecords();
  // Drops the entries of one owner if every reachable replica allows it. Returns whether it did.
  Task<Result<bool>> DropIfSafe(Bytes owner, const Entries* entries);
  Task<Result<bool>> IsStillWanted(const pb::PendingDrop* drop);

  const Shared shared_;
  std::optional<uint64_t> empty_at_;  // Journal::drop_count() when the queue was last empty
  std::optional<Barrier> barrier_;
  uint64_t connectivity_ = 0;  // Progress::connectivity() when barrier_ was taken
};

}  // namespace kvfs::journal
