// UnsentInodes: the inodes that this process has made and that no other member has confirmed.
// Thread-safe.
#pragma once

#include <algorithm>
#include <map>
#include <mutex>
#include "kvcore/journal/state/shared.h"

namespace kvfs::journal {

class UnsentInodes {
 public:
  explicit UnsentInodes(const Shared& shared) : shared_(shared) {}

  // Call it before the record that creates the inode.
  void Add(uint64_t ino) {
    constexpr size_t kPruneEvery = 1024;
    constexpr size_t kMaxInodes = 131'072;
    const std::lock_guard lock(mutex_);
    records_before_[ino] = shared_.journal->own_records();
    if (records_before_.size() % kPruneEvery == 0) {
      // Numbers mostly rise, so the oldest come first.
      for (const uint64_t sent = Sent();
           !records_before_.empty() &&
           (records_before_.size() > kMaxInodes || records_before_.begin()->second < sent);) {
        records_before_.erase(records_before_.begin());
      }
    }
  }

  // Call it when a commit bypasses the journal.
  void Clear() {
    const std::lock_guard lock(mutex_);
    records_before_.clear();
  }

  bool Contains(uint64_t ino) {
    const std::lock_guard lock(mutex_);
    const auto found = records_before_.find(ino);
    return found != records_before_.end() && found->second >= Sent();
  }

 private:
  // Returns how many of this process's records any member has had. Requires mutex_.
  uint64_t Sent() {
    const auto members = shared_.members->Get();
    const uint64_t actor = shared_.journal->actor();
    sent_ = std::max(sent_, CountOf(shared_.progress->Own(Stage::kMerged), actor));
    for (const env::NodeId node : members->nodes) {
      sent_ = std::max(sent_, CountOf(shared_.progress->OfPeer(node, Stage::kDurable), actor));
    }
    return sent_;
  }

  const Shared& shared_;
  std::mutex mutex_;  // guards the rest
  std::map<uint64_t, uint64_t> records_before_;
  uint64_t sent_ = 0;
};

}  // namespace kvfs::journal
