// NodeIds: the ids by which the kernel names inodes. An inode's id is its number, except for
// directories that have swapped theirs (KernelCache::SwapDirectories). Thread-safe.
#pragma once

#include <atomic>
#include <mutex>
#include <span>
#include <unordered_map>

#include "fs/model/types.h"

namespace kvfs::fs {

class NodeIds {
 public:
  void Swap(Ino a, Ino b);
  uint64_t IdOf(Ino ino) const { return Map(ids_, ino); }
  // Puts inode numbers in place of the ids that can name a directory in a request of the kernel.
  void Translate(std::span<char> request) const;

 private:
  using Table = std::unordered_map<uint64_t, uint64_t>;

  uint64_t Map(const Table& table, uint64_t key) const;

  std::atomic<bool> has_swapped_{false};
  mutable std::mutex mutex_;  // guards the tables, of which each is the other's inverse
  Table ids_;
  Table inodes_;
};

}  // namespace kvfs::fs
