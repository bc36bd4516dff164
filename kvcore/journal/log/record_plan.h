// Plans the writes that add one record to the local journal, and turns a transaction into part of
// a record. Reads the store and never writes; the caller holds the locks of the keys and chunks.
#pragma once

#include <optional>
#include <vector>

#include "kvcore/journal/log/key_view.h"
#include "kvcore/model/chunk_plan.h"

namespace kvfs::journal {

// One transaction, planned on a view.
struct PlannedTxn {
  std::optional<size_t> failed_assert;  // if set, nothing else is
  pb::KeyChange change;                 // without items if the transaction changes nothing
  std::vector<PendingItem> before;      // one for each item of `change`
  // The latest trunk state that the items of the transaction build on. The authors of pending items
  // may have seen a later one than this node has.
  replication::PkState basis;
};

Result<PlannedTxn> PlanTransaction(const replication::Txn& txn, const KeyView& view);

// Appends the writes of the record's pending items and index entry for one key. `before` has the
// present pending item for each of the key's changes; `unpruned` is the key's present frontier.
void PlanKey(const pb::Record& record, const pb::KeyChange& key, std::vector<PendingItem> before,
             Frontier unpruned, std::vector<replication::StoreWrite>* writes);

// Appends the writes that queue the record's drops. A put cancels the queued drop of the same
// reference, because the chunk is in use again; a drop ends the search for a missing chunk.
Status PlanDrops(const pb::Record& record, replication::LocalStore* store,
                 std::vector<replication::StoreWrite>* writes);

// A commit that writes nothing cannot conflict with a concurrent one that needs the chunks. Its
// precondition is therefore checked again when the drops are carried out.
void GuardDrops(const replication::Txn& txn, pb::Record* record);

// Appends the writes that note the record's chunks that this node lacks, and removes those from
// `chunks`.
Status PlanMissing(const pb::Record& record, replication::LocalStore* store,
                   std::vector<replication::ChunkChange>* chunks,
                   std::vector<replication::StoreWrite>* writes);

// Removes the chunks that neither bring their bytes nor are in the store.
Status SkipAbsent(replication::LocalStore* store, std::vector<replication::ChunkChange>* chunks);

}  // namespace kvfs::journal
