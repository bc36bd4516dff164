// Decides which findings of status, fsck and scrub are problems and which are harmless. Pure
// functions of the nodes' replies, so that kvfs-admin and the simulator apply the same rules.
#pragma once

#include <vector>

#include "kvcore/base/status.h"
#include "kvcore/proto/admin.pb.h"

namespace kvfs::ops {

// Returns true if the store is read-only or the cluster has a warning other than a note.
bool HasProblems(const admin::StatusResponse& status);

// Returns true if fsck found anything, even if it has repaired it.
bool HasProblems(const admin::CheckResponse& check);

// The findings of a scrub of one node.
struct ScrubFindings {
  std::vector<admin::Problem> problems;  // the scrub passes if this is empty
  std::vector<admin::Problem> repaired;  // from another replica
  std::vector<admin::Problem> harmless;  // damage to bytes that nothing refers to
};

// `items` is the outcome of checking the node's items and chunks; `files` is the outcome of
// verifying the engine's files afterwards.
ScrubFindings ClassifyScrub(const Result<admin::CheckResponse>& items, const Status& files);

}  // namespace kvfs::ops
