// ReferenceKeeper: keeps this node's chunk references in line with the
// contents that its facts hold. Each node does that for itself, and writes no record for it.
//
// The drops of a record are only candidates, since a concurrent version may still name the chunk.
// And where contents meet, are copied or come back, the record's lists are incomplete, so it leaves
// a *content job*: the keeper then adds the references that the file lacks, and makes candidates of
// what it no longer names. One task uses it.
#pragma once

#include <set>

#include "kvcore/journal/content/chunk_fetcher.h"
#include "kvcore/journal/content/inline_fetcher.h"

namespace kvfs::journal {

class ReferenceKeeper {
 public:
  ReferenceKeeper(const Shared& shared, ChunkFetcher* fetcher, InlineFetcher* inline_fetcher)
      : shared_(shared), fetcher_(fetcher), inline_fetcher_(inline_fetcher) {}

  // Goes through the content jobs once. Returns whether there were any, or why a chunk is still
  // missing. Content that no member has is no error here; its job stays, in case it comes back.
  Task<Result<bool>> Process();
  // Gives each file with chunks a job, when the node stops being thin. Any task may call it.
  Task<Status> AddJobsForAllFiles();
  // Any thread may call it.
  Fill fill() const;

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
  enum class Fetches : uint8_t { kNothing, kTreeNodes, kAll };

  // Fails with kNotFound if this node lacks the chunk.
  Result<Chunks> ChunksBelow(const client::ChunkDrop& node) const;
  Result<Need> Find(const client::ChunkDrop& wanted, const Chunks& tops) const;
  // Adds the references to the chunks from `tops` down that are here, or that it fetches. Returns
  // false if no reachable member has one of the latter.
  Task<Result<bool>> Adopt(Chunks tops, Fetches fetches);
  // The same for all contents of a file. It fetches no data of a deleted one.
  Task<Result<bool>> AdoptAll(const pb::ContentJob* job, bool fetches);
  Task<Status> Refer(client::ChunkDrop chunk, Fetches fetches);
  Task<Status> Release(const pb::ContentJob* job);
  Task<Result<bool>> RunJobs(bool fetches);
  // Has the waiting jobs run again if a member has come or gone, or their time is over.
  void ResumeWaiting();

  const Shared shared_;
  ChunkFetcher* const fetcher_;
  InlineFetcher* const inline_fetcher_;
  // Journal::content_job_count() when all jobs had last added their references, and had ended.
  std::optional<uint64_t> adopted_at_;
  std::atomic<uint64_t> idle_at_{UINT64_MAX};
  // The keys of the jobs that lack a chunk which no reachable member has. Passes skip them.
  std::set<Bytes> waiting_;
  std::atomic<bool> awaits_absent_{false};  // there are some, and not all members were asked
  std::atomic<uint64_t> waiting_since_{0};  // Progress::connectivity()
  std::vector<env::NodeId> waiting_among_;  // the members then
  int64_t resume_micros_ = 0;
  bool is_first_pass_ = true;
};

}  // namespace kvfs::journal
