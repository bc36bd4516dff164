// LossCheck: finds the files whose content no machine has, and reports them as a failing job for as
// long as they exist. A full machine checks all files after it has copied the tree and whenever the
// members change. A thin one checks those that it has failed to read. A new full machine also
// reports what only absent machines have. Borrows its arguments. Thread-safe.
#pragma once

#include <map>
#include <mutex>
#include <optional>

#include "fs/cache/content_walk.h"
#include "fs/cache/pin_set.h"
#include "kvcore/env/background_job.h"

namespace kvfs::fs {

class LossCheck {
 public:
  // `state` stores the results.
  LossCheck(client::Client* client, env::Env env, env::JobBoard* jobs, PinSet* state);

  // Call it once `state` is loaded.
  void Start();
  void Check(InodeRef file);
  void CheckAll();
  // Schedules a pass if one is due. Call it now and then while the process is active.
  void Resume();
  Task<void> Stop() { return job_.Stop(); }

  struct Listing {
    std::vector<std::string> paths;  // sorted
    bool has_more = false;
  };
  // Runs a pass, and returns its findings. Fails with kBusy while a new machine is fetching
  // content.
  Task<Result<Listing>> List();

 private:
  // The finding holds while none of these changes.
  struct Loss {
    Ino home = 0;
    client::VersionId version{};
    uint64_t connectivity = 0;
    client::ChunkId chunk{};  // is not here
  };

  // These two require mutex_.
  bool NeedsWalk() const;
  void Schedule();
  Task<env::PassResult> RunPass();
  Task<Status> Recheck(std::map<Ino, Ino> suspects);
  Task<Status> Walk();
  // Adds the file to lost_, or removes it. Fails with kUnavailable if an absent machine may have
  // its content.
  Task<Status> Examine(const LoadedInode* file);
  Task<Status> Save();
  Task<std::string> PathOf(InodeRef file);
  // Returns the error that describes lost_.
  Task<Status> Describe();

  client::Client* const client_;
  client::LocalReplica* const replica_;
  const env::Env env_;
  env::JobBoard* const jobs_;
  PinSet* const state_;
  env::AsyncMutex running_;
  env::BackgroundJob job_;
  std::map<Ino, Loss> lost_;  // guarded by running_

  mutable std::mutex mutex_;     // guards the rest
  std::map<Ino, Ino> suspects_;  // -> birth directory
  uint64_t checked_ = 0;         // the keepers' digest at the latest complete walk, or 0
  size_t lost_count_ = 0;
  bool has_failed_ = false;   // the latest pass, for another reason than an absent machine
  int64_t pause_micros_ = 0;  // before the next pass
  uint64_t stuck_at_ = 0;     // the connectivity at which the latest pass missed a machine
  int64_t retry_micros_ = 0;  // when that is tried again although no machine has come
};

}  // namespace kvfs::fs
