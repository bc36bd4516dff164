// Fetches another replica's branch of a partition key, page by page.
#pragma once

#include "kvcore/base/task.h"
#include "kvcore/model/peers.h"
#include "kvcore/replication/branches/branch_merge.h"

namespace kvfs::replication {

struct BranchFetch {
  Bytes pk;
  env::NodeId source = 0;
  BranchCounts have;  // transactions that a large branch may leave out
  uint64_t slice_bytes = 0;
  int64_t page_timeout_micros = 0;
};

// A branch as it was at one moment; of a large one, only the next slice (see BranchLog).
struct FetchedBranch {
  Branch branch;
  bool has_more = false;  // slices
};

// Returns kNotFound if the source has no branch, and kUnavailable if it changed meanwhile.
Task<Result<FetchedBranch>> FetchBranch(Peers* peers, BranchFetch fetch);

}  // namespace kvfs::replication
