// AtimeQueue: access times that reads have moved, not yet written: a read never
// waits for a commit. Bounded; over the bound new ones are dropped, since an atime is
// allowed to be late.
//
// Owned by the Vfs. Thread-safe.
#pragma once

#include <atomic>
#include <mutex>
#include <unordered_map>
#include <vector>

#include "fs/model/types.h"
#include "fs/names/namespace.h"

namespace kvfs::fs {

class AtimeQueue {
 public:
  struct Touch {
    InodeRef ref;
    ReadTime when;
  };

  // `is_on`: false drops everything (noatime).
  AtimeQueue(bool is_on, env::Clock* clock, client::Client* client)
      : is_on_(is_on), clock_(clock), client_(client) {}

  // Records a read that happens now.
  void Add(InodeRef ref);
  // An explicit utimens is newer than what waits here.
  void Drop(Ino ino);
  // What the attributes will say, by the rule of relatime.
  void Overlay(Attr* attr) const;
  // Returns the touches to write. Overlay goes on showing them until they are passed to Finish.
  std::vector<Touch> Pending() const;
  // Removes the touches, except those that a later read has replaced.
  void Finish(const std::vector<Touch>& touches);

 private:
  static constexpr size_t kMaxTouches = 16384;

  const bool is_on_;
  env::Clock* const clock_;
  client::Client* const client_;
  mutable std::mutex mutex_;  // guards touches_
  std::unordered_map<Ino, Touch> touches_;
  std::atomic<bool> is_empty_ = true;
};

}  // namespace kvfs::fs
