// ItemOverlay: the last values of items that lie above a tree, or above another overlay. Pure.
#pragma once

#include <map>
#include <optional>
#include <ranges>
#include <vector>

#include "kvcore/api/hold.h"
#include "kvcore/journal/log/record.h"
#include "kvcore/journal/log/tree_store.h"

namespace kvfs::journal {

class ItemOverlay {
 public:
  struct Change {
    std::optional<Bytes> value;  // nullopt erases
    Dot dot;
    client::HybridTime time = 0;
  };
  using Changes = std::map<Bytes, Change, std::less<>>;        // by ck
  using ChangesByKey = std::map<Bytes, Changes, std::less<>>;  // by pk

  bool empty() const { return changes_.empty(); }
  const ChangesByKey& changes() const { return changes_; }
  const Change* Find(ByteView pk, ByteView ck) const;
  // Returns an empty change if the item has none yet.
  Change& At(const Bytes& pk, Bytes ck) { return changes_[pk][std::move(ck)]; }
  // Its changes replace those that are here.
  void Add(const ItemOverlay& later);
  void Remove(const ItemOverlay& part);

  // Whether it changes one of the file's own items.
  bool HasItemsOf(const client::Hold& hold) const;
  // Returns the changes of those and of the file's entry.
  ItemOverlay Select(const client::Hold& hold) const;

  // As in TreeStore. `below` has the same two calls.
  template <typename Below>
  Result<std::optional<client::Item>> Get(const Below& below, ByteView pk, ByteView ck) const {
    const Change* const change = Find(pk, ck);
    if (change == nullptr) {
      return below.Get(pk, ck);
    }
    return change->value.has_value() ? std::optional(ItemOf(ck, *change)) : std::nullopt;
  }
  template <typename Below>
  Result<client::ScanPage> Scan(const Below& below, ByteView pk, ByteView begin, ByteView end,
                                uint32_t limit) const {
    const Range range = RangeOf(pk, begin, end);
    KVFS_ASSIGN_OR_RETURN(client::ScanPage page, below.Scan(pk, begin, end, Needed(range, limit)));
    if (!range.empty()) {
      Merge(changes_.find(pk)->second, range, limit, &page);
    }
    return page;
  }

 private:
  using Range = std::ranges::subrange<Changes::const_iterator>;

  static client::Item ItemOf(ByteView ck, const Change& change);
  Range RangeOf(ByteView pk, ByteView begin, ByteView end) const;
  Range RangeOf(const client::ItemKey& prefix) const;
  // Returns how many items from below fill a page, even if the first of them are erased.
  static uint32_t Needed(const Range& range, uint32_t limit);
  static void Merge(const Changes& all, const Range& range, uint32_t limit, client::ScanPage* page);

  ChangesByKey changes_;  // no entry is empty
};

// Returns one transaction for each pk, in their order.
std::vector<client::Txn> TransactionsOf(const ItemOverlay& items);
client::HybridTime LatestTimeOf(const ItemOverlay& items);
// Returns the dots under which `record` stores the items, so that an open file finds its version
// again. Those of an earlier process get the record's. Borrows the items.
DotOfItem VersionsOf(const ItemOverlay& items, const pb::Record& record);

}  // namespace kvfs::journal
