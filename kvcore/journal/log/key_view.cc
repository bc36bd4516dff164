#include "kvcore/journal/log/key_view.h"

#include <algorithm>

#include "kvcore/journal/log/keys.h"
#include "kvcore/model/cluster_items.h"
#include "kvcore/model/store_items.h"
#include "kvcore/versioning/merge.h"

namespace kvfs::journal {
namespace {

using replication::Assert;
using replication::StoreItems;
using versioning::VersionedValue;

constexpr uint32_t kMaxScanItems = 10'000;

std::optional<replication::Item> MakeItem(ByteView ck, std::vector<versioning::Sibling> visible) {
  if (visible.empty()) {
    return std::nullopt;
  }
  const replication::VersionId version = VersionOf(visible);
  return replication::Item{Bytes(ck), version, std::move(visible)};
}

// A scan of the keys under a prefix that can be left out altogether.
class RangeCursor {
 public:
  RangeCursor(replication::LocalStore* store, const Bytes& prefix, ByteView begin, ByteView end,
              bool is_needed)
      : prefix_size_(prefix.size()),
        keys_(is_needed ? store->Scan(prefix + Bytes(begin), prefix + Bytes(end)) : nullptr) {}

  bool Valid() const { return keys_ != nullptr && keys_->Valid(); }
  bool IsAt(ByteView wanted) const { return Valid() && ck() == wanted; }
  ByteView ck() const { return keys_->key().substr(prefix_size_); }
  ByteView value() const { return keys_->value(); }
  void Next() { keys_->Next(); }
  Status status() const { return keys_ == nullptr ? Status::Ok() : keys_->status(); }

 private:
  const size_t prefix_size_;
  const std::unique_ptr<replication::StoreIterator> keys_;
};

}  // namespace

Result<Counts> ReadFrontier(replication::LocalStore* store, ByteView key) {
  KVFS_ASSIGN_OR_RETURN(const auto stored, StoreItems(store).Read(key));
  return stored.has_value() ? replication::DecodeCounts(*stored) : Counts();
}

Result<PendingItem> ReadPendingItem(replication::LocalStore* store, ByteView key) {
  KVFS_ASSIGN_OR_RETURN(const auto stored, StoreItems(store).Read(key));
  return stored.has_value() ? DecodePending(*stored) : PendingItem();
}

replication::VersionId VersionOf(const std::vector<versioning::Sibling>& visible) {
  VersionedValue dots;
  for (const versioning::Sibling& one : visible) {
    dots.siblings.emplace_back().dot = one.dot;
  }
  return versioning::IdOf(dots);
}

KeyView::KeyView(replication::LocalStore* store, ByteView pk)
    : store_(store),
      trunk_prefix_(replication::PkPrefix(pk)),
      pending_prefix_(PkKey(Table::kPending, pk)) {}

Result<KeyView> KeyView::Load(replication::ReplicaStore* replica, ByteView pk) {
  replication::LocalStore* const store = replica->local();
  KeyView view(store, pk);
  KVFS_ASSIGN_OR_RETURN(view.state_, replica->StateOf(pk));
  KVFS_ASSIGN_OR_RETURN(view.unpruned_, ReadFrontier(store, PkKey(Table::kUnpruned, pk)));
  if (view.state_ == replication::PkState()) {
    return view;
  }
  const Bytes& prefix = view.trunk_prefix_;
  KVFS_ASSIGN_OR_RETURN(view.merged_, ReadFrontier(store, prefix + replication::kJournalCk));
  KVFS_ASSIGN_OR_RETURN(view.is_strong_, store->Contains(prefix + replication::kStrongCk));
  const Bytes intents = prefix + replication::kIntentTag;
  KVFS_ASSIGN_OR_RETURN(view.has_intents_,
                        StoreItems(store).AnyKey(intents, replication::PrefixEnd(intents),
                                                 [](ByteView) { return true; }));
  return view;
}

Result<VersionedValue> KeyView::ReadTrunk(ByteView ck) const {
  if (state_ == replication::PkState()) {
    return VersionedValue();
  }
  KVFS_ASSIGN_OR_RETURN(const auto stored, StoreItems(store_).Read(trunk_prefix_ + Bytes(ck)));
  return stored.has_value() ? versioning::Decode(*stored) : VersionedValue();
}

Result<PendingItem> KeyView::ReadPending(ByteView ck) const {
  return unpruned_.empty() ? PendingItem() : ReadPendingItem(store_, pending_prefix_ + Bytes(ck));
}

Result<std::optional<replication::Item>> KeyView::Get(ByteView ck) const {
  KVFS_ASSIGN_OR_RETURN(VersionedValue trunk, ReadTrunk(ck));
  PendingItem pending;
  if (has_unmerged()) {
    KVFS_ASSIGN_OR_RETURN(pending, ReadPending(ck));
  }
  return MakeItem(ck, VisibleSiblings(std::move(trunk), state_, merged_, std::move(pending)));
}

Result<KeyView::Slot> KeyView::GetSlot(ByteView ck) const {
  Slot slot;
  KVFS_ASSIGN_OR_RETURN(VersionedValue trunk, ReadTrunk(ck));
  KVFS_ASSIGN_OR_RETURN(slot.pending, ReadPending(ck));
  slot.context = versioning::Join(trunk.context, slot.pending.value.context);
  slot.visible = VisibleSiblings(std::move(trunk), state_, merged_, slot.pending);
  return slot;
}

Result<replication::ScanPage> KeyView::Scan(ByteView begin, ByteView end, uint32_t limit) const {
  const ByteView last_user_ck(&replication::kEndOfUserCks, 1);
  begin = std::max(begin, ByteView(&replication::kFirstUserCk, 1));
  end = end.empty() ? last_user_ck : std::min(end, last_user_ck);
  limit = std::clamp(limit, 1U, kMaxScanItems);
  RangeCursor trunk(store_, trunk_prefix_, begin, end,
                    begin < end && state_ != replication::PkState());
  RangeCursor pending(store_, pending_prefix_, begin, end, begin < end && has_unmerged());
  replication::ScanPage page;
  while (trunk.Valid() || pending.Valid()) {
    if (page.items.size() == limit) {
      page.more = true;
      break;
    }
    const bool is_trunk_first = trunk.Valid() && (!pending.Valid() || trunk.ck() < pending.ck());
    const Bytes ck(is_trunk_first ? trunk.ck() : pending.ck());
    VersionedValue below;
    PendingItem above;
    if (trunk.IsAt(ck)) {
      KVFS_ASSIGN_OR_RETURN(below, versioning::Decode(trunk.value()));
      trunk.Next();
    }
    if (pending.IsAt(ck)) {
      KVFS_ASSIGN_OR_RETURN(above, DecodePending(pending.value()));
      pending.Next();
    }
    auto item = MakeItem(ck, VisibleSiblings(std::move(below), state_, merged_, std::move(above)));
    if (item.has_value() && ck[0] != replication::kIntentTag) {
      page.items.push_back(std::move(*item));
    }
  }
  KVFS_RETURN_IF_ERROR(trunk.status());
  KVFS_RETURN_IF_ERROR(pending.status());
  return page;
}

Result<bool> KeyView::IsUnmerged(ByteView ck) const {
  KVFS_ASSIGN_OR_RETURN(const PendingItem pending, ReadPending(ck));
  return !IsCoveredBy(pending, merged_);
}

Result<bool> KeyView::DependsOnUnmerged(const replication::Txn& txn) const {
  if (!has_unmerged()) {
    return false;
  }
  if (txn.set_strong.has_value() || !txn.work_puts.empty() || !txn.work_erases.empty()) {
    return true;
  }
  std::vector<ByteView> cks;
  for (const Assert& precondition : txn.asserts) {
    if (precondition.kind == Assert::Kind::kPrefixEmpty) {
      return true;
    }
    // A lock only needs its file to exist, and must not wait for the file's latest writes.
    KVFS_ASSIGN_OR_RETURN(const VersionedValue trunk, ReadTrunk(precondition.ck));
    if (precondition.kind != Assert::Kind::kPresent || IsAbsent(trunk)) {
      cks.emplace_back(precondition.ck);
    }
  }
  for (const replication::Write& write : txn.writes) {
    cks.emplace_back(write.ck);
  }
  for (const ByteView ck : cks) {
    KVFS_ASSIGN_OR_RETURN(const bool is_unmerged, IsUnmerged(ck));
    if (is_unmerged) {
      return true;
    }
  }
  return false;
}

}  // namespace kvfs::journal
