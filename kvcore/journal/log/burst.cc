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
  KVFS_RETURN_IF_ERROR(held_.Load());
  return LoadCommits(store);
}

Status Burst::LoadAsOne(replication::LocalStore* store) {
  HeldFiles held(tree_);
  KVFS_RETURN_IF_ERROR(held.Load());
  pb::Record references;
  KVFS_RETURN_IF_ERROR(held.AddReferences(&references));
  references_.Add(references);
  items_ = held.items();
  time_ = LatestTimeOf(items_);
  return LoadCommits(store);
}

Status Burst::LoadCommits(replication::LocalStore* store) {
  assert(empty());
  const Bytes table = TablePrefix(Table::kUnsealed);
  const auto rows = store->Scan(table, replication::PrefixEnd(table));
  for (; rows->Valid(); rows->Next()) {
    KVFS_ASSIGN_OR_RETURN(pb::Record commit, ParseRecord(rows->value()));
    if (rows->key() != UnsealedKey(commits_) || (!empty() && DotOf(commit) != dot_)) {
      return Status::Corruption("the latest changes in the journal have a gap");
    }
    Add(std::move(commit));
    is_loaded_ = true;
  }
  return rows->status();
}

// ---- Reading ----

std::vector<Bytes> Burst::PartitionKeys() const {
  auto keys = std::ranges::to<std::vector>(items_.changes() | std::views::keys);
  keys.append_range(held_.items().changes() | std::views::keys);
  return keys;
}

bool Burst::HasChangesOf(const client::Hold& hold) const {
  return held_.files().Contains(hold.file.ino) || items_.HasItemsOf(hold);
}

Result<bool> Burst::Puts(const replication::ChunkId& id, const replication::ChunkRef& ref) const {
  if (references_.Puts(id, ref)) {
    return true;
  }
  return held_.Puts(id, ref);
}

Result<std::optional<client::Item>> Burst::Get(ByteView pk, ByteView ck) const {
  return items_.Get(held_, pk, ck);
}

Result<client::ScanPage> Burst::Scan(ByteView pk, ByteView begin, ByteView end,
                                     uint32_t limit) const {
  return items_.Scan(held_, pk, begin, end, limit);
}

// ---- Adding commits ----

Result<bool> Burst::Admit(const std::vector<client::Txn>& txns) {
  if (empty()) {  // the tree may have changed since the last call
    rule_ = tree_->rules()->NewBurstRule();
  }
  if (rule_ == nullptr || !HasRoom()) {
    return false;
  }
  const Result<bool> is_admitted = tree_->Ask(rule_.get(), txns);
  if (!is_admitted.ok() || !*is_admitted) {
    rule_.reset();
  }
  return is_admitted;
}

Result<bool> Burst::AdmitHeld(const std::vector<client::Txn>& txns) {
  if (!HasRoom()) {
    return false;
  }
  // The hold may end before the seal, so the rule must hear of a file that the tree shows as it
  // was before the burst. After a refusal it lets no other file join.
  if (!held_.files().SoleOwnerOf(txns).has_value()) {
    KVFS_RETURN_IF_ERROR(Admit(txns).status());
  } else if (empty()) {
    rule_ = tree_->rules()->NewBurstRule();
  }
  return true;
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
      ItemOverlay& changes = item.ck().starts_with(replication::kPkWorkCk) ? jobs_ : items_;
      ItemOverlay::Change& change = changes.At(key.pk(), std::move(*item.mutable_ck()));
      bytes_ -= change.value.has_value() ? change.value->size() : 0;
      bytes_ += item.value().size() + (change.dot == Dot() ? kBytesPerEntry : 0);
      change.value = item.erase() ? std::nullopt : std::optional(std::move(*item.mutable_value()));
      change.dot = dot;
      change.time = time_;
    }
  }
  references_.Add(commit);
  return {.high = dot.epoch, .low = dot.counter};
}

// ---- Sealing ----

ItemOverlay Burst::LeaveOut(const std::vector<client::Hold>& holds,
                            std::vector<HeldFiles::Part>* parts) const {
  ItemOverlay rest = items_;
  for (const client::Hold& hold : holds) {
    if (!items_.HasItemsOf(hold)) {
      continue;
    }
    const HeldFiles::Part& part = parts->emplace_back(hold, items_.Select(hold));
    rest.Remove(part.items);
    // The burst may have taken the name from another file, which must not keep it.
    if (hold.entry.has_value() && part.items.Find(hold.entry->pk, hold.entry->ck) != nullptr) {
      rest.At(hold.entry->pk, hold.entry->ck) = {};
    }
  }
  return rest;
}

Result<std::vector<client::Txn>> Burst::WithJobs(std::vector<client::Txn> items) const {
  std::map<Bytes, client::Txn> txns;
  for (client::Txn& txn : items) {
    txns[txn.pk].writes = std::move(txn.writes);
  }
  for (const auto& [pk, changes] : jobs_.changes()) {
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

Result<Burst::Seal> Burst::PlanSeal(pb::Record* record,
                                    const std::vector<client::Hold>& holds) const {
  Seal seal;
  std::vector<client::Txn> txns =
      holds.empty() ? TransactionsOf(items_) : TransactionsOf(LeaveOut(holds, &seal.held));
  KVFS_ASSIGN_OR_RETURN(seal.commit.txns, WithJobs(std::move(txns)));
  record->set_time(time_);  // after a crash, that of the seal would outrank later changes
  const Dot own = DotOf(*record);
  KVFS_ASSIGN_OR_RETURN(seal.plan,
                        tree_->PlanWrites(seal.commit.txns, record, VersionsOf(items_, *record)));
  for (pb::Reference& unshared : references_.AddTo(record)) {
    pb::PendingDrop drop;  // with the counter 0, so that it waits for no record
    *drop.mutable_reference() = std::move(unshared);
    drop.set_actor(own.epoch);
    seal.queues_drops = true;
    seal.plan.writes.push_back(QueueDrop(std::move(drop), {}));
  }
  if (!seal.held.empty()) {
    KVFS_ASSIGN_OR_RETURN(seal.held_puts, held_.PlanKeeping(seal.held, record, &seal.plan));
  }
  for (size_t i = 0; i < commits_; ++i) {
    seal.plan.writes.push_back(replication::WriteOf(UnsealedKey(i), std::nullopt));
  }
  return seal;
}

void Burst::Clear(const std::vector<HeldFiles::Part>& held) {
  Burst next(tree_);
  next.held_ = std::move(held_);
  next.held_.Keep(held);
  *this = std::move(next);
}

}  // namespace kvfs::journal
