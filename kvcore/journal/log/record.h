// Journal records: validation and accessors. Pure functions.
#pragma once

#include <vector>

#include "kvcore/journal/log/frontier.h"
#include "kvcore/model/types.h"
#include "kvcore/proto/journal.pb.h"

namespace kvfs::journal {

// A record must fit into one message.
inline constexpr uint64_t kMaxRecordBytes = 12U << 20;

inline Dot DotOf(const pb::Record& record) { return {record.actor(), record.counter()}; }

// Returns kCorruption unless the record is well-formed. The functions below, and all others that
// take a record, require that.
Status CheckRecord(const pb::Record& record);
Result<pb::Record> ParseRecord(ByteView stored);

// Marks its puts as those of a commit with a transaction.
void StampPuts(pb::Record* record);

Status CheckReference(const pb::Reference& reference);
replication::ChunkId IdOf(const pb::Reference& reference);
replication::ChunkRef RefOf(const pb::Reference& reference);
pb::Reference ToReference(const replication::ChunkDrop& chunk);

}  // namespace kvfs::journal
