#include "kvcore/journal/convert/old_key.h"

#include <algorithm>

#include "kvcore/base/coding.h"
#include "kvcore/client/commit/intent.h"
#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/log/pending_item.h"
#include "kvcore/journal/log/record_cursor.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/model/outcome.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/model/store_items.h"
#include "kvcore/model/transaction.h"
#include "kvcore/versioning/merge.h"

namespace kvfs::journal {
namespace {

using replication::PrefixEnd;
using replication::StoreItems;
using versioning::VersionedValue;

// Marks a trunk whose items are erased. A new node that copies it must not take it for a later
// state in which they were deleted.
constexpr char kErasedCk[] = "\x0f";

bool IsOldItem(ByteView ck) {
  return ck.starts_with(replication::kPkWorkCk) || ck == replication::kStrongCk ||
         (replication::CheckUserCk(ck).ok() && ck.front() != replication::kIntentTag);
}

Bytes ValueWithoutWriter() {
  Bytes encoded;
  versioning::EncodeLone({1, 1}, 0, {}, &encoded);
  return encoded;
}

Status ListRange(replication::LocalStore* store, const std::pair<Bytes, Bytes>& range,
                 OldKeys* keys) {
  using enum replication::KeyKind;
  const auto rows = store->Scan(range.first, range.second);
  for (; rows->Valid(); rows->Next()) {
    KVFS_ASSIGN_OR_RETURN(const auto key, replication::ParseKey(rows->key(), false));
    const bool is_of_key = key.kind == kItem || key.kind == kState || key.kind == kBranchItem;
    if (is_of_key && !replication::IsTrunkPk(key.pk)) {
      keys->pks.emplace(key.pk);
      keys->bytes += rows->key().size() + rows->value().size();
    }
  }
  return rows->status();
}

}  // namespace

uint64_t BytesIn(const std::vector<BasePart>& parts) {
  uint64_t bytes = 0;
  for (const BasePart& part : parts) {
    for (const auto& [ck, item] : part.items) {
      bytes += ck.size() + item.ByteSizeLong();
    }
  }
  return bytes;
}

Status ListTrunkKeys(replication::ReplicaStore* replica, uint32_t partition, OldKeys* keys) {
  return ListRange(replica->local(),
                   replication::PartitionRange(partition, replica->partition_bits()), keys);
}

Status ListUnmergedKeys(replication::LocalStore* store, OldKeys* keys) {
  const Bytes table = TablePrefix(Table::kPending);
  const auto rows = store->Scan(table, PrefixEnd(table));
  for (; rows->Valid(); rows->Next()) {
    ByteView rest = rows->key().substr(table.size());
    if (ByteView pk; GetLengthPrefixed(&rest, &pk)) {
      keys->pks.emplace(pk);
      keys->bytes += rows->key().size() + rows->value().size();
    }
  }
  KVFS_RETURN_IF_ERROR(rows->status());
  return ListRange(store, replication::BranchRange(), keys);
}

// ---- OldKey ----

Bytes OldKey::Cursor::Take(ByteView wanted) {
  Bytes value;
  if (Valid() && ck() == wanted) {
    value = rows->value();
    rows->Next();
  }
  return value;
}

Result<OldKey> OldKey::Open(replication::ReplicaStore* replica, const Bytes& pk) {
  replication::LocalStore* const store = replica->local();
  OldKey old;
  old.part_.pk = pk;
  KVFS_RETURN_IF_ERROR(old.OpenTrunk(replica));
  const Bytes pending = PkKey(Table::kPending, pk);
  const Bytes branch = replication::BranchPrefix(pk);
  old.pending_ = {pending.size(), store->Scan(pending, PrefixEnd(pending))};
  old.branch_ = {branch.size(), store->Scan(branch, PrefixEnd(branch))};

  Counts known = replication::FromProto(old.key().merged());
  for (const Bytes& name : {PkKey(Table::kUnpruned, pk), branch + replication::kStateCk}) {
    KVFS_ASSIGN_OR_RETURN(const Counts held, ReadFrontier(store, name));
    replication::JoinInto(&known, held);
  }
  replication::ToProto(known, old.part_.key.mutable_known());
  return old;
}

Status OldKey::OpenTrunk(replication::ReplicaStore* replica) {
  replication::LocalStore* const store = replica->local();
  const Bytes prefix = replication::PkPrefix(part_.pk);
  KVFS_ASSIGN_OR_RETURN(const replication::PkState state, replica->StateOf(part_.pk));
  KVFS_ASSIGN_OR_RETURN(const bool is_erased, store->Contains(prefix + kErasedCk));
  auto rows = store->Scan(prefix, PrefixEnd(prefix));
  if (is_erased || !rows->Valid()) {
    return rows->status();
  }
  trunk_ = {prefix.size(), std::move(rows)};
  *part_.key.mutable_state() = replication::ToProto(state);
  KVFS_ASSIGN_OR_RETURN(Counts merged, ReadFrontier(store, prefix + replication::kJournalCk));
  KVFS_ASSIGN_OR_RETURN(const Counts branches,
                        ReadFrontier(store, prefix + replication::kMergedCk));
  replication::JoinInto(&merged, branches);
  replication::ToProto(merged, part_.key.mutable_merged());
  return ReadIntents(store);
}

// An intent counts if this store has the outcome that commits it.
Status OldKey::ReadIntents(replication::LocalStore* store) {
  constexpr uint32_t kMaxIntents = 1000;
  const Bytes tag(1, replication::kIntentTag);
  KVFS_ASSIGN_OR_RETURN(const replication::ScanPage page,
                        StoreItems(store).Scan(part_.pk, tag, PrefixEnd(tag), kMaxIntents));
  for (const replication::Item& item : page.items) {
    KVFS_ASSIGN_OR_RETURN(const client::Intent intent, client::DecodeIntent(item.value()));
    KVFS_ASSIGN_OR_RETURN(const auto stored, StoreItems(store).Read(replication::OutcomeKey(
                                                 intent.deciding_pk, intent.op)));
    if (!stored.has_value()) {
      continue;
    }
    KVFS_ASSIGN_OR_RETURN(const replication::Outcome outcome, replication::DecodeOutcome(*stored));
    if (outcome.conflict) {
      continue;
    }
    part_.key.set_is_carried(true);
    const versioning::Sibling& prepared = item.siblings.back();
    for (const auto& [ck, value] : replication::FinalValues(intent.txn)) {
      carried_[ck] = {prepared.dot, prepared.time, value == nullptr, value ? *value : Bytes()};
    }
  }
  return Status::Ok();
}

Result<pb::BaseItem> OldKey::TakeItem(const Bytes& ck) {
  pb::BaseItem item;
  const bool is_strong = ck == replication::kStrongCk && trunk_.Valid() && trunk_.ck() == ck;
  item.set_trunk(trunk_.Take(ck));
  item.set_pending(pending_.Take(ck));
  const Bytes branch = branch_.Take(ck);
  auto carried = carried_.extract(ck);
  if (!IsOldItem(ck)) {
    return pb::BaseItem();
  }
  if (is_strong) {
    item.set_trunk(ValueWithoutWriter());
  }
  if (!carried.empty()) {
    const versioning::Sibling& written = carried.mapped();
    VersionedValue value;
    if (!item.trunk().empty()) {
      KVFS_ASSIGN_OR_RETURN(value, versioning::Decode(item.trunk()));
    }
    // A merge may have added a value since the intent's preconditions were checked.
    std::erase_if(value.siblings, [&](const auto& one) { return one.time <= written.time; });
    value = versioning::Merge(value, {.siblings = {written}, .context = {written.dot}});
    item.clear_trunk();
    if (!value.siblings.empty()) {
      versioning::Encode(value, item.mutable_trunk());
    }
  }
  if (!branch.empty()) {
    PendingItem pending{};
    if (!item.pending().empty()) {
      KVFS_ASSIGN_OR_RETURN(pending, DecodePending(item.pending()));
    }
    KVFS_ASSIGN_OR_RETURN(const VersionedValue accepted, versioning::Decode(branch));
    pending.value = versioning::Merge(pending.value, accepted);
    item.set_pending(pending.value.siblings.empty() ? Bytes() : EncodePending(pending));
  }
  return item;
}

Result<BasePart> OldKey::Next(size_t max_items) {
  BasePart part = part_;
  while (true) {
    Bytes ck = carried_.empty() ? Bytes() : carried_.begin()->first;
    for (const Cursor* const cursor : {&trunk_, &pending_, &branch_}) {
      if (cursor->rows != nullptr) {
        KVFS_RETURN_IF_ERROR(cursor->rows->status());
      }
      if (cursor->Valid() && (ck.empty() || cursor->ck() < ck)) {
        ck = cursor->ck();
      }
    }
    if (ck.empty() || part.items.size() >= max_items) {
      part.end = part_.begin = ck;
      return part;
    }
    KVFS_ASSIGN_OR_RETURN(pb::BaseItem item, TakeItem(ck));
    if (item.ByteSizeLong() > 0) {
      part.items[ck] = std::move(item);
    }
  }
}

Result<bool> EraseSomeOldItems(replication::ReplicaStore* replica, const Bytes& pk) {
  constexpr size_t kErasuresPerBatch = 1024;
  const Bytes prefix = replication::PkPrefix(pk);
  std::vector<replication::StoreWrite> writes;
  const auto rows = replica->local()->Scan(prefix, PrefixEnd(prefix));
  for (; rows->Valid() && writes.size() < kErasuresPerBatch; rows->Next()) {
    const ByteView ck = rows->key().substr(prefix.size());
    if (ck != kErasedCk && (IsOldItem(ck) || ck.starts_with(replication::kIntentTag))) {
      writes.push_back(replication::WriteOf(Bytes(rows->key()), std::nullopt));
    }
  }
  KVFS_RETURN_IF_ERROR(rows->status());
  if (!writes.empty()) {
    writes.push_back(replication::WriteOf(prefix + kErasedCk, ValueWithoutWriter()));
    replication::IndexWork(
        replication::FirstPlace(replica->PartitionOfKey(pk), replica->partition_bits()), &writes);
    KVFS_RETURN_IF_ERROR(replica->local()->Apply(std::move(writes), {}).status());
  }
  return !rows->Valid();
}

}  // namespace kvfs::journal
