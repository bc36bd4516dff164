// Plans the job that gives an inode its chunk references after the commit that resolved it
// (doc/design/conflict-resolution.md).
#include "fs/resolver/copies.h"
#include "fs/resolver/goals.h"
#include "kvcore/base/coding.h"

namespace kvfs::fs::resolver {
namespace {

Planned<std::optional<LoadedInode>> InodeWithoutSiblings(const Snapshot& snapshot, InodeRef ref) {
  KVFS_ASSIGN_OR_RETURN(std::optional<LoadedInode> inode, snapshot.Inode(ref));
  if (inode.has_value() && inode->in_conflict) {
    return After(ResolveInode(ref));
  }
  return inode;
}

// Drops the references of `former` that the inode does not need now.
Planned<Plan> PlanSurplusDrops(const Snapshot& snapshot, InodeRef ref,
                               const std::vector<pb::Inode>& former) {
  KVFS_ASSIGN_OR_RETURN(std::optional<LoadedInode> inode, InodeWithoutSiblings(snapshot, ref));
  Plan plan;
  if (!inode.has_value()) {
    return plan;
  }
  KVFS_ASSIGN_OR_RETURN(const bool has_drops,
                        DropSurplus(snapshot, ref, former, inode->record, &plan.changes));
  if (has_drops) {  // as in a sweep, a writer that has just put these chunks must put them again
    inode->record.set_gc_gen(inode->record.gc_gen() + 1);
    plan.changes.AllowReserve();
    plan.changes.Update(*inode);
  }
  return plan;
}

}  // namespace

void PutReferenceJob(const Snapshot& snapshot, InodeRef ref, const pb::ReferenceWork& work,
                     ChangeSet* changes) {
  client::WorkKey key{.due_millis = 0, .kind = client::kReferenceWork, .id = keys::WorkId(ref)};
  const Bytes value = work.SerializeAsString();
  // An inode can have several jobs, and the end of one must not erase another.
  PutFixed64(&key.id, snapshot.context().hybrid_now);
  PutFixed64(&key.id, keys::NameHash(snapshot.context().name_hash_key, value));
  changes->PutWork(ref.home, std::move(key), value);
}

// Later versions of the inode consist of its present chunks and of those that their writers put.
// The job therefore ends without a precondition, so that a busy writer cannot keep it from ending.
Planned<Plan> PlanReferenceJob(const Snapshot& snapshot, const client::WorkItem& job,
                               InodeRef ref) {
  pb::ReferenceWork work;
  if (!work.ParseFromString(job.value)) {
    return Fail(EIO);
  }
  KVFS_ASSIGN_OR_RETURN(const auto inode, InodeWithoutSiblings(snapshot, ref));
  Plan plan;
  plan.changes.AllowReserve();
  plan.changes.EraseWork(ref.home, job.key);
  if (!inode.has_value()) {
    return plan;
  }
  KVFS_ASSIGN_OR_RETURN(const ContentAnswer* renewed,
                        snapshot.Ask({ContentQuery::Kind::kRenewReferences, ref, {inode->record}}));
  const bool is_damaged = renewed->error == ENOENT || renewed->error == EIO;
  KVFS_RETURN_IF_ERROR(Fail(work.is_ancestor() && is_damaged ? Errno() : renewed->error));
  if (work.is_ancestor() && !renewed->holds) {
    plan.changes.EraseRecord(*inode);
    plan.changes.Erase(ref.home, keys::Inline(ref.ino));
    plan.changes.EraseWork(ref.home, OrphanWork(inode->record));
  }
  if (!work.former().empty()) {
    const std::vector<pb::Inode> former(work.former().begin(), work.former().end());
    const Goal drops{
        [ref, former](const Snapshot& later) { return PlanSurplusDrops(later, ref, former); }};
    plan.stages.push_back({drops});
  }
  return plan;
}

}  // namespace kvfs::fs::resolver
