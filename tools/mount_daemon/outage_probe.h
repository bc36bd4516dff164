// Tells a client that is slow to stop whether its nodes are gone, as they are late in a shutdown.
#pragma once

#include <chrono>
#include <optional>
#include <utility>

#include "tools/cluster/connection.h"

namespace kvfs::tools {

// Used by one thread, which is not the scheduler's.
class OutageProbe {
 public:
  OutageProbe(ConnectionOptions nodes, env::Env env) : nodes_(std::move(nodes)), env_(env) {
    nodes_.find_millis = kAnswerMillis;
  }

  // Returns whether none of the nodes answered the latest probe. Probes once per kPause, counted
  // from the first call, and then blocks for up to kAnswerMillis.
  bool AreNodesGone() {
    const bool is_due = next_probe_.has_value() && std::chrono::steady_clock::now() >= *next_probe_;
    if (is_due) {
      are_gone_ = ClusterConnection::Connect(nodes_, env_).status().code() == Code::kUnavailable;
    }
    if (is_due || !next_probe_.has_value()) {
      next_probe_ = std::chrono::steady_clock::now() + kPause;
    }
    return are_gone_;
  }

 private:
  static constexpr std::chrono::seconds kPause{2};
  static constexpr int64_t kAnswerMillis = 3000;

  ConnectionOptions nodes_;
  const env::Env env_;
  std::optional<std::chrono::steady_clock::time_point> next_probe_;
  bool are_gone_ = false;
};

}  // namespace kvfs::tools
