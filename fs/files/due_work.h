// DueWork: goes through the stored jobs that are due, and hands each to its owner. Borrows its
// parts. Thread-safe.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <mutex>
#include <vector>
#include "fs/files/file_manager.h"
#include "fs/files/orphan_reclaimer.h"
#include "fs/model/mount_policy.h"

namespace kvfs::fs {

class DueWork {
 public:
  struct Parts {
    client::Client* client = nullptr;
    env::Clock* clock = nullptr;
    OrphanReclaimer* orphans = nullptr;
    std::function<bool(Ino)> is_held;  // see FileManager::SetHeld()
    std::function<bool(Ino)> is_dirty;
    std::function<Task<Errno>(InodeRef, client::WorkKey)> compact;
    MountPolicy policy{};
  };

  explicit DueWork(Parts parts)
      : parts_(std::move(parts)), replica_(parts_.client->local_replica()) {}

  // As FileManager::RunDueWork() and InterruptWork().
  Task<FsResult<bool>> Run(FileManager::OtherJobs others);
  void Interrupt() { is_interrupted_ = true; }
  // Drops the chunks of a file that was just removed, before they are sent. If it stays open, or
  // this fails, its job does the work.
  Task<void> ReleaseUnsent(InodeRef ref, env::Scheduler* scheduler) const;

 private:
  using Jobs = std::vector<client::WorkItem>;
  // What one Run() has found so far.
  struct Pass {
    std::map<Ino, bool> is_in_sync;  // by directory
    int out_of_sync = 0;
    size_t tried = 0;  // jobs at the head of the index
    Errno first_error;
  };

  // Runs the untried orphan and compaction jobs. Returns whether any got on.
  Task<bool> RunFileJobs(const Jobs* jobs, Pass* pass);
  Task<FsResult<bool>> RunFileJob(const client::WorkItem* job, Pass* pass);
  Task<bool> IsInSync(Ino directory, Pass* pass) const;
  // Sets aside the jobs that wait for an absent machine. Returns how many.
  size_t SetAsideWaiting(const Jobs& jobs);
  // Frees the chunks of orphans whose deletion cannot be sent now.
  Task<Errno> ReleaseUnmergedOrphans();
  // Returns false if the orphan must be looked at again.
  Task<FsResult<bool>> TryRelease(const client::LocalReplica::UnmergedJob* job);

  const Parts parts_;
  client::LocalReplica* const replica_;  // null unless the mount is local-first
  std::atomic<bool> is_interrupted_{false};
  std::mutex mutex_;  // guards the rest
  std::vector<client::LocalReplica::UnmergedJob> unreleased_;
};

}  // namespace kvfs::fs
