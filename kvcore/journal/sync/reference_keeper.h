// ReferenceKeeper: keeps this node's chunk references in line with the
// contents that its facts hold. Each node does that for itself, and writes no record for it.
//
// The drops of a record are only candidates, since a concurrent version may still name the chunk.
// And where contents meet, are copied or come back, the record's lists are incomplete, so it leaves
// a *content job*: the keeper then adds the references that the file lacks, and makes candidates of
// what it no longer names. One task uses it.
#pragma once

#include "kvcore/journal/sync/chunk_fetcher.h"

namespace kvfs::journal {

class ReferenceKeeper {
 public:
  ReferenceKeeper(const Shared& shared, ChunkFetcher* fetcher)
      : shared_(shared), fetcher_(fetcher) {}

  // Goes through the content jobs once. Returns whether there were any, or why a chunk is still
  // missing.
  Task<Result<bool>> Process();

  enum class Need : uint8_t {
    kNone,
    kNamed,    // by a content, whose own end will make it a candidate again
    kUnknown,  // ask again after Process()
  };
  // Returns whether a candidate is still needed. Requires the journal's write lock.
  Result<Need> NeedOf(const pb::PendingDrop& drop) const;
  // Returns false only if no content of the file names the chunk. Any thread may call it.
  Result<bool> MayName(const client::ChunkDrop& chunk) const;

 private:
  using Chunks = std::vector<client::ChunkDrop>;

  // Fails with kNotFound if this node lacks the chunk.
  Result<Chunks> ChunksBelow(const client::ChunkDrop& node) const;
  Result<Need> Find(const client::ChunkDrop& wanted, const Chunks& tops) const;
  // Adds the references to the chunks that are here. With `fetches`, also gets the others.
  Task<Status> Adopt(const pb::ContentJob* job, bool fetches);
  Task<Status> Refer(client::ChunkDrop chunk, bool fetches);
  Task<Status> Release(const pb::ContentJob* job);
  Task<Result<bool>> RunJobs(bool fetches);

  const Shared shared_;
  ChunkFetcher* const fetcher_;
  // Journal::content_job_count() when all jobs had last added their references, and had ended.
  std::optional<uint64_t> adopted_at_;
  std::optional<uint64_t> idle_at_;
};

}  // namespace kvfs::journal
