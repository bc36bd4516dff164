// RoundTrips: the measured delay to each peer. Callers choose their time-outs for the peer's work
// and do not know the link, so RPC adds to them. Pure; times are in microseconds.
#pragma once

#include <cstdint>
#include <map>
#include "kvcore/model/peers.h"

namespace kvfs::node {

class RoundTrips {
 public:
  static constexpr int64_t kMaxMicros = 2'000'000;

  void NoteReply(env::NodeId node, int64_t took, bool is_ping);
  // Notes a request for a page that was answered or timed out. The next one gets twice that time,
  // so that a transfer over a slow link advances.
  void NotePage(env::NodeId node, int64_t took);
  // As Peers::RoundTripTo().
  int64_t To(env::NodeId node) const;
  int64_t Longest() const;
  // Returns what to add to the time-out of a call.
  int64_t Allowance(env::NodeId node, replication::Method method) const;

 private:
  struct Link {
    int64_t last_ping = 0;
    int64_t path = 0;  // rises slowly with the pings, and falls with any reply
    int64_t page = 0;  // added to the time-out of a page
  };
  std::map<env::NodeId, Link> links_;
};

}  // namespace kvfs::node
