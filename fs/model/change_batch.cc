#include "fs/model/change_batch.h"

#include <algorithm>

namespace kvfs::fs {
namespace {

constexpr size_t kMaxBatchBytes = 256U << 10;

template <typename Set>
bool Overlap(const Set& few, const Set& many) {
  return std::ranges::any_of(few, [&many](const auto& one) { return many.contains(one); });
}

template <typename T>
void AppendAll(const std::vector<T>& from, std::vector<T>* to) {
  to->insert(to->end(), from.begin(), from.end());
}

// Returns a name that no item has.
Bytes NameOfJob(const client::WorkKey& key) {
  return Bytes(1, '\0') + std::to_string(key.due_millis) + " " + static_cast<char>(key.kind) +
         key.id;
}

}  // namespace

ChangeBatch::Footprint ChangeBatch::FootprintOf(const ChangeSet& changes) {
  Footprint found;
  // The first three fail, and must not take others with them.
  found.is_exclusive = changes.record_too_large_ || changes.in_conflict_ ||
                       (changes.is_frozen_ && !changes.may_change_frozen_) ||
                       changes.commit_.needs_majority;
  found.bytes = changes.commit_.drops.size() * sizeof(client::ChunkDrop);
  for (const client::Txn& txn : changes.commit_.txns) {
    found.pks.insert(txn.pk);
    found.is_exclusive |= txn.is_new_pk || txn.set_strong.has_value();
    for (const client::Assert& precondition : txn.asserts) {
      found.is_exclusive |= precondition.kind == client::Assert::Kind::kPrefixEmpty;
      found.checked.emplace(txn.pk, precondition.ck);
    }
    for (const client::Write& write : txn.writes) {
      const bool is_touch = write.ck == keys::Times() && write.kind == client::Write::Kind::kPut;
      (is_touch ? found.touched : found.written).emplace(txn.pk, write.ck);
      found.bytes += write.ck.size() + write.value.size();
    }
    for (const auto& [key, value] : txn.work_puts) {
      (value.empty() ? found.touched : found.written).emplace(txn.pk, NameOfJob(key));
      found.bytes += value.size();
    }
    for (const client::WorkKey& key : txn.work_erases) {
      found.written.emplace(txn.pk, NameOfJob(key));
    }
  }
  return found;
}

bool ChangeBatch::Fits(const ChangeSet& changes, const Footprint& added) const {
  const Footprint& own = footprint_;
  const client::Commit& commit = changes.commit_;
  const size_t new_keys =
      std::ranges::count_if(added.pks, [&own](const Bytes& pk) { return !own.pks.contains(pk); });
  if (own.is_exclusive || added.is_exclusive || own.pks.size() + new_keys > kMaxKeys ||
      own.bytes + added.bytes > kMaxBatchBytes ||
      commit.may_use_reserve != joined_.commit_.may_use_reserve) {
    return false;
  }
  // Drops wait for the replicas of the commit's first key.
  if (!commit.drops.empty() && (own.pks.empty() || added.pks.empty() ||
                                commit.txns.front().pk != joined_.commit_.txns.front().pk)) {
    return false;
  }
  // The result must be that of committing the sets in their order.
  return !Overlap(added.checked, own.written) && !Overlap(added.checked, own.touched) &&
         !Overlap(added.written, own.written) && !Overlap(added.written, own.touched) &&
         !Overlap(added.touched, own.written);
}

bool ChangeBatch::Add(const ChangeSet& changes) {
  assert(!changes.empty());
  Footprint added = FootprintOf(changes);
  if (joined_.empty()) {
    joined_ = changes;
    footprint_ = std::move(added);
    return true;
  }
  if (!Fits(changes, added)) {
    return false;
  }
  for (size_t i = 0; i < changes.commit_.txns.size(); ++i) {
    const client::Txn& from = changes.commit_.txns[i];
    const size_t at = joined_.OnPk(from.pk);
    client::Txn& to = joined_.commit_.txns[at];
    AppendAll(from.asserts, &to.asserts);
    AppendAll(changes.otherwise_[i], &joined_.otherwise_[at]);
    AppendAll(from.writes, &to.writes);
    AppendAll(from.work_puts, &to.work_puts);
    AppendAll(from.work_erases, &to.work_erases);
  }
  AppendAll(changes.commit_.drops, &joined_.commit_.drops);
  AppendAll(changes.notes_, &joined_.notes_);
  footprint_.written.merge(added.written);
  footprint_.touched.merge(added.touched);
  footprint_.pks.merge(added.pks);
  footprint_.bytes += added.bytes;
  return true;
}

}  // namespace kvfs::fs
