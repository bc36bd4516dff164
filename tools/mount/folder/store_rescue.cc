#include "tools/mount/folder/store_rescue.h"

#include "kvcore/base/hash.h"
#include "kvcore/env/posix/blocking_wait.h"
#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/sync/rescued_records.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/node/store/engine_local_store.h"
#include "tools/mount/folder/damaged_engine.h"

namespace kvfs::tools {
namespace {

using env::posix::BlockingWait;

bool HasKind(ByteView key, replication::KeyKind kind) {
  const auto parsed = replication::ParseKey(key, /*check_place=*/false);
  return parsed.ok() && parsed->kind == kind;
}

// Only chunks are stored as blobs, which come without a key.
bool IsChunk(ByteView key) { return key.empty() || HasKind(key, replication::KeyKind::kChunkData); }

class StoreRescue {
 public:
  explicit StoreRescue(engine::Db* to) : store_(to) {}

  Status Put(ByteView key, ByteView value) {
    return Write(replication::WriteOf(Bytes(key), Bytes(value)), value.size());
  }

  // Ignores other keys.
  Status TakeRecord(ByteView key, ByteView value) {
    if (!key.starts_with(journal::TablePrefix(journal::Table::kRecord))) {
      return Status::Ok();
    }
    const Result<journal::pb::Record> record = journal::ParseRecord(value);
    const bool is_usable = record.ok() && record->is_for_tree();
    return is_usable ? Put(journal::RescuedKey(*record), value) : Status::Ok();
  }

  // Needs the keys in order, because the references follow their bytes. A chunk that only history
  // holds stays behind.
  Status TakeReferencedChunk(ByteView key, ByteView value) {
    if (IsChunk(key)) {
      id_ = Sha256(value);
      unreferenced_ = Bytes(value);
      return Status::Ok();
    }
    const auto [first, end] = replication::ChunkRefRange(id_);
    if (key < first || key >= end || key == replication::ChunkHoldKey(id_)) {
      return Status::Ok();
    }
    if (unreferenced_.has_value()) {
      KVFS_RETURN_IF_ERROR(PutChunk(id_, *unreferenced_));
      unreferenced_.reset();
    }
    return Put(key, value);
  }

  // A chunk is named by its bytes, so it needs no key. The file that names it adds the reference
  // later. If no file does, nothing ever frees it, and so it is taken only if it may be the last.
  Status TakeLooseChunk(ByteView key, ByteView value, const IsChunkElsewhere& is_elsewhere) {
    if (!IsChunk(key)) {
      return Status::Ok();
    }
    const replication::ChunkId id = Sha256(value);
    KVFS_ASSIGN_OR_RETURN(const bool is_here, store_.Contains(replication::ChunkDataKey(id)));
    return is_here || is_elsewhere(id) ? Status::Ok() : PutChunk(id, value);
  }

  Status Sync() { return BlockingWait(store_.Sync(store_.LastPosition())); }

 private:
  Status Write(replication::StoreWrite write, uint64_t bytes) {
    KVFS_RETURN_IF_ERROR(BlockingWait(store_.Admit(bytes)));
    return store_.Apply({std::move(write)}, {}).status();
  }

  Status PutChunk(const replication::ChunkId& id, ByteView bytes) {
    replication::StoreWrite write;
    write.kind = replication::StoreWrite::Kind::kPutLarge;
    write.key = replication::ChunkDataKey(id);
    write.large = bytes;
    return Write(std::move(write), bytes.size());
  }

  node::EngineLocalStore store_;
  replication::ChunkId id_{};          // of the last chunk that was read
  std::optional<Bytes> unreferenced_;  // its bytes, until they are written
};

}  // namespace

Status RescueStore(const engine::Options& options, env::Env env, const std::string& from,
                   const std::string& to, const IsChunkElsewhere& is_elsewhere) {
  KVFS_ASSIGN_OR_RETURN(const auto fresh, engine::Db::Open(options, env, to));
  StoreRescue rescue(fresh.get());
  const auto take_key = [&rescue](ByteView key, ByteView value) {
    if (key == journal::CacheStateKey(journal::CacheState::kPins)) {
      return rescue.Put(key, value);
    }
    KVFS_RETURN_IF_ERROR(rescue.TakeRecord(key, value));
    return rescue.TakeReferencedChunk(key, value);
  };
  KVFS_ASSIGN_OR_RETURN(const std::string obstacle,
                        ForEachReadableKey(options, env, from, take_key));
  const auto take_value = [&](ByteView key, ByteView value) {
    if (!obstacle.empty()) {
      KVFS_RETURN_IF_ERROR(rescue.TakeRecord(key, value));
    }
    return rescue.TakeLooseChunk(key, value, is_elsewhere);
  };
  KVFS_ASSIGN_OR_RETURN(const bool has_lost_keys, HasLostKeys(options, env, from));
  if (has_lost_keys) {
    KVFS_RETURN_IF_ERROR(ForEachStoredValue(options, env, from, take_value));
  }
  return rescue.Sync();
}

Status RescueItems(const engine::Options& options, env::Env env, const std::string& from,
                   const std::string& to) {
  KVFS_ASSIGN_OR_RETURN(const auto fresh, engine::Db::Open(options, env, to));
  StoreRescue rescue(fresh.get());
  const auto take_item = [&rescue](ByteView key, ByteView value) {
    return HasKind(key, replication::KeyKind::kItem) ? rescue.Put(key, value) : Status::Ok();
  };
  KVFS_ASSIGN_OR_RETURN(const std::string obstacle,
                        ForEachReadableKey(options, env, from, take_item));
  if (!obstacle.empty()) {
    return Status::Corruption(obstacle);
  }
  const IsChunkElsewhere never = [](const replication::ChunkId& /*id*/) { return false; };
  KVFS_RETURN_IF_ERROR(ForEachStoredValue(options, env, from, [&](ByteView key, ByteView value) {
    return rescue.TakeLooseChunk(key, value, never);
  }));
  return rescue.Sync();
}

}  // namespace kvfs::tools
