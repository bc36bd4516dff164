// ShadowStore: the standalone filesystem that holds a mount's machine-local files. The local
// children of the shared directory with inode N lie in its *shadow*, the directory /N here. The
// store is made for the first local name. Thread-safe; changing a shadow or its entries requires
// Lock().
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <mutex>
#include <set>

#include "fs/local/vfs_tree.h"
#include "kvcore/env/async_mutex.h"

namespace kvfs::fs {

class ShadowStore {
 public:
  // Returns the store's client, or null if there is no store and `may_create` is false.
  using Opener = std::function<Task<Result<client::Client*>>(bool may_create)>;
  struct Shadow {
    Attr attr;
    std::string path;  // of the shared directory, when that was last seen
  };

  ShadowStore(VfsOptions options, Opener open, env::Env env, KernelCache* kernel)
      : options_(std::move(options)),
        open_(std::move(open)),
        env_(env),
        kernel_(kernel),
        changing_(env.scheduler) {}

  Task<Errno> Start() { return Open(/*may_create=*/false); }
  Task<Errno> Stop();
  // Null until the store exists.
  Vfs* vfs() const { return started_; }
  // Requires that the store exists.
  client::Client* client() const { return client_; }
  // The same as vfs(), but makes the store if need be. Requires Lock().
  Task<FsResult<Vfs*>> Require();
  auto Lock() { return changing_.Lock(); }

  // Returns the shadow's inode, or 0.
  Ino Find(Ino directory) const;
  std::map<Ino, Shadow> shadows() const;
  // Changes with each call of Refresh().
  uint64_t version() const { return version_; }
  // Returns the shared directory of a shadow, or 0.
  Ino DirectoryOf(Ino shadow) const;
  // Adds what the local children mean for a shared directory's link count and times.
  void Overlay(Attr* directory) const;

  // Returns the shadow, with what new names inherit from the directory. Makes it if need be.
  Task<FsResult<Ino>> Prepare(const Attr* directory, std::string path, Bytes default_acl);
  // Follows a change of the shadow's entries.
  Task<Errno> Refresh(Ino directory);
  Task<Errno> SetPath(Ino directory, std::string path);
  // Removes the shadow, if there is one. Fails with ENOTEMPTY.
  Task<Errno> Remove(Ino directory);

  // A shadow that history may know, and the last path of its directory.
  using Place = std::pair<Ino, std::string>;
  // Returns those of the present shadows and of the removed ones.
  std::set<Place> places() const;
  // Returns the path of one of them, or "?".
  std::string PathOf(Ino directory) const;
  // Sets the period of the local files' history, also for a store that is yet to be made. Requires
  // Lock().
  Task<Errno> SetHistoryPeriod(int64_t keep_micros);

 private:
  Task<Errno> Open(bool may_create);
  void Add(Ino directory, Shadow shadow);
  Task<Errno> ApplyHistoryPeriod();
  // Keeps an empty shadow under another name, so that its path stays known.
  Task<Errno> Retire(Ino directory);
  Task<Errno> ExpireRetired();

  const VfsOptions options_;
  const Opener open_;
  const env::Env env_;
  KernelCache* const kernel_;
  env::AsyncMutex changing_;
  client::Client* client_ = nullptr;
  std::unique_ptr<Vfs> vfs_;
  std::atomic<Vfs*> started_{nullptr};
  std::atomic<uint64_t> version_{0};
  int64_t keep_micros_ = 0;  // guarded by changing_

  mutable std::mutex mutex_;        // guards the rest
  std::map<Ino, Shadow> shadows_;   // by shared directory; each counts one lookup
  std::map<Ino, Ino> directories_;  // the reverse
  std::map<std::pair<int64_t, Ino>, std::string> retired_;  // paths, by wall time and directory
};

}  // namespace kvfs::fs
