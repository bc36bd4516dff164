// PinSet: the pins of this machine, and which files they cover. Borrows the client. Thread-safe.
#pragma once

#include <atomic>
#include <functional>
#include <mutex>
#include <set>
#include <unordered_map>

#include "fs/cache/pin_moves.h"
#include "fs/model/inode_store.h"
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
  bool empty() const;

  // Whether the inode has a pin, or a name in a directory that is covered. One that has not arrived
  // yet goes by its birth directory.
  Task<Result<bool>> Covers(InodeRef ref);
  // Call it after a directory has moved.
  void ForgetDirectories();

 private:
  // Follows a change of pins_. Requires mutex_.
  void Reindex();
  // Updates the pin's directory, and appends what has become of its name and its inode.
  Task<Status> Inspect(pb::Pin* pin, std::vector<NameChange>* names);
  Task<Result<bool>> CoversDirectory(Ino directory);
  // Returns nullopt if there is no such inode. `or_last` adds the last name of a deleted file.
  Task<Result<std::optional<std::vector<pb::Link>>>> LinksOf(InodeRef ref, bool or_last = false);
  bool HasPin(Ino ino, const pb::Link& link) const;

  client::Client* const client_;
  client::ContentCache* const cache_;
  const env::Env env_;
  std::atomic<uint64_t> repairs_{0};
  env::AsyncMutex saving_;
  mutable std::mutex mutex_;  // guards the rest
  pb::Pins pins_;
  uint64_t changes_ = 0;  // of pins_
  bool is_saved_ = true;
  std::set<Ino> inodes_;
  std::set<std::pair<Ino, Bytes>> names_;
  std::unordered_map<Ino, bool> directories_;  // results of CoversDirectory()
  uint64_t version_ = 0;                       // rises whenever these are forgotten
};

}  // namespace kvfs::fs
