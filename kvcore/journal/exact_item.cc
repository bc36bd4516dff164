#include "kvcore/journal/exact_item.h"

#include <algorithm>

#include "kvcore/base/coding.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/pk_items.h"

namespace kvfs::journal {

Result<ExactItem> ExactItem::Read(const Trunk& trunk, const TreeStore& tree,
                                  const client::ItemKey& key) {
  constexpr uint32_t kMaxSides = 1000;
  ExactItem item;
  item.key_ = key;
  KVFS_ASSIGN_OR_RETURN(item.trunk_, trunk.LockItem(key));
  KVFS_ASSIGN_OR_RETURN(client::ScanPage page,
                        tree.Scan(key.pk, key.ck, replication::PrefixEnd(key.ck), kMaxSides));
  item.journal_ = std::move(page.items);
  return item;
}

Bytes ExactItem::ReplacingCk() const {
  Bytes ck = key_.ck;
  PutFixed64(&ck, trunk_version().high);
  PutFixed64(&ck, trunk_version().low);
  return ck;
}

std::optional<client::Item> ExactItem::Shown() const {
  versioning::VersionedValue value;
  // A change in the journal replaces only the trunk's version that it has seen. If the trunk has
  // changed since, the locks of both count.
  if (trunk_.has_value() && !std::ranges::contains(journal_, ReplacingCk(), &client::Item::ck)) {
    value.siblings = trunk_->siblings;
  }
  for (const client::Item& item : journal_) {
    std::ranges::copy_if(item.siblings, std::back_inserter(value.siblings),
                         [](const client::Sibling& one) { return !one.value.empty(); });
  }
  if (value.siblings.empty()) {
    return std::nullopt;
  }
  std::ranges::sort(value.siblings, {}, &client::Sibling::dot);
  const client::VersionId version = versioning::IdOf(value);
  return client::Item{.ck = key_.ck, .version = version, .siblings = std::move(value.siblings)};
}

client::Txn ExactItem::ToTrunk(const client::Write& write) const {
  client::Txn txn{.pk = LocksPkOf(key_.pk), .asserts = {}, .writes = {write}};
  txn.asserts.push_back(
      {.kind = client::Assert::Kind::kVersion, .ck = key_.ck, .version = trunk_version()});
  return txn;
}

client::Txn ExactItem::WithoutJournal() const {
  client::Txn txn{.pk = key_.pk, .asserts = {}, .writes = {}};
  for (const client::Item& item : journal_) {
    txn.asserts.push_back(
        {.kind = client::Assert::Kind::kVersion, .ck = item.ck, .version = item.version});
    txn.writes.push_back({.kind = client::Write::Kind::kErase, .ck = item.ck, .value = {}});
  }
  return txn;
}

// An empty value hides the trunk's.
client::Txn ExactItem::ToJournal(const client::Write& write) const {
  client::Txn txn = WithoutJournal();
  if (write.kind == client::Write::Kind::kPut || trunk_.has_value()) {
    txn.writes.push_back(
        {.kind = client::Write::Kind::kPut, .ck = ReplacingCk(), .value = write.value});
  }
  return txn;
}

}  // namespace kvfs::journal
