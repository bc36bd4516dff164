// LateDeletions: erases from this node the files that were deleted before it joined, and that it
// has got nevertheless, because the deletion arrived after them (doc/design/local-first.md). They
// end as if the deletion had come with the copy of the tree. Thread-safe.
#pragma once

#include <atomic>
#include <functional>
#include <mutex>
#include <set>

#include "kvcore/journal/state/shared.h"

namespace kvfs::journal {

class LateDeletions {
 public:
  // `new_id` returns a number that no actor has.
  LateDeletions(const Shared& shared, std::function<uint64_t()> new_id)
      : shared_(shared), new_id_(std::move(new_id)) {}

  // Has the job run soon if it may have work. Call it after each pass over the queue of drops.
  void Check(bool has_dropped);
  // As in client::LocalReplica.
  void SetOpenFiles(std::function<bool(uint64_t ino)> is_open);

  env::BackgroundJob* job() { return &job_; }

 private:
  enum class Verdict : uint8_t { kKeep, kWait, kErase };

  env::BackgroundJob::Spec JobSpec();
  Task<env::PassResult> RunPass();
  // Returns the listed files whose value is `state`.
  Result<std::vector<client::ChunkRef>> FilesIn(ByteView state) const;
  // Takes the new files out of the tree, the history and the records. Returns whether any has gone.
  Task<Result<bool>> Withhold();
  Task<Result<Verdict>> WithholdFile(client::ChunkRef file);
  bool IsOpen(uint64_t ino);
  // Requires the journal's write lock.
  Status QueueDrops(const client::ChunkRef& file);
  Task<Status> TrimRecords();
  // Erases the withheld files from the disk, and forgets those whose chunks have been dropped.
  Task<Status> EraseFromDisk();

  const Shared shared_;
  const std::function<uint64_t()> new_id_;
  std::mutex mutex_;  // guards the next
  std::function<bool(uint64_t)> is_open_;
  std::atomic<uint64_t> seen_count_{UINT64_MAX};  // Journal::late_count()
  std::atomic<bool> awaits_drops_{false};
  bool has_garbage_ = true;  // an earlier process may have left some; only the job uses it
  env::BackgroundJob job_{shared_.scheduler, shared_.jobs, JobSpec()};
};

}  // namespace kvfs::journal
