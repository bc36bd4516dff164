// Plans the job that compares a conflict copy with its winner while one may still be written.
#include <algorithm>
#include "fs/resolver/goals.h"
#include "fs/resolver/rivals.h"
#include "fs/resolver/versions.h"

namespace kvfs::fs::resolver {
namespace {

constexpr int64_t kMinComparePauseMillis = 2000;
// Files that have rested this long count as finished.
constexpr int64_t kFinishedAfterMillis = 3'600'000;

}  // namespace

void PutCompareJob(const Snapshot& snapshot, InodeRef winner, InodeRef copy, ChangeSet* changes) {
  changes->PutWork(
      copy.home,
      keys::Work(keys::WorkKind::kCompare, copy, snapshot.now_millis() + kMinComparePauseMillis),
      keys::WorkId(winner));
}

Planned<Plan> PlanCompareJob(const Snapshot& snapshot, const client::WorkItem& job, InodeRef copy) {
  const InodeRef winner = keys::ParseWorkId(job.value).value_or(copy);
  Plan plan;
  plan.changes.AllowReserve();
  plan.changes.EraseWork(copy.home, job.key);
  Draft draft(snapshot, &plan.changes);
  KVFS_ASSIGN_OR_RETURN(const Draft::Inode* lost, draft.Get(copy));
  KVFS_ASSIGN_OR_RETURN(const Draft::Inode* kept, draft.Get(winner));
  if (lost == nullptr || kept == nullptr || kept->record.nlink() == 0 ||
      !IsConflictName(lost->record.sole_link().name())) {
    return plan;
  }
  KVFS_ASSIGN_OR_RETURN(const Place place,
                        FindPlace(snapshot, copy.ino, {lost->record.sole_link()}));
  KVFS_ASSIGN_OR_RETURN(const bool is_dropped,
                        place.is_here && !HasSiblings(place.entry)
                            ? DropIfDuplicate({copy, {}, place.link}, winner, &draft)
                            : false);
  if (is_dropped) {
    draft.Finish();
    return plan;
  }
  KVFS_ASSIGN_OR_RETURN(const bool is_unfinished, MayBecomeEqual(snapshot, *lost, *kept));
  const int64_t rested =
      snapshot.now_millis() -
      client::MillisOf(std::max(lost->record.mtime().set_at(), kept->record.mtime().set_at()));
  if (is_unfinished && rested < kFinishedAfterMillis) {
    // Two logs can grow for ever, so the pauses also grow with the age of the conflict.
    const int64_t age = snapshot.now_millis() - client::MillisOf(lost->record.conflict().time());
    client::WorkKey next = job.key;
    next.due_millis = snapshot.now_millis() + std::max({kMinComparePauseMillis, rested, age / 8});
    plan.changes.PutWork(copy.home, std::move(next), job.value);
  }
  return plan;
}

}  // namespace kvfs::fs::resolver
