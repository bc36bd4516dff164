#include "kvcore/journal/log/held_files.h"

#include <algorithm>
#include <climits>
#include <set>

#include "kvcore/base/coding.h"
#include "kvcore/journal/log/keys.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/model/store_items.h"

namespace kvfs::journal {
namespace {

using References = google::protobuf::RepeatedPtrField<pb::Reference>;

Bytes KeyOfFile(Table table, const client::ChunkRef& file) {
  Bytes key = NumberKey(table, file.home);
  PutBigEndian64(&key, file.ino);
  return key;
}

Bytes KeyOfReference(Table table, const pb::Reference& reference) {
  return ReferenceKey(table, IdOf(reference), RefOf(reference));
}

Result<pb::Reference> ParseHeldReference(ByteView stored) {
  pb::Reference reference;
  if (!reference.ParseFromArray(stored.data(), static_cast<int>(stored.size()))) {
    return Status::Corruption("malformed reference of a held file in the journal");
  }
  KVFS_RETURN_IF_ERROR(CheckReference(reference));
  return reference;
}

// Appends the references under a prefix, at most `limit` in all. Returns whether there are more.
Result<bool> ReadReferences(replication::LocalStore* store, const Bytes& prefix, int limit,
                            References* references) {
  const auto rows = store->Scan(prefix, replication::PrefixEnd(prefix));
  for (; rows->Valid() && references->size() < limit; rows->Next()) {
    KVFS_ASSIGN_OR_RETURN(*references->Add(), ParseHeldReference(rows->value()));
  }
  KVFS_RETURN_IF_ERROR(rows->status());
  return rows->Valid();
}

// Returns whether there are more. A record gets no more new chunks than a commit has, so that they
// stream with it.
Result<bool> AddNextPuts(replication::LocalStore* store, const client::ChunkRef& file,
                         ByteView last_sent, pb::Record* record) {
  constexpr int kMaxNewChunks = 64;
  const Bytes prefix = KeyOfFile(Table::kHeldPut, file);
  const auto rows = store->Scan(prefix, replication::PrefixEnd(prefix));
  for (int new_chunks = 0; rows->Valid() && new_chunks < kMaxNewChunks &&
                           record->puts_size() < HeldFiles::kMaxReferences;
       rows->Next()) {
    KVFS_ASSIGN_OR_RETURN(pb::Reference put, ParseHeldReference(rows->value()));
    put.set_is_new(put.is_new() && rows->key() > last_sent);
    new_chunks += put.is_new() ? 1 : 0;
    *record->add_puts() = std::move(put);
  }
  KVFS_RETURN_IF_ERROR(rows->status());
  return rows->Valid();
}

void EraseReferences(Table table, const References& references, TreePlan* plan) {
  for (const pb::Reference& reference : references) {
    plan->writes.push_back(replication::WriteOf(KeyOfReference(table, reference), std::nullopt));
  }
}

// A file is stored like a commit of the burst, under the dot of the record that is written with it.
replication::StoreWrite RowOfHeldFile(const client::ChunkRef& file, const ItemOverlay& items,
                                      const pb::Record& record) {
  pb::Record row;
  row.set_actor(record.actor());
  row.set_counter(record.counter());
  row.set_order(record.order());
  row.set_time(LatestTimeOf(items));
  for (const auto& [pk, changes] : items.changes()) {
    pb::KeyChange* const key = row.add_keys();
    key->set_pk(pk);
    for (const auto& [ck, change] : changes) {
      pb::ItemChange* const item = key->add_items();
      item->set_ck(ck);
      item->set_erase(!change.value.has_value());
      item->set_value(change.value.value_or(Bytes()));
    }
  }
  return replication::WriteOf(KeyOfFile(Table::kHeldFile, file), row.SerializeAsString());
}

}  // namespace

Status HeldFiles::Load() {
  const Bytes table = TablePrefix(Table::kHeldFile);
  const auto rows = tree_->store()->Scan(table, replication::PrefixEnd(table));
  for (; rows->Valid(); rows->Next()) {
    ByteView key = rows->key().substr(table.size());
    client::ChunkRef file;
    if (!GetBigEndian64(&key, &file.home) || !GetBigEndian64(&key, &file.ino)) {
      return Status::Corruption("malformed key in the journal");
    }
    KVFS_ASSIGN_OR_RETURN(const pb::Record row, ParseRecord(rows->value()));
    client::Hold hold = tree_->rules()->HoldOf(file);
    HoldSet own;
    own.Add(hold);
    for (const pb::KeyChange& changes : row.keys()) {
      for (const pb::ItemChange& item : changes.items()) {
        items_.At(changes.pk(), item.ck()) = {
            .value = item.erase() ? std::nullopt : std::optional(item.value()),
            .dot = DotOf(row),
            .time = row.time()};
        if (!own.OwnerOf(changes.pk(), item.ck()).has_value()) {
          hold.entry.emplace(changes.pk(), item.ck());
        }
      }
    }
    files_.Add(std::move(hold));
  }
  return rows->status();
}

Result<bool> HeldFiles::Puts(const replication::ChunkId& id,
                             const replication::ChunkRef& ref) const {
  if (!files_.Contains(ref.ino)) {
    return false;
  }
  return tree_->store()->Contains(ReferenceKey(Table::kHeldPut, id, ref));
}

Status HeldFiles::AddReferences(pb::Record* record) const {
  replication::LocalStore* const store = tree_->store();
  KVFS_RETURN_IF_ERROR(
      ReadReferences(store, TablePrefix(Table::kHeldPut), INT_MAX, record->mutable_puts())
          .status());
  return ReadReferences(store, TablePrefix(Table::kHeldDrop), INT_MAX, record->mutable_drops())
      .status();
}

// ---- Keeping ----

Status HeldFiles::PlanKeptPut(pb::Reference put, TreePlan* plan) const {
  Bytes drop = KeyOfReference(Table::kHeldDrop, put);
  KVFS_ASSIGN_OR_RETURN(const bool was_dropped, tree_->store()->Contains(drop));
  if (was_dropped) {  // so the version that the other machines show may name it
    put.set_is_new(false);
    plan->writes.push_back(replication::WriteOf(std::move(drop), std::nullopt));
  }
  plan->writes.push_back(
      replication::WriteOf(KeyOfReference(Table::kHeldPut, put), put.SerializeAsString()));
  return Status::Ok();
}

Result<bool> HeldFiles::PlanKeptDrop(const pb::Reference& drop, TreePlan* plan) const {
  Bytes key = KeyOfReference(Table::kHeldPut, drop);
  KVFS_ASSIGN_OR_RETURN(const auto stored, replication::StoreItems(tree_->store()).Read(key));
  if (stored.has_value()) {
    KVFS_ASSIGN_OR_RETURN(const pb::Reference put, ParseHeldReference(*stored));
    plan->writes.push_back(replication::WriteOf(std::move(key), std::nullopt));
    if (put.is_new()) {  // it has come and gone within the hold
      return true;
    }
  }
  plan->writes.push_back(
      replication::WriteOf(KeyOfReference(Table::kHeldDrop, drop), drop.SerializeAsString()));
  return false;
}

Result<std::vector<pb::Reference>> HeldFiles::PlanKeeping(const std::vector<Part>& parts,
                                                          pb::Record* seal, TreePlan* plan) const {
  std::set<uint64_t> kept;
  for (const Part& part : parts) {
    kept.insert(part.hold.file.ino);
    ItemOverlay items = items_.Select(part.hold);
    items.Add(part.items);
    plan->writes.push_back(RowOfHeldFile(part.hold.file, items, *seal));
  }
  std::vector<pb::Reference> kept_puts;
  for (pb::Reference& put : std::exchange(*seal->mutable_puts(), {})) {
    if (kept.contains(put.ref().ino())) {
      KVFS_RETURN_IF_ERROR(PlanKeptPut(put, plan));
      kept_puts.push_back(std::move(put));
    } else {
      *seal->add_puts() = std::move(put);
    }
  }
  for (pb::Reference& drop : std::exchange(*seal->mutable_drops(), {})) {
    bool goes_now = true;
    if (kept.contains(drop.ref().ino())) {
      KVFS_ASSIGN_OR_RETURN(goes_now, PlanKeptDrop(drop, plan));
    }
    if (goes_now) {
      *seal->add_drops() = std::move(drop);
    }
  }
  return kept_puts;
}

void HeldFiles::Keep(const std::vector<Part>& parts) {
  for (const Part& part : parts) {
    files_.Add(part.hold);
    items_.Add(part.items);
  }
}

// ---- Sending ----

// Programs mostly write in order. A chunk behind the last one sent is fetched at the release.
Status HeldFiles::TakeAhead(size_t limit, pb::Record* record) {
  for (const auto& [ino, hold] : files_.holds()) {
    const Bytes data = KeyOfFile(Table::kHeldPut, hold.file) + '\0';  // the level
    Bytes& last = sent_up_to_[ino];
    const auto rows =
        tree_->store()->Scan(std::max(data, last + '\0'), replication::PrefixEnd(data));
    for (; rows->Valid() && std::cmp_less(record->puts_size(), limit); rows->Next()) {
      KVFS_ASSIGN_OR_RETURN(pb::Reference put, ParseHeldReference(rows->value()));
      last = rows->key();
      if (put.is_new()) {
        *record->add_puts() = std::move(put);
      }
    }
    KVFS_RETURN_IF_ERROR(rows->status());
  }
  return Status::Ok();
}

// It repeats the puts that have gone ahead, since a sweep elsewhere may have taken them for
// garbage.
Result<HeldFiles::Release> HeldFiles::PlanRelease(uint64_t ino, pb::Record* record) const {
  replication::LocalStore* const store = tree_->store();
  const client::Hold& hold = files_.holds().at(ino);
  Release release{.ino = ino};
  const auto sent = sent_up_to_.find(ino);
  const ByteView last_sent = sent != sent_up_to_.end() ? ByteView(sent->second) : ByteView();
  KVFS_ASSIGN_OR_RETURN(const bool has_more_puts, AddNextPuts(store, hold.file, last_sent, record));
  if (!has_more_puts) {
    const ItemOverlay items = items_.Select(hold);
    release.has_items = true;
    release.commit.txns = TransactionsOf(items);
    if (!items.empty()) {
      record->set_time(LatestTimeOf(items));  // as for a seal
      KVFS_ASSIGN_OR_RETURN(
          release.plan, tree_->PlanWrites(release.commit.txns, record, VersionsOf(items, *record)));
    }
    KVFS_ASSIGN_OR_RETURN(const bool has_more_drops,
                          ReadReferences(store, KeyOfFile(Table::kHeldDrop, hold.file),
                                         kMaxReferences, record->mutable_drops()));
    release.is_last = !has_more_drops;
    release.plan.writes.push_back(
        release.is_last ? replication::WriteOf(KeyOfFile(Table::kHeldFile, hold.file), std::nullopt)
                        : RowOfHeldFile(hold.file, {}, *record));
  }
  EraseReferences(Table::kHeldPut, record->puts(), &release.plan);
  EraseReferences(Table::kHeldDrop, record->drops(), &release.plan);
  return release;
}

void HeldFiles::Finish(const Release& release) {
  if (release.has_items) {
    items_.Remove(items_.Select(files_.holds().at(release.ino)));
  }
  if (release.is_last) {
    files_.Remove(release.ino);
    sent_up_to_.erase(release.ino);
  }
}

}  // namespace kvfs::journal
