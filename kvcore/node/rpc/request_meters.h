// RequestMeters: how often each kind of request was carried out by this node, and how long that
// took, requests of the node to itself included. Thread-safe.
#pragma once

#include <array>
#include <optional>

#include "kvcore/base/bytes.h"
#include "kvcore/base/latency.h"
#include "kvcore/base/status.h"
#include "kvcore/env/message_bus.h"
#include "kvcore/model/peers.h"

namespace kvfs::node {

// One that was carried out.
struct ServedRequest {
  replication::Method method{};
  env::NodeId from = 0;       // the node itself, or whoever asked
  uint64_t request = 0;       // of a program, for which this was done (env::RequestScope)
  std::optional<Bytes> pk;    // where it is about one
  int64_t waited_micros = 0;  // before it was begun, for its client's turn
  int64_t took_micros = 0;    // with what it waited for others
  Status status;
};

class RequestMeters {
 public:
  static constexpr size_t kMethods = 64;

  void Note(replication::Method method, int64_t micros, bool failed) {
    meters_[static_cast<size_t>(method) % kMethods].Note(micros, failed);
  }
  Latencies Of(replication::Method method) const {
    return meters_[static_cast<size_t>(method) % kMethods].Get();
  }

 private:
  std::array<LatencyMeter, kMethods> meters_;
};

}  // namespace kvfs::node
