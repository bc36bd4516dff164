// Decides whether the replicas of a cluster, or of one file, have converged. Pure functions of the
// nodes' replies, so that kvfs-admin and the simulator apply the same rules.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "kvcore/base/status.h"
#include "kvcore/proto/admin.pb.h"

namespace kvfs::ops {

struct Convergence {
  admin::CompareHomesResponse comparison;
  uint64_t differ_in_keys = 0;    // partitions
  uint64_t differ_in_chunks = 0;  // partitions whose replicas hold different chunk references
  uint64_t pending_handoffs = 0;  // chunks and partition keys that were accepted without a quorum
  uint64_t recovering = 0;        // replicas of partitions that do not vote yet
  bool is_refilling = false;      // a new store still differs in its chunks
  bool is_checking_content = false;
  bool has_lost_content = false;

  // All replicas replied and hold the same keys.
  bool KeysMatch() const;
  // All replicas replied and hold the same keys and chunk references.
  bool KeysAndChunksMatch() const;
  bool MayLackContent() const;
  // The keys match, no handoff or conflict resolution is left that would change them, and every
  // replica votes, so that any one node may be stopped.
  bool IsQuiescent() const;
};

// `hints` has the replies of the nodes that could be reached.
Convergence AssessConvergence(admin::CompareHomesResponse comparison,
                              const std::vector<admin::HintsResponse>& hints);

// Returns whether a node's repair round shows that no chunk is missing. Digests cannot show this:
// a stale reference that one replica failed to drop is harmless, but differs for ever.
// `status` is the outcome of the request; `round` is read only if it is OK.
bool RepairFoundNothing(const Status& status, const admin::RepairResponse& round);

// Returns why the file is not yet on all its replicas, or "" if it is. `record` describes the
// file's partition key; it is not read while the file has dirty bytes.
std::string DescribeFileLag(const admin::ExplainResponse& file,
                            const admin::ExplainKeyResponse& record);

}  // namespace kvfs::ops
