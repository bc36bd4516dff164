// PinSet: the pins of this machine, and which files they cover. Borrows the client. Thread-safe.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>

#include "fs/cache/pin_coverage.h"
#include "kvcore/api/content_cache.h"
#include "kvcore/env/async_mutex.h"
#include "kvcore/env/env.h"

namespace kvfs::fs {

class PinSet {
 public:
  PinSet(client::Client* client, env::Env env);

  Status Load();
  // Changes the pins durably, or not at all.
  Task<Status> Update(std::function<void(pb::Pins*)> change);
  // Follows the names of one commit, in memory. Returns whether they concern a pin.
  bool Follow(const std::vector<NameChange>& names);
  // Compares the pins with the tree and saves them. This finds what Follow() was not told, and
  // directories that were made anew.
  Task<Status> Reconcile();
  // Counts how often Reconcile() has changed the pins.
  uint64_t repairs() const { return repairs_; }
  // Makes what Follow() has changed durable.
  Task<Status> Save();
  pb::Pins Get() const;
  bool empty() const { return coverage_.index()->empty(); }

  // These two are as in PinCoverage.
  Task<Result<bool>> Covers(InodeRef ref) { return coverage_.Covers(ref); }
  void ForgetDirectories() { coverage_.ForgetDirectories(); }
  // Returns null if there is no pin.
  std::unique_ptr<client::ContentCache::Forecast> NewForecast() const;

 private:
  // Follows a change of pins_. Requires mutex_.
  void Reindex();
  // Updates the pin's directory, and appends what has become of its name and its inode.
  Task<Status> Inspect(pb::Pin* pin, std::vector<NameChange>* names);

  client::Client* const client_;
  client::ContentCache* const cache_;
  const env::Env env_;
  std::atomic<uint64_t> repairs_{0};
  env::AsyncMutex saving_;
  PinCoverage coverage_;      // has a copy of pins_
  mutable std::mutex mutex_;  // guards the rest
  pb::Pins pins_;
  uint64_t changes_ = 0;  // of pins_
  bool is_saved_ = true;
};

}  // namespace kvfs::fs
