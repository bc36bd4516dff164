#include "kvcore/node/topology/voter_plan.h"

#include <algorithm>

#include "kvcore/ring/forced_layout.h"
#include "kvcore/ring/plan.h"

namespace kvfs::node {
namespace {

using ring::Change;

constexpr uint64_t kDrawnGenerations = 1'000'000;

// Only a reachable member gets a vote, so that no step takes the majority away from those who are
// on, and so that it has passed any forced layout before.
std::vector<Change> ChangesTo(const ring::Layout& layout, const journal::MemberSet& members,
                              const std::set<env::NodeId>& reachable) {
  std::vector<Change> changes;
  size_t voters = layout.members().size();
  for (ring::Member member : layout.members()) {
    if (members.roster.removed.contains(member.node)) {
      changes.push_back({.kind = Change::Kind::kLeave, .member = member});
      --voters;
    } else if (members.IsListed(member.node) && member.is_thin != members.Caches(member.node)) {
      member.is_thin = !member.is_thin;
      changes.push_back({.kind = Change::Kind::kSetThin, .member = member});
    }
  }
  for (const env::NodeId node : reachable) {
    if (members.IsListed(node) && layout.FindMember(node) == nullptr &&
        voters < ring::kMaxReplicationFactor) {
      ring::Member member;
      member.node = node;
      member.datacentre = layout.spec().datacentres.front().name;
      member.is_thin = members.Caches(node);
      changes.push_back({.kind = Change::Kind::kJoin, .member = member});
      ++voters;
    }
  }
  if (!changes.empty()) {
    ring::KeepFullReplicas(layout.spec(), &changes);
  }
  return changes;
}

// A majority of two is both, so then the survivor holds every decision.
bool HoldsAllDecisions(const replication::Electorate& voters, env::NodeId node) {
  return std::ranges::all_of(voters.sets, [node](const std::vector<env::NodeId>& set) {
    return set.size() <= 2 && std::ranges::contains(set, node);
  });
}

std::optional<VoterStep> PlanForce(const ring::RingView& layouts, const journal::MemberSet& members,
                                   const VoterFacts& facts) {
  std::vector<env::NodeId> survivors = members.voters.homes;
  std::erase_if(survivors, [&](env::NodeId node) { return !members.Includes(node); });
  // Any survivor may be the only one with a decision, so all take part.
  if (!facts.may_force || survivors.front() != facts.self ||
      !std::ranges::includes(facts.reachable, survivors) ||
      (facts.has_exact_records && !HoldsAllDecisions(members.voters, facts.self))) {
    return std::nullopt;
  }
  const ring::Layout& newest = layouts.newest();
  auto spec = ring::ApplyChanges(newest.spec(), ChangesTo(newest, members, facts.reachable));
  if (!spec.ok()) {
    return std::nullopt;
  }
  // Machines that have removed each other thus force different generations, and one of them wins.
  const uint64_t skipped = facts.random % kDrawnGenerations;
  return VoterStep{.next = ring::ForceSpec(layouts, std::move(*spec), skipped), .is_forced = true};
}

}  // namespace

std::optional<VoterStep> PlanVoters(const ring::RingView& layouts,
                                    const journal::MemberSet& members, const VoterFacts& facts) {
  const ring::Layout& newest = layouts.newest();
  if (!members.voters.Includes(facts.self) || !members.stores_everything) {
    return std::nullopt;
  }
  if (!members.voters.HasMajority([&](env::NodeId node) { return members.Includes(node); })) {
    return PlanForce(layouts, members, facts);
  }
  if (layouts.next() != nullptr || !members.voters.HasMajority([&](env::NodeId node) {
        return facts.reachable.contains(node);
      })) {
    return std::nullopt;
  }
  const std::vector<Change> changes = ChangesTo(newest, members, facts.reachable);
  if (changes.empty()) {
    return std::nullopt;
  }
  // The last full machine stays in the layout until another has joined.
  auto plan = ring::PlanChange(newest, changes);
  return plan.ok() ? std::optional(VoterStep{.next = std::move(plan->next)}) : std::nullopt;
}

}  // namespace kvfs::node
