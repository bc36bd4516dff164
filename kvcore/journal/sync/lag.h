// How far each member is behind this node's journal, for status output and `kvfs sync`.
#pragma once

#include <vector>

#include "kvcore/journal/sync/shared.h"

namespace kvfs::journal {

struct Lag {
  uint64_t changes = 0;      // commits
  uint64_t bytes = 0;        // of the records and their new chunks
  int64_t since_millis = 0;  // wall time of the oldest of them; 0 if unknown
};

struct PeerLag {
  env::NodeId node = 0;
  bool is_reachable = false;
  Lag behind;          // what this node has and the peer lacks, as of its last report
  uint64_t ahead = 0;  // commits that the peer has and this node lacks
};

// Returns one entry for each other member.
std::vector<PeerLag> MeasureLag(const Shared& shared);

// Remembers the peers' reports, so that a node that restarts offline still knows what they lack.
Status SavePeerProgress(const Shared& shared);
Status LoadPeerProgress(const Shared& shared);

}  // namespace kvfs::journal
