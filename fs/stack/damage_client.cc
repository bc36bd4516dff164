#include "fs/stack/damage_client.h"

#include "kvcore/model/keys.h"

namespace kvfs::fs {

Status ChunkDamage(replication::LocalStore* store, const replication::ChunkId& id) {
  const Status read = store->Get(replication::ChunkDataKey(id)).status();
  return read.code() == Code::kCorruption ? read : Status::Ok();
}

Task<Result<Bytes>> DamageClient::ReadChunk(replication::ChunkId id, uint64_t offset,
                                            uint64_t size) {
  Result<Bytes> bytes = co_await base()->ReadChunk(id, offset, size);
  // The error may be that of another machine, which was asked afterwards.
  if (!bytes.ok()) {
    if (const Status damage = ChunkDamage(store_, id); !damage.ok()) {
      on_damage_(id, damage);
    }
  }
  co_return bytes;
}

}  // namespace kvfs::fs
