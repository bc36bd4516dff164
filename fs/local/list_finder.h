// ListFinder: finds the `.kvfsignore` files at and above a shared directory. It remembers them
// until a list or a directory may have come, gone or moved, so a new name usually costs no read.
// Borrows its arguments. Thread-safe.
#pragma once

#include <atomic>
#include <memory>
#include <mutex>
#include <unordered_map>
#include <vector>

#include "fs/local/shadow_store.h"
#include "fs/names/namespace.h"

namespace kvfs::fs {

class ListFinder {
 public:
  struct Place {
    Ino directory = 0;
    size_t depth = 0;                // the root has 0
    std::optional<InodeRef> shared;  // the file, unless it is machine-local
  };
  using Places = std::shared_ptr<const std::vector<Place>>;  // the outermost first

  // `names` is that of the shared store.
  ListFinder(Namespace* names, ShadowStore* shadows) : names_(names), shadows_(shadows) {}

  // Call it after such a change in the shared store. It learns of the local ones by itself.
  void Forget() { ++changes_; }
  // Returns null if it would have to read.
  Places Remembered(Ino directory) const;
  Task<FsResult<Places>> Find(Ino directory);

 private:
  struct Known {
    size_t depth = 0;
    Places places;
  };

  uint64_t epoch() const { return changes_ + shadows_->version(); }
  std::optional<Known> Recall(Ino directory, uint64_t as_of) const;
  void Remember(Ino directory, const Known& known, uint64_t as_of);
  // Returns nullopt if the directory has no list.
  Task<FsResult<std::optional<Place>>> LookIn(Ino directory, size_t depth);

  Namespace* const names_;
  ShadowStore* const shadows_;
  std::atomic<uint64_t> changes_{0};

  mutable std::mutex mutex_;  // guards the rest
  uint64_t known_as_of_ = 0;
  std::unordered_map<Ino, Known> known_;
};

}  // namespace kvfs::fs
