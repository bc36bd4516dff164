// Decides the next step by which the layout follows the members (doc/design/members.md). Pure.
#pragma once

#include <optional>
#include <set>

#include "kvcore/journal/state/members.h"
#include "kvcore/ring/ring_view.h"

namespace kvfs::node {

struct VoterFacts {
  env::NodeId self = 0;
  std::set<env::NodeId> reachable;  // members, `self` included
  bool may_force = false;           // all members can follow a forced layout
  // Whether strong directories or quorum mounts were ever used. They must not lose a decision.
  bool has_exact_records = false;
  uint64_t random = 0;
};

struct VoterStep {
  ring::Layout next;
  bool is_forced = false;  // else it is to be proposed
};

// Returns nothing if the layout is right, or has to wait for more machines.
std::optional<VoterStep> PlanVoters(const ring::RingView& layouts,
                                    const journal::MemberSet& members, const VoterFacts& facts);

}  // namespace kvfs::node
