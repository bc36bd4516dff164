// OnDemand: the part of files on demand that knows files: pinning, evicting, and saying what is on
// this machine (doc/design/thin-members.md). Every local-first mount has one. Thread-safe.
#pragma once

#include <functional>
#include <string>

#include "fs/vfs/cache/prefetcher.h"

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
  void Interrupt() { stop_.Set(); }
  Task<void> Stop();
  void OnChanges(const std::vector<client::Change>& changes);
  void OnOpen(Ino ino);
  // Call it now and then while the process is active.
  void RunUpkeep();

  Task<Result<Presence>> PresenceOf(std::vector<InodeRef> roots);
  // Returns the value of `user.kvfs.cached`.
  Task<Result<Bytes>> Describe(InodeRef ref);

  Task<Result<bool>> IsPinned(InodeRef ref) { return pins_.Covers(ref); }
  Task<Status> Pin(std::vector<pb::Pin> pins);
  // Removes the pins that have the inode or the name of one of these.
  Task<Status> Unpin(std::vector<pb::Pin> pins);
  pb::Pins pins() const { return pins_.Get(); }
  // Evicts the content below `roots`, except what is pinned, unsent or being written. Returns its
  // bytes.
  Task<Result<uint64_t>> Evict(std::vector<InodeRef> roots);
  Prefetcher* prefetcher() { return &prefetcher_; }

 private:
  void OnCommit(const client::Commit& commit);
  // `value` is null if the item was erased.
  void OnItem(Ino home, ByteView ck, std::optional<ByteView> value);

  const Parts parts_;
  client::ContentCache* const cache_;
  PinSet pins_;
  Prefetcher prefetcher_;
  const client::ContentCache::Policy policy_;
  env::StopFlag stop_;
};

bool IsSamePin(const pb::Pin& a, const pb::Pin& b);

}  // namespace kvfs::fs
