// Plans the transaction that merges journal records into the trunk of one partition key. Reads the
// store and never writes.
#pragma once

#include "kvcore/journal/log/frontier.h"
#include "kvcore/model/local_store.h"
#include "kvcore/replication/merge/branch_merge.h"

namespace kvfs::journal {

// Merges the key's next records within `upto`, in Lamport order, until about `max_bytes` are read.
// Sets `is_complete` if no such record is left afterwards. The store must have all of `upto`.
Result<replication::MergePlan> PlanRecordMerge(replication::LocalStore* store, const Bytes& pk,
                                               const Frontier& upto, uint64_t max_bytes,
                                               const replication::MergeContext& context,
                                               bool* is_complete);

}  // namespace kvfs::journal
