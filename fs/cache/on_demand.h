// OnDemand: the part of files on demand that knows files: pinning, evicting, and saying what is on
// this machine (doc/design/local-first.md). Every local-first mount has one. Thread-safe.
#pragma once

#include <functional>
#include <string>

#include "fs/cache/loss_check.h"
#include "fs/cache/prefetcher.h"
#include "kvcore/env/background_job.h"

namespace kvfs::fs {

class OnDemand {
 public:
  struct Parts {
    client::Client* client = nullptr;
    env::Env env;
    env::JobBoard* jobs = nullptr;
    std::function<bool(Ino)> is_dirty;
    std::function<Task<void>(Ino)> drop_pages;
  };
  // Of a file, or summed over a tree.
  struct Presence {
    uint64_t bytes = 0;
    uint64_t absent_bytes = 0;
    uint64_t unsent_bytes = 0;
    bool is_pinned = false;
  };

  explicit OnDemand(Parts parts);

  Task<Status> Start();
  // Ends the running walks. Stop() follows.
  void Interrupt() { job_.Interrupt(); }
  Task<void> Stop();
  void OnChanges(const std::vector<client::Change>& changes);
  // Precedes an open, and counts it as a use. Fails with EACCES if the file is not all here and the
  // thread `pid` may not fetch it.
  Task<Errno> BeforeOpen(InodeRef ref, int flags, int32_t pid);
  // Sets the test for the threads that may not fetch. Call it before the first open.
  void SetNofetch(std::function<bool(int32_t)> is_barred) { is_barred_ = std::move(is_barred); }
  // Call it now and then while the process is active.
  void RunUpkeep();

  Task<Result<Presence>> PresenceOf(std::vector<InodeRef> roots);
  // Returns the value of `user.kvfs.cached`.
  Task<Result<Bytes>> Describe(InodeRef ref);

  Task<Result<bool>> IsPinned(InodeRef ref) { return pins_.Covers(ref); }
  Task<Status> Pin(std::vector<pb::Pin> pins);
  // Removes the pins that have the inode or the name of one of these.
  Task<Status> Unpin(std::vector<pb::Pin> pins);
  // Returns the pins at their present names, as far as those can be looked up.
  Task<pb::Pins> CurrentPins();
  // Evicts the content below `roots`, except what is pinned, unsent or being written. Returns its
  // bytes.
  Task<Result<uint64_t>> Evict(std::vector<InodeRef> roots);
  // Caches the chunks of a file that another copy of it has too, so that they need no transfer.
  // `read` returns a range of that copy, or less.
  Task<Status> Seed(InodeRef ref, std::function<Bytes(uint64_t offset, uint32_t size)> read);
  LossCheck* losses() { return &losses_; }
  Prefetcher* prefetcher() { return &prefetcher_; }

 private:
  void OnCommit(const client::Commit& commit);
  void FollowPins(const TreeEdits& edits);
  void CheckKeptFiles();
  // Saves the pins and the uses after a moment, so that a burst of changes costs one write.
  void SaveSoon();
  Task<env::PassResult> Save();

  const Parts parts_;
  client::ContentCache* const cache_;
  PinSet pins_;
  FileUses uses_;
  ReplacedDirectories replaced_{parts_.client, &uses_};
  Prefetcher prefetcher_;
  LossCheck losses_;
  std::function<bool(int32_t)> is_barred_;
  const client::ContentCache::Policy policy_;
  std::atomic<bool> has_save_failed_{false};
  env::BackgroundJob job_;  // saves the pins and uses
};

}  // namespace kvfs::fs
