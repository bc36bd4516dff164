// ChunkFetcher: brings this node the chunks that journal records refer to. Thread-safe, but only
// one task may call FetchMissing().
#pragma once

#include <map>
#include <optional>
#include <set>

#include "kvcore/journal/state/shared.h"

namespace kvfs::journal {

// A reply, arranged for applying its records.
struct Received {
  // Borrows the reply, and takes its chunks.
  explicit Received(pb::FetchReply* from);

  pb::FetchReply* reply;
  std::map<Bytes, pb::ChunkData> chunks;               // by id
  std::set<std::pair<uint32_t, uint32_t>> superseded;  // indexes of a record and its put
};

// Returns the chunk with this id from a vault, or kNotFound.
using ChunkReading = std::function<Task<Result<Bytes>>(Bytes id)>;

class ChunkFetcher {
 public:
  struct Source {
    env::NodeId peer = 0;
    size_t width = 1;  // concurrent requests
    int64_t timeout_micros = 0;
    const ChunkReading* vault = nullptr;  // if set, it takes the place of the peer
  };
  // The vaults of this node.
  struct Fallback {
    std::function<bool()> exists;
    ChunkReading read;
  };

  // Whether a thin member wants the change of a file that begins with this reference.
  using Filter = std::function<Task<bool>(replication::ChunkRef)>;

  ChunkFetcher(const Shared& shared, Filter is_wanted, Fallback fallback)
      : shared_(shared), is_wanted_(std::move(is_wanted)), fallback_(std::move(fallback)) {}

  enum class Outcome : uint8_t {
    kComplete,
    kSkipped,
    kGone,  // the source cannot supply one
  };
  // Stores the chunks of a record that this node lacks, one by one, so that a link that fails
  // halfway through a large record loses little. It skips superseded puts.
  Task<Result<Outcome>> FetchFor(Received* received, int index, Source source);

  // Asks all reachable members for the chunks without which records were applied.
  // Returns whether there were any, or why one is still missing. One that none of them has is left
  // to a content job.
  Task<Result<bool>> FetchMissing();
  bool is_complete() const { return complete_at_ == shared_.journal->missing_count(); }
  // Counts the chunks that this process has stored.
  uint64_t fetched_bytes() const { return fetched_bytes_; }
  // Fails with kNotFound if no reachable member and no vault has the chunk.
  Task<Status> FetchFromAny(pb::PendingDrop missing);

 private:
  struct Lacked {
    const pb::Record* record = nullptr;
    const pb::Reference* put = nullptr;
    pb::ChunkData sent{};  // empty if it was not in the reply
  };
  // Appends what there is to store for a record. Returns the outcome if all of that arrives.
  Task<Result<Outcome>> FindLacked(Received* received, int index, bool only_data,
                                   std::vector<Lacked>* lacked);
  // Returns the chunk, as a delta if possible. It has no data if the source cannot supply it so.
  Task<Result<pb::ChunkData>> AskFor(const pb::Reference* put, Source source);
  // Fails with kNotFound if the source lacks the chunk, and with kCorruption if its copy is
  // damaged.
  Task<Status> FetchOne(replication::pb::PutChunkRequest put, std::optional<Dot> record,
                        Source source);

  const Shared shared_;
  const Filter is_wanted_;
  const Fallback fallback_;
  std::atomic<uint64_t> fetched_bytes_{0};
  std::atomic<uint64_t> complete_at_{
      UINT64_MAX};  // Journal::missing_count() when nothing was missing
};

}  // namespace kvfs::journal
