#include "kvcore/journal/log/record_plan.h"

#include <set>

#include "kvcore/journal/log/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/model/pk_items.h"

namespace kvfs::journal {

using replication::WriteOf;

Counts RecordsOf(const pb::PendingDrop& drop) {
  Counts records = replication::FromProto(drop.earlier());
  records[drop.actor()] = std::max(records[drop.actor()], drop.counter());
  return records;
}

replication::StoreWrite QueueDrop(pb::PendingDrop drop, const Counts& earlier) {
  replication::ToProto(earlier, drop.mutable_earlier());
  return WriteOf(ReferenceKey(Table::kDrop, IdOf(drop.reference()), RefOf(drop.reference())),
                 drop.SerializeAsString());
}

Status PlanDrops(const pb::Record& record, const Frontier& applied, const Frontier& floor,
                 const Frontier& stated, replication::LocalStore* store,
                 std::vector<replication::StoreWrite>* writes) {
  const auto cancel = [&](Table table, const pb::Reference& reference) -> Status {
    Bytes key = ReferenceKey(table, IdOf(reference), RefOf(reference));
    KVFS_ASSIGN_OR_RETURN(const bool is_queued, store->Contains(key));
    if (is_queued) {
      writes->push_back(WriteOf(std::move(key), std::nullopt));
    }
    return Status::Ok();
  };
  // A queued drop must not remove a reference that has been put again.
  for (const pb::Reference& put : record.puts()) {
    KVFS_RETURN_IF_ERROR(cancel(Table::kDrop, put));
  }
  if (record.drops().empty()) {
    return Status::Ok();
  }
  // A member that has the record also has its dependencies, and its actor's earlier records.
  Counts concurrent = Ahead(Ahead(applied, floor), replication::FromProto(record.deps()));
  concurrent = Ahead(concurrent, stated);
  concurrent.erase(record.actor());
  for (const pb::Reference& reference : record.drops()) {
    KVFS_RETURN_IF_ERROR(cancel(Table::kMissing, reference));
    pb::PendingDrop drop;
    *drop.mutable_reference() = reference;
    drop.set_actor(record.actor());
    drop.set_counter(record.counter());
    if (record.has_drop_guard()) {
      *drop.mutable_guard() = record.drop_guard();
    }
    writes->push_back(QueueDrop(std::move(drop), concurrent));
  }
  return Status::Ok();
}

void GuardDrops(const replication::Txn& txn, pb::Record* record) {
  if (record->drops().empty() || txn.asserts.empty() ||
      txn.asserts[0].kind != replication::Assert::Kind::kVersion) {
    return;
  }
  pb::DropGuard* const guard = record->mutable_drop_guard();
  guard->set_ck(txn.asserts[0].ck);
  guard->set_version_high(txn.asserts[0].version.high);
  guard->set_version_low(txn.asserts[0].version.low);
}

Status PlanMissing(const pb::Record& record, replication::LocalStore* store,
                   std::vector<replication::ChunkChange>* chunks,
                   std::vector<replication::StoreWrite>* writes) {
  std::set<replication::ChunkId> absent;
  for (const pb::Reference& put : record.puts()) {
    KVFS_ASSIGN_OR_RETURN(const bool is_here,
                          store->Contains(replication::ChunkDataKey(IdOf(put))));
    if (!is_here) {
      absent.insert(IdOf(put));
      pb::PendingDrop missing;
      *missing.mutable_reference() = put;
      *missing.mutable_stamp() = record.put_stamp();
      writes->push_back(WriteOf(ReferenceKey(Table::kMissing, IdOf(put), RefOf(put)),
                                missing.SerializeAsString()));
    }
  }
  std::erase_if(*chunks, [&](const auto& chunk) { return absent.contains(chunk.id); });
  return Status::Ok();
}

Status SkipAbsent(replication::LocalStore* store, std::vector<replication::ChunkChange>* chunks) {
  Status failure;
  std::erase_if(*chunks, [&](const replication::ChunkChange& chunk) {
    const Result<bool> is_here =
        chunk.data.has_value() ? true : store->Contains(replication::ChunkDataKey(chunk.id));
    if (!is_here.ok()) {
      failure = is_here.status();
      return false;
    }
    return !*is_here;
  });
  return failure;
}

Bytes SurvivorKey(const pb::PendingDrop& drop) {
  return ReferenceKey(Table::kDrop, IdOf(drop.reference()), RefOf(drop.reference())) + 's';
}

bool IsSurvivorKey(ByteView key) {
  static const size_t kDropKeyBytes = ReferenceKey(Table::kDrop, {}, {}).size();
  return key.size() > kDropKeyBytes;
}

}  // namespace kvfs::journal
