// Plans: what staged changes would do to a layout, before anybody decides. Pure functions.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "kvcore/ring/layout.h"

namespace kvfs::ring {

// One change that somebody wants. Staged changes are applied in their order.
struct Change {
  enum class Kind : uint8_t {
    kJoin,     // member.node comes, as `member` says
    kLeave,    // member.node goes
    kReplace,  // member.node comes in the place of `replaced`, with its weight, zone and datacentre
    kSet,      // member.node, which is there, gets this weight, zone and datacentre
    kSetDatacentre,   // `datacentre` comes, or gets this replication factor
    kSetThin,         // member.node gets member.is_thin
    kKeysEverywhere,  // sets LayoutSpec::has_keys_everywhere
    kKeysWithChunks,  // clears it
    kAbsent,          // member.node goes, and becomes an absentee
  };
  Kind kind = Kind::kJoin;
  Member member;
  NodeId replaced = 0;
  Datacentre datacentre;
};

// A datacentre goes with its last member, and its absentees too. Changes to an absentee apply as
// they would to a member.
// kInvalidArgument: a change does not apply, or leaves what cannot be.
Result<LayoutSpec> ApplyChanges(LayoutSpec spec, const std::vector<Change>& changes);

// The replication factor that makes every node of a datacentre store everything.
inline constexpr uint32_t kReplicasOnAllNodes = kMaxReplicationFactor;

// Appends what makes every node store everything after `changes`, where it otherwise would not.
// Local-first mounts depend on that.
void KeepFullReplicas(const LayoutSpec& spec, std::vector<Change>* changes);

// A partition that a member does not keep yet, and who could send it.
struct Transfer {
  uint32_t partition = 0;
  NodeId from = 0;  // one of those that keep it now, so that all have about the same to send
  NodeId to = 0;

  bool operator==(const Transfer&) const = default;
};

// For each partition whatever `next` adds; ordered by partition.
std::vector<Transfer> TransfersBetween(const Layout& current, const Layout& next);

struct Plan {
  Layout next;
  std::vector<Transfer> transfers;
};

Result<Plan> PlanChange(const Layout& current, const std::vector<Change>& changes);

// ---- for people ------------------------------------------------------------

// A line for each member: where it stands, its weight, how many partitions it keeps and leads.
std::string Picture(const Layout& layout);
// What the plan changes: partitions of each member before and after, and who sends how many to
// whom.
std::string Picture(const Layout& current, const Plan& plan);

}  // namespace kvfs::ring
