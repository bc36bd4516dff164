#include "kvcore/journal/log/record_merge.h"

#include <algorithm>
#include <map>

#include "kvcore/journal/log/key_view.h"
#include "kvcore/journal/log/record_cursor.h"
#include "kvcore/model/cluster_items.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/model/store_items.h"
#include "kvcore/versioning/merge.h"

namespace kvfs::journal {
namespace {

using replication::MergedItem;
using versioning::Sibling;

class RecordMerger {
 public:
  RecordMerger(replication::LocalStore* store, const Bytes& pk, Frontier merged)
      : trunk_(store), pk_(pk), prefix_(replication::PkPrefix(pk)), merged_(std::move(merged)) {}

  // About the size of the transaction. Versions that a later record replaces do not count, or each
  // would be sent to the replicas in a transaction of its own.
  uint64_t bytes() const { return bytes_; }

  Status Add(const pb::Record& record) {
    for (const pb::KeyChange& key : record.keys()) {
      if (key.pk() != pk_) {
        continue;
      }
      for (const pb::ItemChange& change : key.items()) {
        KVFS_ASSIGN_OR_RETURN(MergingItem* const item, Load(change.ck()));
        Apply(record, change, item);
        const uint64_t added = replication::BytesOf(change.ck(), change.value());
        if (item->value.siblings.size() <= 1) {
          bytes_ -= std::exchange(item->bytes, 0);
        }
        item->bytes += added;
        bytes_ += added;
      }
    }
    Raise(&merged_, record.actor(), record.counter());
    return Status::Ok();
  }

  Result<replication::MergePlan> Finish(const replication::MergeContext& context) {
    replication::MergePlan plan;
    for (auto& [ck, item] : items_) {
      std::optional<Bytes> encoded;
      if (!item.value.siblings.empty()) {
        TrimContext(&item.value);
        versioning::Encode(item.value, &encoded.emplace());
      } else if (!item.was_in_trunk) {
        continue;
      }
      if (item.value.siblings.size() > 1) {
        item.why |= MergedItem::kSiblings;
      }
      if (!ck.starts_with(replication::kPkWorkCk)) {
        plan.changed.push_back(ck);
        if (item.why != 0 && encoded.has_value()) {
          plan.work.items.push_back({ck, item.why});
        }
      }
      plan.writes.push_back(replication::WriteOf(prefix_ + ck, std::move(encoded)));
    }
    // An open commit over several keys has checked preconditions that may no longer hold.
    const Bytes intents = prefix_ + replication::kIntentTag;
    KVFS_ASSIGN_OR_RETURN(plan.work.all, trunk_.AnyKey(intents, replication::PrefixEnd(intents),
                                                       [](ByteView) { return true; }));
    plan.writes.push_back(replication::WriteOf(prefix_ + replication::kJournalCk,
                                               replication::EncodeCounts(merged_.ToCounts())));
    replication::AddMergeJob(pk_, context, &plan);
    return plan;
  }

 private:
  struct MergingItem {
    versioning::VersionedValue value;  // without tombstones
    uint64_t bytes = 0;                // that the records have added
    bool was_in_trunk = false;
    uint8_t why = 0;  // MergedItem::Why
  };

  Result<MergingItem*> Load(const Bytes& ck) {
    const auto [at, is_new] = items_.try_emplace(ck);
    if (is_new) {
      KVFS_ASSIGN_OR_RETURN(const auto stored, trunk_.Read(prefix_ + ck));
      if (stored.has_value()) {
        KVFS_ASSIGN_OR_RETURN(at->second.value, versioning::Decode(*stored));
        at->second.was_in_trunk = true;
      }
    }
    return &at->second;
  }

  // Concurrent changes commute: each removes the versions that its author saw, and no others.
  static void Apply(const pb::Record& record, const pb::ItemChange& change, MergingItem* item) {
    std::vector<Sibling>& siblings = item->value.siblings;
    const bool was_absent = siblings.empty();
    const versioning::Context replaced = ContextOf(change);
    std::erase_if(siblings, [&](const Sibling& one) { return Covers(replaced, one.dot); });
    item->value.context = versioning::Join(item->value.context, replaced);
    if (change.erase()) {
      item->why |= siblings.empty() ? 0 : MergedItem::kKept;
      return;
    }
    const Dot dot = DotOf(record);
    item->why |= was_absent && change.was_there() ? MergedItem::kCameBack : 0;
    siblings.insert(std::ranges::lower_bound(siblings, dot, {}, &Sibling::dot),
                    SiblingOf(record, change));
    item->value.context = versioning::Join(item->value.context, {dot});
    // Also if a later record resolves them: its author may have crashed before the steps that
    // follow a resolution, such as recounting subdirectories.
    item->why |= siblings.size() > 1 ? MergedItem::kSiblings : 0;
  }

  // The key's merged frontier already says which records the trunk has seen. Without this, an item
  // would gain a context entry for every process that writes it.
  void TrimContext(versioning::VersionedValue* value) const {
    std::erase_if(value->context, [&](const Dot& seen) {
      return CountOf(merged_, seen.epoch) > 0 &&
             std::ranges::none_of(value->siblings,
                                  [&](const Sibling& one) { return one.dot.epoch == seen.epoch; });
    });
  }

  replication::StoreItems trunk_;
  const Bytes pk_;
  const Bytes prefix_;
  Frontier merged_;
  uint64_t bytes_ = 0;
  std::map<Bytes, MergingItem> items_;
};

}  // namespace

Result<replication::MergePlan> PlanRecordMerge(replication::LocalStore* store, const Bytes& pk,
                                               const Frontier& upto, uint64_t max_bytes,
                                               const replication::MergeContext& context,
                                               bool* is_complete) {
  KVFS_ASSIGN_OR_RETURN(const Frontier merged,
                        ReadFrontier(store, replication::PkPrefix(pk) + replication::kJournalCk));
  RecordCursor cursor(store, merged, upto, pk);
  RecordMerger merger(store, pk, merged);
  KVFS_ASSIGN_OR_RETURN(std::optional<pb::Record> record, cursor.Next());
  if (!record.has_value()) {
    *is_complete = true;
    replication::MergePlan nothing;
    nothing.is_merged = true;
    return nothing;
  }
  constexpr uint64_t kMaxReadBytes = 8U << 20;  // other transactions of the key wait meanwhile
  for (uint64_t read = 0;
       record.has_value() && merger.bytes() < max_bytes && read < kMaxReadBytes;) {
    KVFS_RETURN_IF_ERROR(merger.Add(*record));
    read += record->ByteSizeLong();
    KVFS_ASSIGN_OR_RETURN(record, cursor.Next());
  }
  *is_complete = !record.has_value();
  return merger.Finish(context);
}

}  // namespace kvfs::journal
