// The time-outs of a Coordinator, and where it stands.
#pragma once

#include <cstdint>
#include <string>

#include "kvcore/env/message_bus.h"

namespace kvfs::replication {

struct CoordinatorOptions {
  uint32_t partition_bits = 8;
  int64_t attempt_micros = 2'000'000;   // what one primary gets to decide a transaction
  int64_t degraded_micros = 6'000'000;  // what a replica gets to do it without a majority
  int64_t read_micros = 300'000;        // what the replicas get to answer at once
  int64_t retry_micros = 20'000;        // before the replicas are asked again
  int64_t hedge_micros = 30'000;        // before another replica is asked for the values too
  int64_t repair_micros = 1'000'000;    // before the primary is told that a replica lags
  // How long a majority is waited for where no replica reaches one and the pk is strong.
  int64_t strong_micros = 5'000'000;
  // How long a partition is waited for if none of its replicas answers, but another node does.
  int64_t out_of_reach_micros = 2'000'000;
  int64_t blocked_micros = 300'000;  // see Without::skip_asserts_when_blocked
  std::string datacentre;            // the own one; empty: the only one there is
  env::NodeId local_node = 0;        // in this process, and so among the first to be read; 0: none
};

}  // namespace kvfs::replication
