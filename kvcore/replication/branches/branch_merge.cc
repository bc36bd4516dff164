#include "kvcore/replication/branches/branch_merge.h"

#include <algorithm>
#include <set>
#include <utility>

#include "kvcore/model/cluster_items.h"
#include "kvcore/model/expiry.h"
#include "kvcore/model/keys.h"
#include "kvcore/versioning/merge.h"

namespace kvfs::replication {
namespace {

using versioning::Dot;
using versioning::Sibling;
using versioning::VersionedValue;

// A longer list of items to look at says less than it costs.
constexpr size_t kMaxWorkBytes = 1u << 20;

const Sibling* Find(const std::optional<VersionedValue>& value, const Dot& dot) {
  if (value.has_value()) {
    for (const Sibling& sibling : value->siblings) {
      if (sibling.dot == dot) {
        return &sibling;
      }
    }
  }
  return nullptr;
}

// What the dot names was not replaced here, but left out.
void Forget(versioning::Context* context, const Dot& dot) {
  const auto last = std::find(context->begin(), context->end(), dot);
  if (last != context->end() && --last->counter == 0) {
    context->erase(last);
  }
}

void Insert(std::vector<Sibling>* siblings, const Sibling& sibling) {
  const auto at =
      std::lower_bound(siblings->begin(), siblings->end(), sibling,
                       [](const Sibling& a, const Sibling& b) { return a.dot < b.dot; });
  if (at == siblings->end() || at->dot != sibling.dot) {
    siblings->insert(at, sibling);
  }
}

Result<std::optional<VersionedValue>> ReadItem(ItemSource* trunk, ByteView key) {
  KVFS_ASSIGN_OR_RETURN(const std::optional<Bytes> stored, trunk->Read(key));
  std::optional<VersionedValue> value;
  if (stored.has_value()) {
    KVFS_ASSIGN_OR_RETURN(value, versioning::Decode(*stored));
  }
  return value;
}

// Everything of one merge.
class Merger {
 public:
  Merger(const Branch& branch, ByteView pk, const MergeContext& context, ItemSource* trunk)
      : branch_(branch), prefix_(PkPrefix(pk)), pk_(pk), context_(context), trunk_(trunk) {}

  Result<MergePlan> Plan() {
    KVFS_ASSIGN_OR_RETURN(merged_, MergedOf(trunk_, pk_));
    plan_.is_merged = CoversAll(merged_, branch_.held);
    if (plan_.is_merged) {
      return std::move(plan_);
    }
    KVFS_RETURN_IF_ERROR(Operations());
    EndedCommits();
    for (const auto& [ck, value] : branch_.items) {
      KVFS_RETURN_IF_ERROR(Item(ck, value));
      if (CheckUserCk(ck).ok()) {
        plan_.changed.push_back(ck);
      }
    }
    KVFS_ASSIGN_OR_RETURN(const bool has_intents, HasIntents());
    if (has_intents && !branch_.items.empty()) {
      // What such a commit has checked here, and carries out later, may not hold any more.
      plan_.work = MergedWork();
      plan_.work.all = true;
    }
    BranchCounts now = merged_;
    JoinInto(&now, branch_.held);
    Put(kMergedCk, EncodeCounts(now));
    AddMergeJob(pk_, context_, &plan_);
    return std::move(plan_);
  }

 private:
  void Put(ByteView ck, Bytes value) {
    StoreWrite& write = plan_.writes.emplace_back();
    write.key = prefix_ + Bytes(ck);
    write.value = std::move(value);
  }

  // Finds out which operations the trunk knows too, and lets it know the others.
  Status Operations() {
    struct Done {
      OpId op;
      bool is_told = false;  // to its client, by a home that took it into the branch
      std::vector<Dot> dots;
      const Outcome* outcome = nullptr;  // of the least
    };
    std::map<Bytes, Done> done;  // by OutcomeCk
    for (const auto& [ck, outcome] : branch_.outcomes) {
      const Dot dot{outcome.version.high, outcome.version.low};
      const auto [op, actor] = DecodeBranchOutcomeCk(ck);
      Done& one = done[OutcomeCk(op)];
      one.op = op;
      one.is_told = one.is_told || branch_.held.contains(actor);
      if (one.dots.empty() || dot < *std::min_element(one.dots.begin(), one.dots.end())) {
        one.outcome = &outcome;
      }
      one.dots.push_back(dot);
    }
    for (const auto& [ck, one] : done) {
      KVFS_ASSIGN_OR_RETURN(const std::optional<Bytes> stored, trunk_->Read(prefix_ + ck));
      Outcome counts = *one.outcome;
      bool is_recorded = false;
      if (stored.has_value()) {
        KVFS_ASSIGN_OR_RETURN(const Outcome recorded, DecodeOutcome(*stored));
        // Who was told that it happened has been told last.
        is_recorded = !recorded.conflict || !one.is_told;
        counts = recorded.conflict ? counts : recorded;
        if (!is_recorded) {
          ended_.insert(one.dots.begin(), one.dots.end());
        }
      }
      if (!stored.has_value()) {
        // What a home has adopted of the trunk may have been settled, and forgotten, since.
        KVFS_ASSIGN_OR_RETURN(const uint64_t below, ExpiredBelow(trunk_, pk_, one.op.session));
        const auto adopted = std::find_if(one.dots.begin(), one.dots.end(), [&](const Dot& dot) {
          return !branch_.held.contains(dot.epoch);
        });
        if (one.op.sequence < below && adopted != one.dots.end()) {
          counts.version = {adopted->epoch, adopted->counter};
          is_recorded = true;
        }
      }
      if (!is_recorded) {
        Put(ck, EncodeOutcome(counts));
      }
      const Dot original{counts.version.high, counts.version.low};
      if (is_recorded) {
        same_[original] = original;
      }
      for (const Dot& dot : one.dots) {
        if (dot != original) {
          same_[dot] = original;
        }
      }
    }
    return Status::Ok();
  }

  Status Item(const Bytes& ck, const VersionedValue& value) {
    KVFS_ASSIGN_OR_RETURN(const std::optional<VersionedValue> before,
                          ReadItem(trunk_, prefix_ + ck));
    std::optional<VersionedValue> after = MergeItem(before, value, merged_, same_);
    if (after == before) {
      return Status::Ok();
    }
    const bool has_tombstone =
        after.has_value() && std::any_of(after->siblings.begin(), after->siblings.end(),
                                         [](const Sibling& one) { return one.tombstone; });
    if (after.has_value()) {
      std::erase_if(after->siblings, [](const Sibling& one) { return one.tombstone; });
    }
    if (!after.has_value() || after->siblings.empty()) {
      if (before.has_value()) {
        StoreWrite& erase = plan_.writes.emplace_back();
        erase.kind = StoreWrite::Kind::kDelete;
        erase.key = prefix_ + ck;
      }
      return Status::Ok();
    }
    uint8_t why = 0;
    why |= after->siblings.size() > 1 ? MergedItem::kSiblings : 0;
    why |=
        !before.has_value() && (WasInTrunk(value) || IsOfEnded(*after)) ? MergedItem::kCameBack : 0;
    why |= before.has_value() && has_tombstone ? MergedItem::kKept : 0;
    if (why != 0 && !ck.starts_with(kPkWorkCk)) {
      plan_.work.items.push_back({ck, why});
    }
    Bytes encoded;
    versioning::Encode(*after, &encoded);
    Put(ck, std::move(encoded));
    return Status::Ok();
  }

  // A commit over several pks is carried out here by one transaction, which takes its intent away.
  void EndedCommits() {
    for (const auto& [ck, value] : branch_.items) {
      for (const Sibling& sibling : value.siblings) {
        if (ck.starts_with(kIntentTag) && sibling.tombstone) {
          ended_.insert(sibling.dot);
        }
      }
    }
  }
  // Such a commit the majority may have carried out too, and have undone since. Or it has refused
  // what happened here, and then others may have undone the rest of it elsewhere.
  bool IsOfEnded(const VersionedValue& value) const {
    return std::any_of(value.siblings.begin(), value.siblings.end(),
                       [&](const Sibling& sibling) { return ended_.contains(sibling.dot); });
  }

  // Whether a commit over several pks is open here, on either side.
  Result<bool> HasIntents() {
    const Bytes intents = prefix_ + kIntentTag;
    if (std::any_of(plan_.writes.begin(), plan_.writes.end(), [&](const StoreWrite& write) {
          return write.kind == StoreWrite::Kind::kPut && write.key.starts_with(intents);
        })) {
      return true;
    }
    return trunk_->AnyKey(intents, PrefixEnd(intents), [](ByteView) { return true; });
  }

  // Whether the branch has changed something that it found in the trunk.
  bool WasInTrunk(const VersionedValue& value) const {
    return std::any_of(value.context.begin(), value.context.end(),
                       [&](const Dot& seen) { return !branch_.held.contains(seen.epoch); });
  }

  const Branch& branch_;
  const Bytes prefix_;
  const ByteView pk_;
  const MergeContext context_;
  ItemSource* const trunk_;
  BranchCounts merged_;
  SameDots same_;
  std::set<Dot> ended_;
  MergePlan plan_;
};

}  // namespace

std::optional<VersionedValue> MergeItem(const std::optional<VersionedValue>& trunk,
                                        const VersionedValue& branch, const BranchCounts& merged,
                                        const SameDots& same) {
  const std::optional<VersionedValue> own = branch;
  // Whether the branch has replaced what `original` names, under whichever of its dots.
  const auto is_replaced = [&](const Dot& original) {
    return std::any_of(same.begin(), same.end(), [&](const auto& entry) {
      return entry.second == original && Covers(branch.context, entry.first) &&
             Find(own, entry.first) == nullptr;
    });
  };
  VersionedValue counts;
  counts.context = branch.context;
  for (const Sibling& sibling : branch.siblings) {
    const auto known = same.find(sibling.dot);
    const bool is_copy = known != same.end() && known->second != sibling.dot;
    const bool is_taken = Has(merged, sibling.dot) || known != same.end();
    if (is_copy || (is_taken && Find(trunk, sibling.dot) == nullptr)) {
      // Somebody's copy; or it was taken in before, and deleted or replaced since.
      Forget(&counts.context, sibling.dot);
    } else if (!is_replaced(sibling.dot)) {
      Insert(&counts.siblings, sibling);
    }
  }
  bool changes = !counts.siblings.empty();
  for (const Sibling& held : trunk.has_value() ? trunk->siblings : std::vector<Sibling>()) {
    if (is_replaced(held.dot)) {
      counts.context = versioning::Join(counts.context, {held.dot});
      changes = true;
    }
  }
  if (!changes) {
    return trunk;
  }
  if (!trunk.has_value()) {
    return counts;
  }
  for (const Sibling& sibling : counts.siblings) {
    counts.context = versioning::Join(counts.context, {sibling.dot});
  }
  VersionedValue result = versioning::Merge(*trunk, counts);
  if (result.siblings.empty()) {
    return std::nullopt;
  }
  return result;
}

void JoinInto(Branch* branch, const Branch& other) {
  JoinInto(&branch->held, other.held);
  for (const auto& [ck, value] : other.items) {
    const auto [at, is_new] = branch->items.emplace(ck, value);
    if (!is_new) {
      at->second = versioning::Merge(at->second, value);
    }
  }
  branch->outcomes.insert(other.outcomes.begin(), other.outcomes.end());
}

void AddMergeJob(ByteView pk, const MergeContext& context, MergePlan* plan) {
  if (plan->work.empty()) {
    return;
  }
  Bytes value = EncodeMergedWork(plan->work);
  if (value.size() > kMaxWorkBytes) {
    plan->work = MergedWork();
    plan->work.all = true;
    value = EncodeMergedWork(plan->work);
  }
  StoreWrite& write = plan->writes.emplace_back();
  write.key = PkPrefix(pk) + kPkWorkCk + WorkCk(MergedWorkKey(pk, context.dot));
  versioning::EncodeLone(context.dot, context.time, value, &write.value);
}

Result<MergePlan> PlanMerge(const Branch& branch, ByteView pk, const MergeContext& context,
                            ItemSource* trunk) {
  return Merger(branch, pk, context, trunk).Plan();
}

Result<BranchCounts> MergedOf(ItemSource* trunk, ByteView pk) {
  KVFS_ASSIGN_OR_RETURN(const std::optional<Bytes> stored, trunk->Read(PkPrefix(pk) + kMergedCk));
  return stored.has_value() ? DecodeCounts(*stored) : BranchCounts();
}

Result<bool> HasMergedWork(ItemSource* trunk, ByteView pk) {
  const Bytes lines = PkPrefix(pk) + kPkWorkCk;
  const WorkKey beyond{.due_millis = kMergedWorkDueMillis, .kind = 0, .id = {}};
  return trunk->AnyKey(lines, lines + WorkCk(beyond), [&](ByteView key) {
    const auto line = DecodeWorkCk(key.substr(lines.size()));
    return line.ok() && (line->kind == kMergedWork || line->kind == kReferenceWork);
  });
}

}  // namespace kvfs::replication
