// ChunkAudit: keeps track of which chunks each member is known to hold. While a member is away,
// only those may be dropped, because it may have built on any content that it was shown.
//
// A member receives a journal record together with its chunks. Other chunks it can miss, such as
// those of a quorum mount. An audit therefore compares the member's references with this node's,
// and the result is stored as a receipt. Thread-safe.
#pragma once

#include <functional>
#include <map>
#include <mutex>
#include <set>
#include <vector>

#include "kvcore/journal/sync/shared.h"

namespace kvfs::journal {

class ChunkAudit {
 public:
  // Returns the chunks with a reference that this node has and the peer lacks.
  using Compare = std::function<Task<Result<std::set<replication::ChunkId>>>(env::NodeId)>;

  ChunkAudit(const Shared& shared, Compare compare)
      : shared_(shared), compare_(std::move(compare)) {}

  // Reads the stored receipts. Call it first.
  Status Load();
  // Renews the receipts of reachable members until the node stops.
  Task<void> Run();

  // Whether the member has a receipt, and has reported no gap since.
  bool HasReceipt(env::NodeId member) const;
  // Whether the member cannot come to name the reference without holding its chunk.
  Result<bool> IsHeldBy(env::NodeId member, const replication::ChunkId& id,
                        const replication::ChunkRef& ref) const;

 private:
  // The latest audit of one member.
  struct Attempt {
    uint64_t generation = 0;
    uint64_t puts = 0;         // ChunkHome::put_count() before it
    bool is_clean = false;     // the member lacked nothing
    bool was_in_sync = false;  // it ran to its end while no record was in transit
    int64_t ended = 0;
    int64_t pause_micros = 0;  // before the next one
  };

  bool IsInSync(env::NodeId member) const;
  bool IsDue(env::NodeId member) const;
  std::vector<env::NodeId> DueMembers() const;
  // Returns whether the member lacks nothing.
  Task<Result<bool>> Audit(env::NodeId member, uint64_t generation);
  // Durably replaces the member's receipt. Null deletes it.
  Task<Status> Save(env::NodeId member, const pb::Receipt* receipt);
  // Returns null if the member has no valid receipt. Requires mutex_.
  const pb::Receipt* ReceiptOf(env::NodeId member) const;

  const Shared shared_;
  const Compare compare_;
  std::map<env::NodeId, Attempt> attempts_;  // only Run() uses it

  mutable std::mutex mutex_;  // guards the rest
  std::map<env::NodeId, pb::Receipt> receipts_;
};

}  // namespace kvfs::journal
