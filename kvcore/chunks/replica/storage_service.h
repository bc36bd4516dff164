// StorageService: answers what clients ask of a node beside transactions: chunks, lines of the
// work index that are due, room, and that everything be durable. Borrowed parts, no state;
// thread-safe.
#pragma once

#include "kvcore/model/peers.h"
#include "kvcore/model/realm.h"
#include "kvcore/chunks/replica/chunk_home.h"

namespace kvfs::replication {

class StorageService {
 public:
  StorageService(uint32_t partition_bits, ChunkHome* chunks, LocalStore* store)
      : partition_bits_(partition_bits), chunks_(chunks), store_(store) {}

  static bool Serves(Method method);
  // `realm`: what whoever asks is limited to; it counts for lines of work, and lists of chunks are
  // for nobody who is. Whoever knows a chunk's hash may read it. kInvalidArgument: not a request of
  // ours. Other errors: this node cannot do it now.
  Task<Result<Bytes>> Handle(Method method, Bytes body, Realm realm = {}, uint64_t from = 0);

 private:
  // These two also run the requests that are appended to `request` (pb::Batch).
  Task<Result<Bytes>> Put(pb::PutChunkRequest request);
  Task<Result<Bytes>> Drop(pb::DropChunkRequest request);
  Result<Bytes> DueWork(const Bytes& body, const Realm& realm);
  Result<Bytes> Info(const Bytes& body);

  const uint32_t partition_bits_;
  ChunkHome* const chunks_;
  LocalStore* const store_;
};

}  // namespace kvfs::replication
