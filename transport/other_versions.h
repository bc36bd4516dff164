// OtherVersions: the peers whose latest frame was of another protocol version. Thread-safe.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <mutex>

#include "kvcore/env/message_bus.h"

namespace kvfs::transport {

class OtherVersions {
 public:
  // Returns whether that is news.
  bool Note(env::NodeId node, uint16_t version) {
    const std::lock_guard lock(mutex_);
    const bool is_news = !versions_.contains(node) || versions_.at(node) != version;
    versions_[node] = version;
    is_empty_ = false;
    return is_news;
  }

  // Follows each frame of this program's version, so it takes no lock in the usual case.
  void Forget(env::NodeId node) {
    if (!is_empty_) {
      const std::lock_guard lock(mutex_);
      versions_.erase(node);
      is_empty_ = versions_.empty();
    }
  }

  std::map<env::NodeId, uint16_t> Get() const {
    const std::lock_guard lock(mutex_);
    return versions_;
  }

 private:
  std::atomic<bool> is_empty_{true};
  mutable std::mutex mutex_;
  std::map<env::NodeId, uint16_t> versions_;
};

}  // namespace kvfs::transport
