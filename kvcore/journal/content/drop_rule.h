// The rule by which a node with a journal frees chunks (doc/design/content.md). Pure functions.
#pragma once

#include <optional>
#include <vector>

#include "kvcore/journal/log/frontier.h"

namespace kvfs::journal {

// Who holds which records, as this node knows it.
struct DropView {
  Frontier durable;
  Frontier applied;
  Frontier settled;             // by all members
  std::vector<Frontier> peers;  // the durable records of each reachable member
  // An absent member may name chunks that it does not hold, because it has said that it lacks
  // some, or because some member is thin or filling.
  bool awaits_absent = false;
};

// A snapshot to wait for, since a busy cluster always has records in transit.
struct DropBarrier {
  Frontier drops;    // records that all reachable members had
  Frontier earlier;  // all that they had then; no later record can name what `drops` dropped
};

// Returns the records whose dropped chunks no other machine can still need from this one. The
// caller keeps `barrier` between calls, and resets it when the reachable members change.
Frontier DroppableRecords(const DropView& view, std::optional<DropBarrier>* barrier);

}  // namespace kvfs::journal
