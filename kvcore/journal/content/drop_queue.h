// DropQueue: carries out the chunk drops of journal records on this node, once no reachable machine
// can still build on the dropped content. An absent machine has its own copies, and supplies them
// if it brings that content back. Each node does this for itself. One task uses it.
#pragma once

#include <atomic>
#include <optional>

#include "kvcore/journal/cache/full_members.h"
#include "kvcore/journal/content/drop_rule.h"
#include "kvcore/journal/content/reference_keeper.h"
#include "kvcore/journal/content/unshared_chunks.h"

namespace kvfs::journal {

class DropQueue {
 public:
  DropQueue(const Shared& shared, const ReferenceKeeper* keeper, FullMembers* full)
      : shared_(shared), keeper_(keeper), full_(full) {}

  // Goes through the queue once, and returns whether it dropped anything. Fails with kUnavailable
  // until all members have been in contact since the conversion.
  Task<Result<bool>> Process();
  // Whether the reference is waiting to be dropped. Thread-safe.
  Result<bool> Contains(const replication::ChunkId& id, const replication::ChunkRef& ref) const;

  // No chunk is dropped between these two, from the next taking of the write lock on. Thread-safe.
  void Hold() { ++holds_; }
  void Release();

 private:
  struct Due {
    Bytes key;
    pb::PendingDrop drop;
  };

  void UpdateMembers();
  // Whether a full member has the content of all records that may have left this thin one.
  bool HasHandedOver();
  // Whether a thin member may have the only copy of a chunk that an absent member still shows.
  bool MayBeOnlyCopy(const pb::PendingDrop& drop) const;
  // Gives such chunks to a full member. Those that none takes are removed from `due`.
  Task<Status> HandOverOnlyCopies(std::vector<Due>* due);
  DropView TakeView() const;
  // Carries out the drops that UnsharedChunks finds.
  Task<Status> DropUnshared();
  // Carries out the entry, and erases it, unless a record other than `record` has changed it.
  // Requires the journal's write lock.
  Task<Status> DropLocked(Bytes key, Dot record);

  const Shared shared_;
  const ReferenceKeeper* const keeper_;
  FullMembers* const full_;
  UnsharedChunks unshared_{shared_};
  std::atomic<int> holds_{0};
  std::atomic<bool> was_held_up_{false};
  // The members for which the next two hold.
  std::vector<env::NodeId> reachable_;
  std::vector<env::NodeId> absent_;
  // Journal::drop_count() when the queue last held only drops that wait for an absent member.
  std::optional<uint64_t> idle_at_;
  std::optional<DropBarrier> barrier_;
  // While DropView::awaits_absent holds, only settlement can make more drops due.
  std::optional<Frontier> settled_;
  // The records that this node had when it last reached a full member, or else when it started.
  Frontier offered_;
  bool reached_full_member_ = true;  // at the previous look
};

}  // namespace kvfs::journal
