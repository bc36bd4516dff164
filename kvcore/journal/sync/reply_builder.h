// ReplyBuilder: fills one reply of the journal stream with records and as few bytes of their chunks
// as will do. It leaves out what a later record drops, and sends differences where it can.
// Borrows its arguments. One task uses it.
#pragma once

#include <map>
#include <set>
#include <utility>
#include <vector>
#include "kvcore/api/local_replica.h"
#include "kvcore/journal/content/reply_packing.h"
#include "kvcore/journal/state/shared.h"

namespace kvfs::journal {

// What the sender remembers of one stream. Losing it only costs bytes.
struct StreamMemory {
  ReplyHistory history;
  std::set<replication::ChunkId> sent;  // lately, as are the next
  std::set<replication::ChunkId> left_out;
  uint64_t unmatched_ino = 0;  // whose latest chunks resembled no base
  uint64_t misses = 0;
};

class ReplyBuilder {
 public:
  ReplyBuilder(const Shared& shared, env::NodeId peer, const pb::FetchRequest* request,
               StreamMemory* memory, const client::LocalReplica::BaseFinder* find_bases);

  // Returns false, and adds nothing, if the reply is full.
  Task<bool> Add(pb::Record record);
  // Adds the bytes of a new chunk if they fit. The peer fetches the rest itself.
  Task<void> AddChunk(const pb::Reference* put);
  pb::FetchReply Finish();

 private:
  bool HasChunk(const pb::Reference& put) const;
  // Whether a later record drops the reference, and the peer should wait for that. Notes it.
  // `file_bytes` is the share of the record that belongs to the put's file.
  bool TrySupersede(const pb::Record& record, const pb::Reference& put, uint64_t file_bytes);
  Task<bool> TryDelta(replication::ChunkRef ref, pb::ChunkData* chunk);
  // Returns what the file had at and beside the position, as far as the peer has that.
  std::vector<replication::ChunkId> ReplacedChunks(replication::ChunkRef ref) const;
  bool PeerHas(const replication::ChunkId& id, const replication::ChunkRef& ref) const;

  const Shared& shared_;
  const env::NodeId peer_;
  replication::LocalStore* const store_;
  const pb::FetchRequest* const request_;
  StreamMemory* const memory_;
  const client::LocalReplica::BaseFinder* const find_bases_;
  const uint64_t max_bytes_;
  const Frontier peer_records_;
  const Frontier horizon_;
  uint64_t bytes_ = 0;
  Frontier superseded_by_;
  // Caches the total bytes of the records that drop a chunk, by actor and counter.
  std::map<std::pair<uint64_t, uint64_t>, uint64_t> dropper_bytes_;
  std::vector<replication::ChunkId> sent_with_record_;
  pb::FetchReply compressible_;
  pb::FetchReply rest_;
};

}  // namespace kvfs::journal
