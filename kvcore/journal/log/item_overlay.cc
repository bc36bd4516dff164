#include "kvcore/journal/log/item_overlay.h"

#include <algorithm>

#include "kvcore/model/keys.h"

namespace kvfs::journal {

const ItemOverlay::Change* ItemOverlay::Find(ByteView pk, ByteView ck) const {
  const auto key = changes_.find(pk);
  if (key == changes_.end()) {
    return nullptr;
  }
  const auto change = key->second.find(ck);
  return change != key->second.end() ? &change->second : nullptr;
}

void ItemOverlay::Add(const ItemOverlay& later) {
  for (const auto& [pk, changes] : later.changes_) {
    for (const auto& [ck, change] : changes) {
      At(pk, ck) = change;
    }
  }
}

void ItemOverlay::Remove(const ItemOverlay& part) {
  for (const auto& [pk, changes] : part.changes_) {
    Changes& own = changes_[pk];
    for (const auto& [ck, change] : changes) {
      own.erase(ck);
    }
    if (own.empty()) {
      changes_.erase(pk);
    }
  }
}

ItemOverlay::Range ItemOverlay::RangeOf(ByteView pk, ByteView begin, ByteView end) const {
  const auto key = changes_.find(pk);
  if (key == changes_.end() || (!end.empty() && end <= begin)) {
    return {};
  }
  const Changes& all = key->second;
  return {all.lower_bound(begin), end.empty() ? all.end() : all.lower_bound(end)};
}

ItemOverlay::Range ItemOverlay::RangeOf(const client::ItemKey& prefix) const {
  return RangeOf(prefix.pk, prefix.ck, replication::PrefixEnd(prefix.ck));
}

bool ItemOverlay::HasItemsOf(const client::Hold& hold) const {
  return std::ranges::any_of(
      hold.items, [this](const client::ItemKey& prefix) { return !RangeOf(prefix).empty(); });
}

ItemOverlay ItemOverlay::Select(const client::Hold& hold) const {
  ItemOverlay part;
  for (const client::ItemKey& prefix : hold.items) {
    for (const auto& [ck, change] : RangeOf(prefix)) {
      part.At(prefix.pk, ck) = change;
    }
  }
  if (hold.entry.has_value()) {
    if (const Change* const entry = Find(hold.entry->pk, hold.entry->ck)) {
      part.At(hold.entry->pk, hold.entry->ck) = *entry;
    }
  }
  return part;
}

client::Item ItemOverlay::ItemOf(ByteView ck, const Change& change) {
  client::Item item{.ck = Bytes(ck),
                    .version = {.high = change.dot.epoch, .low = change.dot.counter},
                    .siblings = {}};
  item.siblings.push_back(
      {change.dot, change.time, /*tombstone=*/false, change.value.value_or(Bytes())});
  return item;
}

uint32_t ItemOverlay::Needed(const Range& range, uint32_t limit) {
  const uint64_t erased =
      std::ranges::count_if(range, [](const auto& one) { return !one.second.value.has_value(); });
  return static_cast<uint32_t>(std::min<uint64_t>(limit + erased, UINT32_MAX));
}

void ItemOverlay::Merge(const Changes& all, const Range& range, uint32_t limit,
                        client::ScanPage* page) {
  std::vector<client::Item>& items = page->items;
  std::erase_if(items, [&all](const client::Item& item) { return all.contains(item.ck); });
  const auto stored = std::ssize(items);
  for (const auto& [ck, change] : range) {
    if (change.value.has_value() && items.size() - stored <= limit) {
      items.push_back(ItemOf(ck, change));
    }
  }
  std::ranges::inplace_merge(items, items.begin() + stored, {}, &client::Item::ck);
  if (items.size() > limit) {
    items.resize(limit);
    page->more = true;
  }
}

std::vector<client::Txn> TransactionsOf(const ItemOverlay& items) {
  using Kind = client::Write::Kind;
  std::vector<client::Txn> txns;
  for (const auto& [pk, changes] : items.changes()) {
    client::Txn& txn = txns.emplace_back();
    txn.pk = pk;
    for (const auto& [ck, change] : changes) {
      txn.writes.push_back({.kind = change.value.has_value() ? Kind::kPut : Kind::kErase,
                            .ck = ck,
                            .value = change.value.value_or(Bytes())});
    }
  }
  return txns;
}

client::HybridTime LatestTimeOf(const ItemOverlay& items) {
  client::HybridTime latest = 0;
  for (const auto& [pk, changes] : items.changes()) {
    for (const auto& [ck, change] : changes) {
      latest = std::max(latest, change.time);
    }
  }
  return latest;
}

DotOfItem VersionsOf(const ItemOverlay& items, const pb::Record& record) {
  return [&items, own = DotOf(record)](ByteView pk, ByteView ck, ByteView value) {
    const ItemOverlay::Change* const shown = items.Find(pk, ck);
    const bool is_same = shown != nullptr && shown->dot.epoch == own.epoch && shown->value == value;
    return is_same ? shown->dot : own;
  };
}

}  // namespace kvfs::journal
