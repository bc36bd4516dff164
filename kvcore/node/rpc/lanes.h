// Chooses the lane of a message, so that large ones do not hold up small requests and pings. Pure.
#pragma once

#include "kvcore/env/message_bus.h"
#include "kvcore/model/peers.h"
#include "kvcore/model/slow_link.h"

namespace kvfs::node {

inline constexpr size_t kLargeMessageBytes = 256U << 10;

// Whether the reply is a page of a key or branch, whose size the caller does not know.
constexpr bool IsPage(replication::Method method) {
  return method == replication::Method::kPage || method == replication::Method::kBranchPage;
}

constexpr env::Lane LaneOf(replication::Method method) {
  using enum replication::Method;
  const bool has_chunks = method == kPutChunk || method == kReadChunk || method == kJournalFetch ||
                          method == kJournalChunk;
  return has_chunks ? env::Lane::kBulk : env::Lane::kRequest;
}

// The bulk lane can have a long queue, so a transaction takes it only if its sender can wait.
constexpr env::Lane LaneOfRequest(replication::Method method, size_t bytes,
                                  int64_t timeout_micros) {
  using enum replication::Method;
  const bool is_bulk = (method == kApply || method == kRelay || method == kTreeCommit) &&
                       bytes >= kLargeMessageBytes &&
                       timeout_micros >= replication::SlowLinkMicros(kLargeMessageBytes);
  return is_bulk ? env::Lane::kBulk : LaneOf(method);
}

constexpr env::Lane LaneOfReply(replication::Method method, size_t bytes) {
  return IsPage(method) && bytes >= kLargeMessageBytes ? env::Lane::kBulk : LaneOf(method);
}

}  // namespace kvfs::node
