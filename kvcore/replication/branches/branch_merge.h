// What becomes of the items of a pk when a branch is merged into its trunk, and how the two look
// together before that (doc/design/replication.md, "Without a majority"). Pure but for the reads
// asked of an ItemSource.
#pragma once

#include <map>
#include <optional>

#include "kvcore/model/branch_note.h"
#include "kvcore/model/item_source.h"
#include "kvcore/model/local_store.h"
#include "kvcore/model/merged_work.h"
#include "kvcore/model/outcome.h"
#include "kvcore/versioning/version.h"

namespace kvfs::replication {

// A whole branch of a pk, as some home holds it.
struct Branch {
  BranchCounts held;
  std::map<Bytes, versioning::VersionedValue> items;  // of users and lines of work, by ck
  std::map<Bytes, Outcome> outcomes;                  // by BranchOutcomeCk; none is a conflict
};

// Dots that stand for what was also written under another dot: the same operation, carried out
// twice. A dot that stands for itself is of an operation that the trunk has recorded as done.
using SameDots = std::map<versioning::Dot, versioning::Dot>;

// An item that the trunk holds as `trunk` and the branch as `branch`, where the trunk has taken in
// `merged` of the branches: with tombstones, if the branch's count. Nothing: there is none.
std::optional<versioning::VersionedValue> MergeItem(
    const std::optional<versioning::VersionedValue>& trunk,
    const versioning::VersionedValue& branch, const BranchCounts& merged, const SameDots& same);

// What two homes hold together of one branch.
void JoinInto(Branch* branch, const Branch& other);

struct MergeContext {
  versioning::Dot dot;  // minted for the line of work
  versioning::HybridTime time = 0;
};
struct MergePlan {
  bool is_merged = false;  // everything has been taken in before; nothing to write
  std::vector<StoreWrite> writes;
  MergedWork work;  // of which there is a line among the writes, unless it is empty
  std::vector<Bytes> changed;  // the items that watching clients are notified of
};

using MergePlanner = std::function<Result<MergePlan>(const MergeContext&)>;

// Appends the background job for the plan's `work` to its writes, unless that is empty.
void AddMergeJob(ByteView pk, const MergeContext& context, MergePlan* plan);
Result<MergePlan> PlanMerge(const Branch& branch, ByteView pk, const MergeContext& context,
                            ItemSource* trunk);

// How much of each branch has been merged into the pk.
Result<BranchCounts> MergedOf(ItemSource* trunk, ByteView pk);
// Whether a line of work that a merge or its resolution has left is still there.
Result<bool> HasMergedWork(ItemSource* trunk, ByteView pk);

}  // namespace kvfs::replication
