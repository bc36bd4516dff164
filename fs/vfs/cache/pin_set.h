// PinSet: the pins of this machine, and which files they cover. Borrows the cache. Thread-safe.
#pragma once

#include <functional>
#include <mutex>
#include <set>
#include <unordered_map>

#include "fs/meta/model/inode_store.h"
#include "fs/vfs/cache/pins.pb.h"
#include "kvcore/client/api/content_cache.h"
#include "kvcore/env/async_mutex.h"

namespace kvfs::fs {

class PinSet {
 public:
  PinSet(client::ContentCache* cache, env::Scheduler* scheduler)
      : cache_(cache), saving_(scheduler) {}

  Status Load();
  // Changes the pins durably, or not at all.
  Task<Status> Update(std::function<void(pb::Pins*)> change);
  pb::Pins Get() const;
  bool empty() const;

  // Whether the inode has a pin, or a name in a directory that is covered. One that has not arrived
  // yet goes by its birth directory.
  Task<Result<bool>> Covers(InodeRef ref);
  // Call it after a directory has moved.
  void ForgetDirectories();

 private:
  void Set(pb::Pins pins);
  Task<Result<bool>> CoversDirectory(Ino directory);
  // Returns nullopt if there is no such inode.
  Task<Result<std::optional<std::vector<pb::Link>>>> LinksOf(InodeRef ref);
  bool HasPin(Ino ino, const pb::Link& link) const;

  client::ContentCache* const cache_;
  env::AsyncMutex saving_;
  mutable std::mutex mutex_;  // guards the rest
  pb::Pins pins_;
  std::set<Ino> inodes_;
  std::set<std::pair<Ino, Bytes>> names_;
  std::unordered_map<Ino, bool> directories_;  // results of CoversDirectory()
  uint64_t version_ = 0;                       // rises whenever these are forgotten
};

}  // namespace kvfs::fs
