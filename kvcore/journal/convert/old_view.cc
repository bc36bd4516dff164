#include "kvcore/journal/convert/old_view.h"

#include <algorithm>

#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/log/record_cursor.h"
#include "kvcore/model/cluster_items.h"
#include "kvcore/model/store_items.h"
#include "kvcore/versioning/merge.h"

namespace kvfs::journal {
namespace {

using replication::StoreItems;
using versioning::VersionedValue;

constexpr uint32_t kMaxScanItems = 10'000;

std::optional<replication::Item> MakeItem(ByteView ck, std::vector<versioning::Sibling> visible) {
  if (visible.empty()) {
    return std::nullopt;
  }
  VersionedValue value{.siblings = std::move(visible), .context = {}};
  const replication::VersionId version = versioning::IdOf(value);
  return replication::Item{Bytes(ck), version, std::move(value.siblings)};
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

OldView::OldView(replication::LocalStore* store, ByteView pk)
    : store_(store),
      trunk_prefix_(replication::PkPrefix(pk)),
      pending_prefix_(PkKey(Table::kPending, pk)) {}

Result<OldView> OldView::Load(replication::ReplicaStore* replica, ByteView pk) {
  replication::LocalStore* const store = replica->local();
  OldView view(store, pk);
  KVFS_ASSIGN_OR_RETURN(view.state_, replica->StateOf(pk));
  KVFS_ASSIGN_OR_RETURN(view.unpruned_, ReadFrontier(store, PkKey(Table::kUnpruned, pk)));
  if (view.state_ == replication::PkState()) {
    return view;
  }
  const Bytes& prefix = view.trunk_prefix_;
  KVFS_ASSIGN_OR_RETURN(view.merged_, ReadFrontier(store, prefix + replication::kJournalCk));
  return view;
}

Result<VersionedValue> OldView::ReadTrunk(ByteView ck) const {
  if (state_ == replication::PkState()) {
    return VersionedValue();
  }
  KVFS_ASSIGN_OR_RETURN(const auto stored, StoreItems(store_).Read(trunk_prefix_ + Bytes(ck)));
  return stored.has_value() ? versioning::Decode(*stored) : VersionedValue();
}

Result<PendingItem> OldView::ReadPending(ByteView ck) const {
  KVFS_ASSIGN_OR_RETURN(const auto stored, StoreItems(store_).Read(pending_prefix_ + Bytes(ck)));
  return stored.has_value() ? DecodePending(*stored) : PendingItem();
}

Result<std::optional<replication::Item>> OldView::Get(ByteView ck) const {
  KVFS_ASSIGN_OR_RETURN(VersionedValue trunk, ReadTrunk(ck));
  PendingItem pending;
  if (has_unmerged()) {
    KVFS_ASSIGN_OR_RETURN(pending, ReadPending(ck));
  }
  return MakeItem(ck, VisibleSiblings(std::move(trunk), state_, merged_, std::move(pending)));
}

Result<replication::ScanPage> OldView::Scan(ByteView begin, ByteView end, uint32_t limit) const {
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

}  // namespace kvfs::journal
