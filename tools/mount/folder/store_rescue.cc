#include "tools/mount/folder/store_rescue.h"

#include "kvcore/base/hash.h"
#include "kvcore/env/posix/blocking_wait.h"
#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/sync/rescued_records.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/node/store/engine_local_store.h"

namespace kvfs::tools {
namespace {

using env::posix::BlockingWait;

class StoreRescue {
 public:
  explicit StoreRescue(engine::Db* to) : store_(to) {}

  Status Run(engine::Db* from) {
    const auto entries = from->NewIterator({.fill_cache = false});
    for (entries->SeekToFirst(); entries->Valid();) {
      const Bytes key(entries->key());
      const ByteView value = entries->value();
      if (entries->status().ok()) {
        KVFS_RETURN_IF_ERROR(Take(key, value));
        entries->Next();
      } else {  // a large value is damaged
        entries->Seek(key + '\0');
      }
    }
    return entries->status();
  }

 private:
  Status Put(Bytes key, Bytes value) {
    KVFS_RETURN_IF_ERROR(BlockingWait(store_.Admit(value.size())));
    return store_.Apply({replication::WriteOf(std::move(key), std::move(value))}, {}).status();
  }

  Status Take(const Bytes& key, ByteView value) {
    if (key.starts_with(journal::TablePrefix(journal::Table::kRecord))) {
      const Result<journal::pb::Record> record = journal::ParseRecord(value);
      const bool is_usable = record.ok() && record->is_for_tree();
      return is_usable ? Put(journal::RescuedKey(*record), Bytes(value)) : Status::Ok();
    }
    if (key == journal::CacheStateKey(journal::CacheState::kPins)) {
      return Put(key, Bytes(value));
    }
    const auto parsed = replication::ParseKey(key, /*check_place=*/false);
    if (parsed.ok() && parsed->kind == replication::KeyKind::kChunkData) {
      id_ = Sha256(value);
      unreferenced_ = Bytes(value);
      return Status::Ok();
    }
    // The references follow their bytes. A chunk that only history holds stays behind.
    const auto [first, end] = replication::ChunkRefRange(id_);
    if (key < first || key >= end || key == replication::ChunkHoldKey(id_)) {
      return Status::Ok();
    }
    if (unreferenced_.has_value()) {
      KVFS_RETURN_IF_ERROR(Put(replication::ChunkDataKey(id_), std::move(*unreferenced_)));
      unreferenced_.reset();
    }
    return Put(key, Bytes(value));
  }

  node::EngineLocalStore store_;
  replication::ChunkId id_{};          // of the last chunk that was read
  std::optional<Bytes> unreferenced_;  // its bytes, until they are written
};

}  // namespace

Result<std::string> RescueStore(engine::Options options, env::Env env, const std::string& from,
                                const std::string& to) {
  KVFS_ASSIGN_OR_RETURN(const auto fresh, engine::Db::Open(options, env, to));
  options.read_only = true;
  options.skips_damage = true;
  const auto damaged = engine::Db::Open(options, env, from);
  if (damaged.status().code() == Code::kCorruption) {
    return damaged.status().message();
  }
  KVFS_RETURN_IF_ERROR(damaged.status());
  KVFS_RETURN_IF_ERROR(StoreRescue(fresh.get()).Run(damaged->get()));
  KVFS_RETURN_IF_ERROR(BlockingWait(fresh->Sync(fresh->LastPosition())));
  return std::string();
}

}  // namespace kvfs::tools
