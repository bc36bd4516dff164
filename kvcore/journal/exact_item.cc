#include "kvcore/journal/exact_item.h"

#include <algorithm>
#include <set>

#include "kvcore/base/coding.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/pk_items.h"

namespace kvfs::journal {

Result<ExactItem> ExactItem::Read(const Trunk& trunk, const TreeStore& tree,
                                  const client::ItemKey& key) {
  constexpr uint32_t kMaxSides = 1000;
  KVFS_ASSIGN_OR_RETURN(std::optional<client::Item> decided, trunk.LockItem(key));
  KVFS_ASSIGN_OR_RETURN(client::ScanPage page,
                        tree.Scan(key.pk, key.ck, replication::PrefixEnd(key.ck), kMaxSides));
  return ExactItem(key, std::move(decided), std::move(page.items));
}

Bytes ExactItem::CkReplacing(client::VersionId version) const {
  Bytes ck = key_.ck;
  PutFixed64(&ck, version.high);
  PutFixed64(&ck, version.low);
  return ck;
}

std::optional<client::Item> ExactItem::Shown() const {
  constexpr client::Dot kAbsentFromTrunk{.epoch = 0, .counter = 1};  // no actor has the id 0
  versioning::VersionedValue value;
  std::vector<client::Sibling>& sides = value.siblings;
  // A change in the journal replaces only the trunk's version that it has seen. If the trunk has
  // changed since, the locks of both count.
  if (!std::ranges::contains(journal_, CkReplacing(trunk_version()), &client::Item::ck)) {
    if (trunk_.has_value()) {
      sides = trunk_->siblings;
    } else {
      sides.emplace_back().dot = kAbsentFromTrunk;
    }
  }
  for (const client::Item& item : journal_) {
    sides.append_range(item.siblings);
  }
  if (std::ranges::all_of(sides, [](const client::Sibling& one) { return one.value.empty(); })) {
    return std::nullopt;
  }
  std::ranges::sort(sides, {}, &client::Sibling::dot);
  const auto repeated = std::ranges::unique(sides, {}, &client::Sibling::dot);
  sides.erase(repeated.begin(), repeated.end());
  const client::VersionId version = versioning::IdOf(value);
  return client::Item{.ck = key_.ck, .version = version, .siblings = std::move(sides)};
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

// Without a majority, replicas of the trunk stay at different versions. So the change also replaces
// those that its predecessors have replaced, or they would show again on their machines.
client::Txn ExactItem::ToJournal(const client::Write& write) const {
  std::set<Bytes> cks{CkReplacing(trunk_version())};
  for (const client::Item& item : journal_) {
    cks.insert(item.ck);
  }
  // An empty value hides the trunk's, which is needless where that is absent.
  if (write.kind == client::Write::Kind::kErase) {
    cks.erase(CkReplacing({}));
  }
  client::Txn txn = WithoutJournal();
  for (const Bytes& ck : cks) {
    txn.writes.push_back({.kind = client::Write::Kind::kPut, .ck = ck, .value = write.value});
  }
  return txn;
}

}  // namespace kvfs::journal
