#include "kvcore/journal/log/burst.h"

#include <algorithm>
#include <cassert>
#include <ranges>

#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/log/record_plan.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/model/transaction.h"

namespace kvfs::journal {
namespace {

// Each commit needs a version of its own for its items, and an open file must find it again after
// the seal. So an item's dot is that of the seal, with the number of its commit in the upper bits.
constexpr int kCommitShift = 48;
static_assert(Burst::kMaxCommits < uint64_t{1} << (62 - kCommitShift), "as for any counter");

// About what a record needs for a reference, or for an item beside its value.
constexpr uint64_t kBytesPerEntry = 100;

Bytes UnsealedKey(size_t index) { return NumberKey(Table::kUnsealed, index); }

}  // namespace

Dot RecordOfItem(Dot item) {
  item.counter &= (uint64_t{1} << kCommitShift) - 1;
  return item;
}

Status Burst::Load(replication::LocalStore* store) {
  assert(empty());
  const Bytes table = TablePrefix(Table::kUnsealed);
  const auto rows = store->Scan(table, replication::PrefixEnd(table));
  for (; rows->Valid(); rows->Next()) {
    KVFS_ASSIGN_OR_RETURN(pb::Record commit, ParseRecord(rows->value()));
    if (rows->key() != UnsealedKey(commits_) || (!empty() && DotOf(commit) != dot_)) {
      return Status::Corruption("the latest changes in the journal have a gap");
    }
    Add(std::move(commit));
  }
  return rows->status();
}

// ---- Reading ----

std::vector<Bytes> Burst::PartitionKeys() const {
  return std::ranges::to<std::vector>(items_ | std::views::keys);
}

const Burst::Change* Burst::Find(ByteView pk, ByteView ck) const {
  const auto key = items_.find(pk);
  if (key == items_.end()) {
    return nullptr;
  }
  const auto change = key->second.find(ck);
  return change != key->second.end() ? &change->second : nullptr;
}

client::Item Burst::ItemOf(ByteView ck, const Change& change) const {
  client::Item item{.ck = Bytes(ck),
                    .version = {.high = change.dot.epoch, .low = change.dot.counter},
                    .siblings = {}};
  item.siblings.push_back({change.dot, time_, /*tombstone=*/false, change.value.value_or(Bytes())});
  return item;
}

Result<std::optional<client::Item>> Burst::Get(ByteView pk, ByteView ck) const {
  const Change* const change = Find(pk, ck);
  if (change == nullptr) {
    return tree_->Get(pk, ck);
  }
  return change->value.has_value() ? std::optional(ItemOf(ck, *change)) : std::nullopt;
}

Result<client::ScanPage> Burst::Scan(ByteView pk, ByteView begin, ByteView end,
                                     uint32_t limit) const {
  const auto key = items_.find(pk);
  if (key == items_.end() || (!end.empty() && end <= begin)) {
    return tree_->Scan(pk, begin, end, limit);
  }
  const Changes& all = key->second;
  const std::ranges::subrange changes(all.lower_bound(begin),
                                      end.empty() ? all.end() : all.lower_bound(end));
  // The tree must fill the page also if the burst has erased its first items.
  const uint64_t erased =
      std::ranges::count_if(changes, [](const auto& one) { return !one.second.value.has_value(); });
  const auto needed = static_cast<uint32_t>(std::min<uint64_t>(limit + erased, UINT32_MAX));
  KVFS_ASSIGN_OR_RETURN(client::ScanPage page, tree_->Scan(pk, begin, end, needed));
  std::erase_if(page.items, [&all](const client::Item& item) { return all.contains(item.ck); });
  const auto stored = std::ssize(page.items);
  for (const auto& [ck, change] : changes) {
    if (change.value.has_value() && page.items.size() - stored <= limit) {
      page.items.push_back(ItemOf(ck, change));
    }
  }
  std::ranges::inplace_merge(page.items, page.items.begin() + stored, {}, &client::Item::ck);
  if (page.items.size() > limit) {
    page.items.resize(limit);
    page.more = true;
  }
  return page;
}

// ---- Adding commits ----

Result<bool> Burst::Admit(const std::vector<client::Txn>& txns) {
  if (empty()) {  // the tree may have changed since the last call
    rule_ = tree_->rules()->NewBurstRule();
  }
  if (rule_ == nullptr || commits_ >= kMaxCommits || bytes_ >= kMaxBytes) {
    return false;
  }
  const Result<bool> is_admitted = tree_->Ask(rule_.get(), txns);
  if (!is_admitted.ok() || !*is_admitted) {
    rule_.reset();
  }
  return is_admitted;
}

replication::StoreWrite Burst::PlanCommit(const std::vector<client::Txn>& txns,
                                          pb::Record* commit) const {
  std::map<ByteView, const client::Txn*> by_pk;
  for (const client::Txn& txn : txns) {
    by_pk[txn.pk] = &txn;
  }
  for (const client::Txn* const txn : by_pk | std::views::values) {
    pb::KeyChange* const key = commit->add_keys();
    key->set_pk(txn->pk);
    for (const auto& [ck, value] : replication::FinalValues(*txn)) {
      pb::ItemChange* const item = key->add_items();
      item->set_ck(ck);
      if (value != nullptr) {
        item->set_value(*value);
      } else {
        item->set_erase(true);
      }
    }
  }
  return replication::WriteOf(UnsealedKey(commits_), commit->SerializeAsString());
}

client::VersionId Burst::Add(pb::Record commit) {
  assert((empty() || DotOf(commit) == dot_) && "any other record seals the burst first");
  dot_ = DotOf(commit);
  time_ = commit.time();
  const Dot dot{dot_.epoch, dot_.counter + (uint64_t{++commits_} << kCommitShift)};
  bytes_ += commit.bytes() + kBytesPerEntry * (commit.puts().size() + commit.drops().size());
  for (pb::KeyChange& key : *commit.mutable_keys()) {
    for (pb::ItemChange& item : *key.mutable_items()) {
      ChangesByKey& changes = item.ck().starts_with(replication::kPkWorkCk) ? jobs_ : items_;
      Change& change = changes[key.pk()][std::move(*item.mutable_ck())];
      bytes_ -= change.value.has_value() ? change.value->size() : 0;
      bytes_ += item.value().size() + (change.dot == Dot() ? kBytesPerEntry : 0);
      change.value = item.erase() ? std::nullopt : std::optional(std::move(*item.mutable_value()));
      change.dot = dot;
    }
  }
  references_.Add(commit);
  return {.high = dot.epoch, .low = dot.counter};
}

// ---- Sealing ----

Result<std::vector<client::Txn>> Burst::ToTxns() const {
  using Kind = client::Write::Kind;
  std::map<Bytes, client::Txn> txns;
  for (const auto& [pk, changes] : items_) {
    std::vector<client::Write>& writes = txns[pk].writes;
    for (const auto& [ck, change] : changes) {
      writes.push_back({.kind = change.value.has_value() ? Kind::kPut : Kind::kErase,
                        .ck = ck,
                        .value = change.value.value_or(Bytes())});
    }
  }
  for (const auto& [pk, changes] : jobs_) {
    for (const auto& [ck, change] : changes) {
      KVFS_ASSIGN_OR_RETURN(client::WorkKey job, replication::DecodePkWorkCk(ck));
      if (change.value.has_value()) {
        txns[pk].work_puts.emplace_back(std::move(job), *change.value);
      } else {
        txns[pk].work_erases.push_back(std::move(job));
      }
    }
  }
  std::vector<client::Txn> sorted;
  for (auto& [pk, txn] : txns) {
    sorted.emplace_back(std::move(txn)).pk = pk;
  }
  return sorted;
}

Result<Burst::Seal> Burst::PlanSeal(pb::Record* record) const {
  Seal seal;
  KVFS_ASSIGN_OR_RETURN(seal.commit.txns, ToTxns());
  record->set_time(time_);  // after a crash, that of the seal would outrank later changes
  const Dot own = DotOf(*record);
  const DotOfItem keep_versions = [&](ByteView pk, ByteView ck, ByteView value) {
    const Change* const shown = own == dot_ ? Find(pk, ck) : nullptr;
    return shown != nullptr && shown->value == value ? shown->dot : own;
  };
  KVFS_ASSIGN_OR_RETURN(seal.plan, tree_->PlanWrites(seal.commit.txns, record, keep_versions));
  for (pb::Reference& unshared : references_.AddTo(record)) {
    pb::PendingDrop drop;  // with the counter 0, so that it waits for no record
    *drop.mutable_reference() = std::move(unshared);
    drop.set_actor(own.epoch);
    seal.queues_drops = true;
    seal.plan.writes.push_back(QueueDrop(std::move(drop), {}));
  }
  for (size_t i = 0; i < commits_; ++i) {
    seal.plan.writes.push_back(replication::WriteOf(UnsealedKey(i), std::nullopt));
  }
  return seal;
}

}  // namespace kvfs::journal
