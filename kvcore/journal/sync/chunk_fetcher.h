// ChunkFetcher: brings this node the chunks that journal records refer to. Thread-safe, but only
// one task may call FetchMissing().
#pragma once

#include <map>
#include <optional>
#include <set>

#include "kvcore/journal/sync/shared.h"

namespace kvfs::journal {

// The chunks that came with a reply, by id.
using ReceivedChunks = std::map<Bytes, pb::ChunkData>;

class ChunkFetcher {
 public:
  struct Source {
    env::NodeId peer = 0;
    size_t width = 1;  // concurrent requests
    int64_t timeout_micros = 0;
  };

  explicit ChunkFetcher(const Shared& shared) : shared_(shared) {}

  // Stores the chunks of `record` that this node lacks, one by one, so that a link that fails
  // halfway through a large record loses little. It skips the puts with the indexes `superseded`.
  enum class Outcome : uint8_t {
    kComplete,
    kSkipped,
    kGone,  // the source cannot supply one
  };
  Task<Result<Outcome>> FetchFor(const pb::Record* record, const std::set<uint32_t>* superseded,
                                 ReceivedChunks* received, Source source);

  // Asks all reachable members for the chunks without which records were applied.
  // Returns whether there were any, or why one is still missing.
  Task<Result<bool>> FetchMissing();

 private:
  // Fails with kNotFound if the source lacks the chunk, and with kCorruption if its copy is
  // damaged.
  Task<Status> FetchOne(replication::pb::PutChunkRequest put, std::optional<Dot> record,
                        Source source);
  // Succeeds if the chunk is here now, or no member has it.
  Task<Status> FetchFromAny(pb::PendingDrop missing);

  const Shared shared_;
  std::optional<uint64_t> complete_at_;  // Journal::missing_count() when nothing was missing
};

}  // namespace kvfs::journal
