// TraceBook: which requests about one partition key a node was asked, by whom, and how long they
// took, while somebody wants to know: `kvfs-admin trace`. Costs nothing at other times.
//
// Owned by the node. Thread-safe.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <vector>

#include "kvcore/base/bytes.h"
#include "kvcore/base/status.h"
#include "kvcore/env/clock.h"
#include "kvcore/env/message_bus.h"
#include "kvcore/model/peers.h"

namespace kvfs::node {

struct TracedRequest {
  replication::Method method{};
  env::NodeId from = 0;     // the node itself, or whoever asked
  uint64_t request = 0;     // as logs name it (env::RequestScope)
  int64_t began_nanos = 0;  // on the wall clock of this node
  int64_t took_micros = 0;  // with what it waited for others
  bool failed = false;
};

class TraceBook {
 public:
  static constexpr size_t kMaxKeys = 16;                // at a time
  static constexpr size_t kMaxRequests = 10'000;        // of each; later ones are not kept
  static constexpr int64_t kMaxMicros = 3'700'000'000;  // then nobody comes for it any more

  explicit TraceBook(env::Clock* clock) : clock_(clock) {}

  // kNoSpace: too many keys are traced.
  Status Begin(const Bytes& pk);
  std::vector<TracedRequest> End(const Bytes& pk);

  // Whether a request about this key is to be told of when it is done.
  bool Wants(const Bytes& pk) { return is_on_.load(std::memory_order_relaxed) && Look(pk); }
  void Note(const Bytes& pk, const TracedRequest& request);

 private:
  struct Page {
    int64_t began_micros = 0;
    std::vector<TracedRequest> requests;
  };

  bool Look(const Bytes& pk);

  env::Clock* const clock_;
  std::atomic<bool> is_on_{false};
  std::mutex mutex_;  // guards the next
  std::map<Bytes, Page> pages_;
};

// Which partition key a request is about; none if it is about no single one, or makes no sense.
// Reads no further than to the key, as it is asked of every request.
std::optional<Bytes> PkOf(replication::Method method, ByteView body);

}  // namespace kvfs::node
