#include "fs/rescue/burst_rescue.h"

#include <vector>

#include "fs/tree/filesystem_rules.h"
#include "kvcore/engine/db/db.h"
#include "kvcore/journal/log/burst.h"
#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/log/record_cursor.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/node/store/engine_local_store.h"

namespace kvfs::fs {
namespace {

// Leaves out the jobs.
std::vector<client::Txn> TransactionsOf(const journal::pb::Record& commit) {
  using Kind = client::Write::Kind;
  std::vector<client::Txn> txns;
  for (const journal::pb::KeyChange& key : commit.keys()) {
    client::Txn& txn = txns.emplace_back();
    txn.pk = key.pk();
    for (const journal::pb::ItemChange& item : key.items()) {
      if (!item.ck().starts_with(replication::kPkWorkCk)) {
        txn.writes.push_back({.kind = item.erase() ? Kind::kErase : Kind::kPut,
                              .ck = item.ck(),
                              .value = item.value()});
      }
    }
  }
  return txns;
}

// The rule has admitted each commit on the whole tree, except those of held files. If it refuses
// one now, the tree has lost facts of that file, and the seal would take the file for a new one.
Status AdmitAgain(const journal::TreeStore& tree, const journal::Dot& seal) {
  journal::HeldFiles held(&tree);
  KVFS_RETURN_IF_ERROR(held.Load());
  const auto rule = tree.rules()->NewBurstRule();
  const Bytes table = journal::TablePrefix(journal::Table::kUnsealed);
  const auto rows = tree.store()->Scan(table, replication::PrefixEnd(table));
  if (!rows->Valid() && held.files().empty()) {
    return Status::Corruption("the latest changes are unreadable");
  }
  for (; rows->Valid(); rows->Next()) {
    KVFS_ASSIGN_OR_RETURN(const journal::pb::Record commit, journal::ParseRecord(rows->value()));
    const std::vector<client::Txn> txns = TransactionsOf(commit);
    bool is_admitted = held.files().SoleOwnerOf(txns).has_value();
    if (!is_admitted) {
      KVFS_ASSIGN_OR_RETURN(is_admitted, tree.Ask(rule.get(), txns));
    }
    if (!is_admitted || journal::DotOf(commit) != seal) {
      return Status::Corruption("the files that the latest changes concern are unreadable");
    }
  }
  return rows->status();
}

}  // namespace

Result<journal::pb::Record> SealDamagedBurst(engine::Options options, env::Env env,
                                             const std::string& directory,
                                             journal::pb::Record record) {
  options.read_only = true;
  options.skips_damage = true;
  KVFS_ASSIGN_OR_RETURN(const auto db, engine::Db::Open(options, env, directory));
  node::EngineLocalStore store(db.get());
  const FilesystemRules rules{};
  const journal::TreeStore tree(&store, &rules);
  journal::Burst burst(&tree);
  KVFS_RETURN_IF_ERROR(burst.LoadAsOne(&store));
  KVFS_RETURN_IF_ERROR(AdmitAgain(tree, journal::DotOf(record)));
  KVFS_RETURN_IF_ERROR(burst.PlanSeal(&record).status());
  if (!record.puts().empty()) {
    journal::StampPuts(&record);
  }
  // The totals of an actor never fall. They are only for statistics, so an unreadable one is 0.
  const Result<journal::pb::Record> previous =
      journal::ReadRecord(&store, {record.actor(), record.counter() - 1});
  record.set_bytes(record.ByteSizeLong());
  record.set_total_bytes(record.bytes() + (previous.ok() ? previous->total_bytes() : 0));
  KVFS_RETURN_IF_ERROR(journal::CheckRecord(record));
  return record;
}

}  // namespace kvfs::fs
