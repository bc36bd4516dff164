// Notifier: invalidates the kernel's caches of a mount.
//
// Invalidating a name waits for the lock of its directory, and dropping pages waits for reads of
// those pages. A request that holds either may wait for the network, so these notifications run on
// worker threads, in order per inode and independently across inodes.
//
// Owned by the FuseMount; the session and the ids are borrowed. Thread-safe. Call Stop while requests are still
// served.
#pragma once

#include <atomic>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "fs/fuse/kernel/fuse_options.h"
#include "fs/fuse/kernel/node_ids.h"
#include "fs/fuse/notify/keyed_workers.h"
#include "fs/mount/coherence/kernel_cache.h"

struct fuse_session;

namespace kvfs::fs {

class Notifier final : public KernelCache {
 public:
  Notifier(fuse_session* session, const FuseOptions& options, std::string mountpoint,
           NodeIds* node_ids);

  // Drops what is queued, calls the pending `done` callbacks and joins the workers.
  void Stop();

  // Returns whether GrowFile works on this kernel, and warns once if not. Probes until one probe is
  // conclusive (grow_probe.h). The mount must be visible and served.
  bool VerifyGrowFile();

  void ForgetName(Ino directory, Bytes name) override;
  bool AfterQueued(const std::function<void()>& done) override;
  void ForgetAttributes(Ino ino) override;
  void ForgetPages(Ino ino, std::function<void()> done) override;
  bool Prune(std::span<const Ino> inodes) override;
  void GrowFile(Ino ino, uint64_t size, std::function<void(bool)> done) override;
  void StatFile(std::string path, std::function<void()> done) override;
  bool VerifySize(Ino ino, const std::vector<std::string>& paths,
                  const std::function<void(bool)>& done) override;
  void ResolvePath(std::string path, Ino directory, std::function<void(bool)> done) override;
  bool SwapDirectories(Ino a, Ino b) override;

 private:
  // An entry of a directory, or with an empty name the pages of an inode.
  using Target = std::pair<Ino, Bytes>;

  // Queues a notification unless it is queued already or the queue is full.
  void PostOnce(Target target);
  // Queues `action` regardless of the bound, which the callers that wait for `done` provide.
  void Post(uint64_t key, std::function<void()> action, std::function<void()> done);
  void Invalidate(const Target& target);
  void Finish(uint64_t number);

  fuse_session* const session_;
  NodeIds* const node_ids_;
  const size_t max_queued_;
  const bool is_shared_;
  const bool keeps_listings_;
  const std::string mountpoint_;
  std::mutex probe_mutex_;                        // guards the next two
  std::function<void(const std::string&)> warn_;  // empty once it has been called
  std::optional<bool> can_grow_files_;
  std::atomic<bool> stopping_{false};
  std::atomic<uint64_t> size_checks_{0};
  std::mutex mutex_;  // guards the next four
  std::set<Target> queued_;
  uint64_t next_number_ = 0;
  std::set<uint64_t> unfinished_;  // the numbers of PostOnce's notifications
  // Each waits for all numbers below its key.
  std::multimap<uint64_t, std::function<void()>> waiters_;
  KeyedWorkers workers_;  // last, so that its threads end first
};

}  // namespace kvfs::fs
