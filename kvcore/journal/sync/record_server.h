// Answers a peer's request for journal records. The server keeps no state for it: the request says
// what the peer has, which is also its acknowledgement.
#pragma once

#include "kvcore/journal/sync/shared.h"

namespace kvfs::journal {

inline constexpr uint32_t kMaxGatherMicros = 12'000;
inline constexpr uint32_t kMaxFetchBytes = 8U << 20;
// The wait of a *parked* request, which an idle node leaves at its peer. Its next request ends it.
inline constexpr uint32_t kParkMillis = 3'600'000;

// Waits until there are records for `from`, or other news, or the request's time is over.
Task<Result<pb::FetchReply>> ServeFetch(const Shared* shared, env::NodeId from,
                                        pb::FetchRequest request);

}  // namespace kvfs::journal
