// FullMembers: reads chunks from the members that hold all content, and has them confirm
// references. Thread-safe.
#pragma once

#include <vector>

#include "kvcore/journal/state/shared.h"

namespace kvfs::journal {

class FullMembers {
 public:
  using Puts = std::vector<replication::pb::PutChunkRequest>;  // without their bytes

  explicit FullMembers(const Shared& shared) : shared_(shared), started_micros_(shared.Now()) {}

  // Returns the reachable peers that are full in all layouts in force, the nearest first.
  std::vector<env::NodeId> Reachable() const;
  // Returns the records that one of them has reported, at any time.
  Frontier Records() const;

  // Returns verified bytes, from a thin member as a last resort. Fails with kNotFound if all full
  // members lack the chunk, and with kUnavailable if one that may have it is unreachable.
  Task<Result<Bytes>> Read(replication::ChunkId id) { return ReadAny(id, 0); }
  // Does the same without transferring the chunk.
  Task<Status> Locate(replication::ChunkId id);
  // Makes the references durable on two full members, or on one if only one takes them. Sends the
  // bytes that they lack. Fails like Read() if this node lacks them too.
  Task<Status> Confirm(const Puts* puts);
  // Whether the file was deleted before a full member joined, so that it must not be handed over.
  Result<bool> IsHiddenFromAny(const client::ChunkRef& file) const;
  // Confirms those of the references that this node holds, so that it may give them up.
  Task<Status> HandOver(std::vector<client::ChunkDrop> chunks);

 private:
  // These two read the first `size` bytes, or all for 0. Only a whole chunk is verified.
  Task<Result<Bytes>> ReadAny(replication::ChunkId id, uint32_t size);
  Task<Result<Bytes>> ReadAt(env::NodeId node, replication::ChunkId id, uint32_t size);
  // Whether the reference has a queued drop whose record all reachable full members have.
  Result<bool> IsKnownAsDropped(const client::ChunkDrop& chunk) const;
  Task<Status> ConfirmAt(env::NodeId node, const Puts* puts);
  Task<Status> Upload(env::NodeId node, replication::pb::PutChunkRequest put);
  // Returns the error for a chunk that so many full members lack.
  Status LackedBy(size_t members) const;

  const Shared shared_;
  const int64_t started_micros_;
};

replication::pb::PutChunkRequest BarePut(const replication::ChunkId& id,
                                         const replication::ChunkRef& ref);

}  // namespace kvfs::journal
