// Plans the writes that one record makes to the queues of chunks. Reads the store and never writes;
// the caller holds the locks of the chunks.
#pragma once

#include <vector>

#include "kvcore/journal/log/frontier.h"
#include "kvcore/journal/log/record.h"
#include "kvcore/model/chunk_plan.h"
#include "kvcore/model/local_store.h"

namespace kvfs::journal {

// Returns the records that a drop has to wait for. A member that lacks any of them may still show a
// version with the chunk.
Counts RecordsOf(const pb::PendingDrop& drop);
// Returns the write that queues a drop. `earlier` must have all unsettled records that this node
// has applied, except those that the drop's record depends on. Any of them may have replaced
// another version with the chunk, and the queue does not tell which: a put erases the entry, and
// ReferenceKeeper makes none while some content names the chunk.
replication::StoreWrite QueueDrop(pb::PendingDrop drop, const Counts& earlier);

// Appends the writes that queue the record's drops. A put cancels the queued drop of the same
// reference, because the chunk is in use again; a drop ends the search for a missing chunk.
// `applied` and `floor` are the journal's, before the record. `stated` are dependencies that
// earlier records of its actor have named.
Status PlanDrops(const pb::Record& record, const Frontier& applied, const Frontier& floor,
                 const Frontier& stated, replication::LocalStore* store,
                 std::vector<replication::StoreWrite>* writes);

// Marks the drops of a commit that only checks a deleted file's version. They are carried out
// although the facts still hold that content, unless the file has come back.
void GuardDrops(const replication::Txn& txn, pb::Record* record);

// Appends the writes that note the record's chunks that this node lacks, and removes those from
// `chunks`.
Status PlanMissing(const pb::Record& record, replication::LocalStore* store,
                   std::vector<replication::ChunkChange>* chunks,
                   std::vector<replication::StoreWrite>* writes);

// Removes the chunks that neither bring their bytes nor are in the store.
Status SkipAbsent(replication::LocalStore* store, std::vector<replication::ChunkChange>* chunks);

// A *survivor* is a reference that a concurrent version has kept from its drop. A member that had
// carried out that drop lacks the chunk until it has fetched it again, and may build on the version
// meanwhile. Its report of that can be lost, so the next drop of a survivor waits until it is
// settled. The first drop stays in the queue as the note of that, under this key.
Bytes SurvivorKey(const pb::PendingDrop& drop);
// For a key of Table::kDrop.
bool IsSurvivorKey(ByteView key);

}  // namespace kvfs::journal
