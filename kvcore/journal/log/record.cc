#include "kvcore/journal/log/record.h"

#include <cstring>

#include "kvcore/chunks/replica/chunk_home.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"

namespace kvfs::journal {
namespace {

// Leaves room for increments, and keeps dots apart from the ids of items with several siblings.
constexpr uint64_t kMaxCounter = uint64_t{1} << 62;
constexpr int kMaxContextActors = 1 << 15;

Status MalformedRecord(const char* what) {
  return Status::Corruption(std::string("malformed journal record: ") + what);
}

// A record can only have seen earlier records of its own actor.
bool IsValidVector(const google::protobuf::RepeatedPtrField<replication::pb::BranchCount>& counts,
                   const Dot& own) {
  for (int i = 0; i < counts.size(); ++i) {
    const auto& one = counts[i];
    if (one.count() == 0 || (i > 0 && counts[i - 1].actor() >= one.actor()) ||
        (one.actor() == own.epoch && one.count() >= own.counter)) {
      return false;
    }
  }
  return counts.size() <= kMaxContextActors;
}

Status CheckKeyChange(const pb::KeyChange& key, const Dot& dot) {
  if (!replication::CheckUserPk(key.pk()).ok()) {
    return MalformedRecord("invalid partition key");
  }
  ByteView previous;
  for (const pb::ItemChange& item : key.items()) {
    const bool is_item =
        replication::CheckUserCk(item.ck()).ok() || replication::DecodePkWorkCk(item.ck()).ok();
    if (!is_item || item.ck() <= previous) {
      return MalformedRecord("invalid clustering key");
    }
    if ((item.erase() && !item.value().empty()) || !IsValidVector(item.context(), dot)) {
      return MalformedRecord("invalid version");
    }
    previous = item.ck();
  }
  return Status::Ok();
}

}  // namespace

Status CheckReference(const pb::Reference& reference) {
  return reference.id().size() == sizeof(replication::ChunkId) && reference.ref().level() <= 0xff
             ? Status::Ok()
             : MalformedRecord("invalid chunk reference");
}

Status CheckRecord(const pb::Record& record) {
  if (record.actor() == 0 || record.counter() == 0 || record.order() < record.counter() ||
      record.order() > kMaxCounter || !IsValidVector(record.deps(), DotOf(record))) {
    return MalformedRecord("invalid counters");
  }
  ByteView previous;
  for (const pb::KeyChange& key : record.keys()) {
    KVFS_RETURN_IF_ERROR(CheckKeyChange(key, DotOf(record)));
    if (key.pk() <= previous) {
      return MalformedRecord("partition keys out of order");
    }
    previous = key.pk();
  }
  for (const auto* references : {&record.puts(), &record.drops()}) {
    for (const pb::Reference& reference : *references) {
      KVFS_RETURN_IF_ERROR(CheckReference(reference));
    }
  }
  return Status::Ok();
}

Result<pb::Record> ParseRecord(ByteView stored) {
  pb::Record record;
  if (!record.ParseFromArray(stored.data(), static_cast<int>(stored.size()))) {
    return MalformedRecord("cannot be parsed");
  }
  KVFS_RETURN_IF_ERROR(CheckRecord(record));
  return record;
}

void StampPuts(pb::Record* record) {
  *record->mutable_put_stamp() = replication::ToProto(replication::PkState{.epoch = {}, .seq = 1});
}

replication::ChunkId IdOf(const pb::Reference& reference) {
  replication::ChunkId id;
  std::memcpy(id.data(), reference.id().data(), id.size());
  return id;
}

replication::ChunkRef RefOf(const pb::Reference& reference) {
  const auto& ref = reference.ref();
  return {ref.home(), ref.ino(), static_cast<uint8_t>(ref.level()), ref.position()};
}

pb::Reference ToReference(const replication::ChunkDrop& chunk) {
  pb::Reference reference;
  reference.set_id(Bytes(AsBytes(chunk.id)));
  *reference.mutable_ref() = replication::ToProto(chunk.ref);
  return reference;
}

}  // namespace kvfs::journal
