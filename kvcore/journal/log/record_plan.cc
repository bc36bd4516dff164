#include "kvcore/journal/log/record_plan.h"

#include <map>
#include <set>

#include "kvcore/journal/log/keys.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/model/transaction.h"

namespace kvfs::journal {
namespace {

using replication::Assert;
using replication::WriteOf;

// Reads each item of a transaction once.
class SlotReader {
 public:
  explicit SlotReader(const KeyView* view) : view_(view) {}

  Result<KeyView::Slot*> Get(const Bytes& ck) {
    const auto [at, is_new] = slots_.try_emplace(ck);
    if (is_new) {
      KVFS_ASSIGN_OR_RETURN(at->second, view_->GetSlot(ck));
    }
    return &at->second;
  }

  Result<bool> Holds(const Assert& precondition) {
    if (precondition.kind == Assert::Kind::kPrefixEmpty) {
      KVFS_ASSIGN_OR_RETURN(
          const replication::ScanPage page,
          view_->Scan(precondition.ck, replication::PrefixEnd(precondition.ck), 1));
      return page.items.empty();
    }
    KVFS_ASSIGN_OR_RETURN(const KeyView::Slot* const slot, Get(precondition.ck));
    if (precondition.kind == Assert::Kind::kVersion) {
      return VersionOf(slot->visible) == precondition.version;
    }
    return slot->visible.empty() == (precondition.kind == Assert::Kind::kAbsent);
  }

  replication::PkState Basis() const {
    replication::PkState basis = view_->state();
    for (const auto& [ck, slot] : slots_) {
      basis = std::max(basis, slot.pending.seen);
    }
    return basis;
  }

 private:
  const KeyView* const view_;
  std::map<Bytes, KeyView::Slot> slots_;
};

}  // namespace

Result<PlannedTxn> PlanTransaction(const replication::Txn& txn, const KeyView& view) {
  PlannedTxn plan;
  SlotReader slots(&view);
  for (size_t i = 0; i < txn.asserts.size(); ++i) {
    KVFS_ASSIGN_OR_RETURN(const bool holds, slots.Holds(txn.asserts[i]));
    if (!holds) {
      plan.failed_assert = i;
      return plan;
    }
  }
  plan.change.set_pk(txn.pk);
  if (view.state() != replication::PkState()) {
    *plan.change.mutable_seen() = replication::ToProto(view.state());
  }
  for (const auto& [ck, value] : replication::FinalValues(txn)) {
    KVFS_ASSIGN_OR_RETURN(KeyView::Slot* const slot, slots.Get(ck));
    if (value == nullptr && slot->visible.empty()) {
      continue;
    }
    pb::ItemChange* const change = plan.change.add_items();
    change->set_ck(ck);
    change->set_erase(value == nullptr);
    if (value != nullptr) {
      change->set_value(*value);
    }
    change->set_was_there(!slot->visible.empty());
    for (const Dot& seen : slot->context) {
      auto* const entry = change->add_context();
      entry->set_actor(seen.epoch);
      entry->set_count(seen.counter);
    }
    plan.before.push_back({std::move(slot->pending.value), slot->pending.seen});
  }
  plan.basis = slots.Basis();
  return plan;
}

void PlanKey(const pb::Record& record, const pb::KeyChange& key, std::vector<PendingItem> before,
             Frontier unpruned, std::vector<replication::StoreWrite>* writes) {
  const Frontier deps = replication::FromProto(record.deps());
  const Bytes prefix = PkKey(Table::kPending, key.pk());
  auto item = before.begin();
  for (const pb::ItemChange& change : key.items()) {
    ApplyChange(record, deps, key, change, &*item);
    writes->push_back(WriteOf(prefix + change.ck(), EncodePending(*item++)));
  }
  Raise(&unpruned, record.actor(), record.counter());
  writes->push_back(
      WriteOf(PkKey(Table::kUnpruned, key.pk()), replication::EncodeCounts(unpruned.ToCounts())));
  writes->push_back(WriteOf(IndexKey(key.pk(), DotOf(record)), Bytes()));
}

Status PlanDrops(const pb::Record& record, replication::LocalStore* store,
                 std::vector<replication::StoreWrite>* writes) {
  const auto cancel = [&](Table table, const pb::Reference& reference) -> Status {
    Bytes key = ReferenceKey(table, IdOf(reference), RefOf(reference));
    KVFS_ASSIGN_OR_RETURN(const bool is_queued, store->Contains(key));
    if (is_queued) {
      writes->push_back(WriteOf(std::move(key), std::nullopt));
    }
    return Status::Ok();
  };
  for (const pb::Reference& put : record.puts()) {
    KVFS_RETURN_IF_ERROR(cancel(Table::kDrop, put));
  }
  for (const pb::Reference& reference : record.drops()) {
    KVFS_RETURN_IF_ERROR(cancel(Table::kMissing, reference));
    pb::PendingDrop drop;
    *drop.mutable_reference() = reference;
    drop.set_owner(record.owner());
    *drop.mutable_stamp() = record.drop_stamp();
    drop.set_actor(record.actor());
    drop.set_counter(record.counter());
    if (record.has_drop_guard()) {
      *drop.mutable_guard() = record.drop_guard();
    }
    writes->push_back(WriteOf(ReferenceKey(Table::kDrop, IdOf(reference), RefOf(reference)),
                              drop.SerializeAsString()));
  }
  return Status::Ok();
}

void GuardDrops(const replication::Txn& txn, pb::Record* record) {
  if (record->drops().empty() || txn.asserts.empty() ||
      txn.asserts[0].kind != replication::Assert::Kind::kVersion) {
    return;
  }
  pb::DropGuard* const guard = record->mutable_drop_guard();
  guard->set_ck(txn.asserts[0].ck);
  guard->set_version_high(txn.asserts[0].version.high);
  guard->set_version_low(txn.asserts[0].version.low);
}

Status PlanMissing(const pb::Record& record, replication::LocalStore* store,
                   std::vector<replication::ChunkChange>* chunks,
                   std::vector<replication::StoreWrite>* writes) {
  std::set<replication::ChunkId> absent;
  for (const pb::Reference& put : record.puts()) {
    KVFS_ASSIGN_OR_RETURN(const bool is_here,
                          store->Contains(replication::ChunkDataKey(IdOf(put))));
    if (!is_here) {
      absent.insert(IdOf(put));
      pb::PendingDrop missing;
      *missing.mutable_reference() = put;
      *missing.mutable_stamp() = record.put_stamp();
      writes->push_back(WriteOf(ReferenceKey(Table::kMissing, IdOf(put), RefOf(put)),
                                missing.SerializeAsString()));
    }
  }
  std::erase_if(*chunks, [&](const auto& chunk) { return absent.contains(chunk.id); });
  return Status::Ok();
}

Status SkipAbsent(replication::LocalStore* store, std::vector<replication::ChunkChange>* chunks) {
  Status failure;
  std::erase_if(*chunks, [&](const replication::ChunkChange& chunk) {
    const Result<bool> is_here =
        chunk.data.has_value() ? true : store->Contains(replication::ChunkDataKey(chunk.id));
    failure = is_here.ok() ? failure : is_here.status();
    return is_here.ok() && !*is_here;
  });
  return failure;
}

}  // namespace kvfs::journal
