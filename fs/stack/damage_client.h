// DamageClient: a client that notices when a read fails because the chunk is damaged in this
// machine's store. The store itself reports only damaged keys. Thread-safe.
#pragma once

#include <functional>

#include "kvcore/api/forwarding_client.h"
#include "kvcore/model/local_store.h"

namespace kvfs::fs {

// Returns kCorruption if the store has the chunk and cannot read it, and else OK.
Status ChunkDamage(replication::LocalStore* store, const replication::ChunkId& id);

class DamageClient final : public client::ForwardingClient {
 public:
  using Listener = std::function<void(const replication::ChunkId& id, const Status& damage)>;

  // Borrows `base` and the store behind it.
  DamageClient(client::Client* base, replication::LocalStore* store, Listener on_damage)
      : ForwardingClient(base), store_(store), on_damage_(std::move(on_damage)) {}

  Task<Result<Bytes>> ReadChunk(replication::ChunkId id, uint64_t offset, uint64_t size) override;

 private:
  replication::LocalStore* const store_;
  const Listener on_damage_;
};

}  // namespace kvfs::fs
