// The background jobs of the journal, as `status` names them.
#pragma once

#include <algorithm>
#include <vector>

#include "kvcore/env/job_board.h"

namespace kvfs::journal {

inline constexpr env::JobKind kReceiveJob{"journal-receive", "receive changes from"};
inline constexpr env::JobKind kSealJob{"journal-seal", "prepare its latest changes for sending"};
inline constexpr env::JobKind kSyncJob{"journal-sync", "write changes to the disk"};
inline constexpr env::JobKind kPruneJob{"journal-prune", "delete settled changes from the journal"};
inline constexpr env::JobKind kUnstashJob{"journal-unstash", "apply received changes"};
inline constexpr env::JobKind kCatchUpJob{"journal-catch-up", "copy the cluster's files"};
inline constexpr env::JobKind kSalvageJob{"journal-salvage",
                                          "keep files that the other machines have forgotten"};
inline constexpr env::JobKind kRetractJob{"journal-retract",
                                          "take back the changes that its restored store repeats"};
inline constexpr env::JobKind kRescueJob{"journal-rescue",
                                         "apply the unsent changes of its damaged store"};
inline constexpr env::JobKind kSendJob{"journal-send", "read the changes that it is to send"};
inline constexpr env::JobKind kFetchJob{"journal-fetch", "fetch missing content"};
inline constexpr env::JobKind kKeepJob{"journal-keep", "fetch the content of merged files"};
inline constexpr env::JobKind kConvertJob{"journal-convert",
                                          "convert the store for local-first sync"};
inline constexpr env::JobKind kRetireJob{"journal-retire", "delete what the conversion has left"};
inline constexpr env::JobKind kDropJob{"journal-drop", "free replaced content"};
inline constexpr env::JobKind kEraseJob{"journal-erase",
                                        "erase files that were deleted before it joined"};
inline constexpr env::JobKind kEvictJob{"cache-evict", "keep the cache within its size"};
inline constexpr env::JobKind kSaveJob{"journal-save", "save the progress of the other nodes"};

// Whether a node with these stuck jobs has no room for the records of others.
inline bool SaysDiskIsFull(const std::vector<env::JobState>& stuck) {
  return std::ranges::any_of(stuck, [](const env::JobState& job) {
    return job.name == kReceiveJob.name && job.last_error.code() == Code::kNoSpace;
  });
}

}  // namespace kvfs::journal
