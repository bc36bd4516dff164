#include "kvcore/journal/log/entry_check.h"

#include <algorithm>

#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/log/pending_item.h"

namespace kvfs::journal {

namespace {

Status CheckBaseRow(google::protobuf::MessageLite&& message, ByteView value) {
  return message.ParseFromArray(value.data(), static_cast<int>(value.size()))
             ? Status::Ok()
             : Status::Corruption("malformed item from before the conversion");
}

}  // namespace

Result<pb::PendingDrop> ParseDrop(ByteView stored) {
  pb::PendingDrop drop;
  if (!drop.ParseFromArray(stored.data(), static_cast<int>(stored.size()))) {
    return Status::Corruption("malformed chunk drop in the journal");
  }
  KVFS_RETURN_IF_ERROR(CheckReference(drop.reference()));
  return drop;
}

Status CheckEntry(ByteView key, ByteView value) {
  switch (static_cast<Table>(key.size() < 2 ? '\0' : key[1])) {
    case Table::kTreeItem:
    case Table::kTreeJob:
      return versioning::Decode(value).status();
    case Table::kContentJob:
      return pb::ContentJob().ParseFromString(Bytes(value))
                 ? Status::Ok()
                 : Status::Corruption("malformed job in the journal");
    case Table::kBaseItem:
      return CheckBaseRow(pb::BaseItem(), value);
    case Table::kBaseKey:
      return CheckBaseRow(pb::BaseKey(), value);
    case Table::kBaseState:
      return CheckBaseRow(pb::BaseState(), value);
    case Table::kLateFile:
    case Table::kLateSeal:
    case Table::kSalvage:
    case Table::kTreeRow:
      return Status::Ok();  // only client::TreeRules can read it
    case Table::kHead:
    case Table::kFloor:
      return DecodePair(value).status();
    case Table::kDrop:
    case Table::kMissing:
      return ParseDrop(value).status();
    case Table::kUnpruned:
    case Table::kPeer:
    case Table::kTreeCopy:
    case Table::kUnstashing:
      return replication::DecodeCounts(value).status();
    case Table::kPending:
      return DecodePending(value).status();
    case Table::kHeldDrop:
    case Table::kHeldPut:
      return pb::Reference().ParseFromString(Bytes(value))
                 ? Status::Ok()
                 : Status::Corruption("malformed reference of a held file in the journal");
    case Table::kHeldFile:
    case Table::kRescued:
    case Table::kUnfinished:
    case Table::kUnsealed:
      return ParseRecord(value).status();
    case Table::kRecord: {
      KVFS_ASSIGN_OR_RETURN(const pb::Record record, ParseRecord(value));
      return key == RecordKey(DotOf(record))
                 ? Status::Ok()
                 : Status::Corruption("a journal record is stored under the wrong key");
    }
    case Table::kCached:
      return pb::CachedReference().ParseFromString(Bytes(value))
                 ? Status::Ok()
                 : Status::Corruption("malformed entry in the index of the cache");
    case Table::kCacheState:
    case Table::kIndex:
    case Table::kReceipt:
    case Table::kState:
      return Status::Ok();
  }
  return Status::Corruption("unknown table in the journal");
}

}  // namespace kvfs::journal
