// HandleTable: the open files behind the numbers that the kernel holds.
//
// Owned by the Vfs. Thread-safe: sharded by number. An entry stays alive while
// somebody uses it, also after its release.
#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <unordered_map>
#include <utility>
#include <vector>

#include "fs/model/posix.h"
#include "fs/model/types.h"
#include "fs/files/file_manager.h"
#include "fs/history/restore/write_bursts.h"

namespace kvfs::fs {

struct OpenFile {
  InodeRef ref;
  FileHandle file = 0;  // of the FileManager
  int flags = 0;        // of open(2)
  uint32_t opener = 0;  // its thread
  // It was opened for writing during a hold, and without O_TRUNC.
  bool found_hold = false;

  bool is_for_writing() const { return (flags & O_ACCMODE) != O_RDONLY; }

  std::atomic<bool> has_read = false;
  std::atomic<bool> has_written = false;
  // The kernel's size of the file is too large, so its offsets say nothing about missing parts.
  std::atomic<bool> appends_beyond_end = false;
  std::atomic<bool> is_stale = false;      // set by LockFence, and never cleared
  std::atomic<int> writes = 0;             // under way; each is counted before it tests `is_stale`
  std::atomic<bool> is_wal_index = false;  // the `-shm` file of a SQLite database in use
  std::atomic<bool> is_wal = false;        // its `-wal` file
  // It is LMDB's lock file, and the process has asked in vain for the write lock (lmdb_locks.h).
  std::atomic<bool> lacks_lmdb_write_lock = false;
  std::atomic<bool> holds_work = false;  // a write to it is work, if it lies in a unit
  std::atomic<client::HybridTime> worked_at = 0;  // the latest such write
  history::WriteBursts bursts;
};

class HandleTable {
 public:
  uint64_t Add(std::shared_ptr<OpenFile> file) {
    const uint64_t handle = next_.fetch_add(1, std::memory_order_relaxed);
    Shard& shard = shards_[handle % kShards];
    std::lock_guard lock(shard.mutex);
    shard.files.emplace(handle, std::move(file));
    return handle;
  }
  // Null if there is none.
  std::shared_ptr<OpenFile> Find(uint64_t handle) {
    Shard& shard = shards_[handle % kShards];
    std::lock_guard lock(shard.mutex);
    auto it = shard.files.find(handle);
    return it == shard.files.end() ? nullptr : it->second;
  }
  std::shared_ptr<OpenFile> Remove(uint64_t handle) {
    Shard& shard = shards_[handle % kShards];
    std::lock_guard lock(shard.mutex);
    auto it = shard.files.find(handle);
    if (it == shard.files.end()) {
      return nullptr;
    }
    auto file = std::move(it->second);
    shard.files.erase(it);
    return file;
  }
  // Returns the handles of one file, by searching the whole table.
  std::vector<std::shared_ptr<OpenFile>> AllOf(Ino ino) {
    return AllWhere([ino](const OpenFile& file) { return file.ref.ino == ino; });
  }
  template <typename Predicate>
  std::vector<std::shared_ptr<OpenFile>> AllWhere(Predicate is_wanted) {
    std::vector<std::shared_ptr<OpenFile>> found;
    for (Shard& shard : shards_) {
      std::lock_guard lock(shard.mutex);
      for (const auto& [handle, file] : shard.files) {
        if (is_wanted(*file)) {
          found.push_back(file);
        }
      }
    }
    return found;
  }

 private:
  struct Shard {
    std::mutex mutex;  // guards `files`
    std::unordered_map<uint64_t, std::shared_ptr<OpenFile>> files;
  };
  static constexpr size_t kShards = 16;

  std::atomic<uint64_t> next_{1};
  std::array<Shard, kShards> shards_;
};

}  // namespace kvfs::fs
