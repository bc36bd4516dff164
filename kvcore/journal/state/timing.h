// The times of the exchange between members, which depend on each other. A limit that concerns one
// function stands there.
#pragma once

#include <cstdint>

#include "kvcore/env/job_scheduler.h"

namespace kvfs::journal {

// ---- Gathering: a delay that lets one disk write or message serve many changes ----

// A single save is sealed and synced, and so sent, almost at once.
inline constexpr int64_t kFirstGatherMicros = 4'000;
// A program that keeps writing would lose much of its speed to more frequent seals or syncs.
inline constexpr int64_t kBusyGatherMicros = 25'000;
// Without a peer, the sync only bounds what a power loss takes.
inline constexpr int64_t kOfflineGatherMicros = 1'000'000;
// For which a sender may hold a reply back while more records come.
inline constexpr uint32_t kMaxGatherMicros = 12'000;
// Progress alone is not urgent, and neither is deleting what it has settled.
inline constexpr int64_t kReportDelayMicros = 200'000;

static_assert(kBusyGatherMicros + kFirstGatherMicros + kMaxGatherMicros < 50'000,
              "a save shows on another machine within a round trip plus 50 ms");

// The chunks of held files that are on their way take about this long, which another save may wait.
inline constexpr int64_t kAheadMicros = 200'000;

// ---- Requests for records ----

// An active node's request waits so long at its peer, so each side soon notices a silent loss.
inline constexpr uint32_t kFetchWaitMillis = 2'000;
// The wait of a *parked* request, which an idle node leaves at its peer. Its next request ends it.
inline constexpr uint32_t kParkMillis = 3'600'000;
// A parked request is given up this long after the node has become active.
inline constexpr int64_t kRecallMicros = 1'000'000;
// Replies are sized to take about this long, so that they do not delay other traffic for longer.
inline constexpr int64_t kTargetTransferMicros = 700'000;
// The time that a reply may take beyond its wait. It grows on a slow link.
inline constexpr int64_t kMinTransferMicros = 3'000'000;
inline constexpr int64_t kMaxTransferMicros = 60'000'000;

static_assert(4 * kTargetTransferMicros <= kMinTransferMicros,
              "a link may slow down to a quarter without losing the reply in flight");
static_assert(int64_t{kFetchWaitMillis} * 1000 + kMinTransferMicros <
                  env::JobScheduler::kActiveMicros,
              "a lost reply is noticed before the node becomes idle");

// ---- Absent peers ----

// A probe is small, so it gets less time than a reply with records.
inline constexpr int64_t kProbeCallMicros = 2'000'000;
// Between two probes of an active node. They fail without traffic while there is no connection.
inline constexpr int64_t kReconnectMicros = 100'000;
// A peer that returns calls this node, so this only covers a lost event.
inline constexpr int64_t kIdleProbeMicros = 3'600'000'000;

// ---- Background jobs ----

// Between two passes of an active node's periodic jobs.
inline constexpr int64_t kMaintainMicros = 1'000'000;
// After a failed pass. An idle node waits ever longer.
inline constexpr int64_t kRetryJobMicros = 1'000'000;

}  // namespace kvfs::journal
