#include "kvcore/ring/plan.h"

#include <algorithm>
#include <map>
#include <utility>

#include "kvcore/ring/compute_layout.h"

namespace kvfs::ring {
namespace {

Status InvalidPlan(const std::string& what) { return Status::InvalidArgument("plan: " + what); }

// Returns whether that was all of the change.
bool ApplyToAbsentee(const Change& change, LayoutSpec* spec) {
  const bool is_replacement = change.kind == Change::Kind::kReplace;
  const auto absentee = std::ranges::find(
      spec->absentees, is_replacement ? change.replaced : change.member.node, &Member::node);
  if (absentee == spec->absentees.end()) {
    return false;
  }
  if (change.kind == Change::Kind::kSet) {
    *absentee = change.member;
    return true;
  }
  if (is_replacement) {
    spec->members.push_back(*absentee);
  }
  if (is_replacement || change.kind == Change::Kind::kJoin || change.kind == Change::Kind::kLeave) {
    spec->absentees.erase(absentee);
  }
  return change.kind == Change::Kind::kLeave;
}

Status Apply(const Change& change, LayoutSpec* spec) {
  if (ApplyToAbsentee(change, spec)) {
    return Status::Ok();
  }
  auto& members = spec->members;
  const auto find = [&](NodeId node) {
    return std::find_if(members.begin(), members.end(),
                        [&](const Member& m) { return m.node == node; });
  };
  const auto member = find(change.member.node);
  const std::string name = "node " + std::to_string(change.member.node);
  switch (change.kind) {
    case Change::Kind::kJoin:
      if (member != members.end()) {
        return InvalidPlan(name + " is already a member");
      }
      members.push_back(change.member);
      return Status::Ok();
    case Change::Kind::kLeave:
    case Change::Kind::kAbsent:
      if (member == members.end()) {
        return InvalidPlan(name + " is not a member");
      }
      if (change.kind == Change::Kind::kAbsent) {
        spec->absentees.push_back(*member);
      }
      members.erase(member);
      return Status::Ok();
    case Change::Kind::kReplace: {
      const auto replaced = find(change.replaced);
      if (member != members.end()) {
        return InvalidPlan(name + " is already a member");
      }
      if (replaced == members.end()) {
        return InvalidPlan("node " + std::to_string(change.replaced) + " is not a member");
      }
      replaced->node = change.member.node;
      return Status::Ok();
    }
    case Change::Kind::kSet:
    case Change::Kind::kSetThin:
      if (member == members.end()) {
        return InvalidPlan(name + " is not a member");
      }
      if (change.kind == Change::Kind::kSetThin) {
        member->is_thin = change.member.is_thin;
      } else {
        member->is_thin = std::exchange(*member, change.member).is_thin;
      }
      return Status::Ok();
    case Change::Kind::kKeysEverywhere:
    case Change::Kind::kKeysWithChunks:
      spec->has_keys_everywhere = change.kind == Change::Kind::kKeysEverywhere;
      return Status::Ok();
    case Change::Kind::kSetDatacentre: {
      auto& datacentres = spec->datacentres;
      const auto found =
          std::find_if(datacentres.begin(), datacentres.end(),
                       [&](const Datacentre& d) { return d.name == change.datacentre.name; });
      if (found == datacentres.end()) {
        datacentres.push_back(change.datacentre);
      } else {
        *found = change.datacentre;
      }
      return Status::Ok();
    }
  }
  return InvalidPlan("unknown kind of change");
}

}  // namespace

Result<LayoutSpec> ApplyChanges(LayoutSpec spec, const std::vector<Change>& changes) {
  const std::vector<Member> before = spec.members;
  for (const Change& change : changes) {
    KVFS_RETURN_IF_ERROR(Apply(change, &spec));
  }
  std::erase_if(spec.datacentres, [&](const Datacentre& datacentre) {
    const auto has_member = [&datacentre](const std::vector<Member>& members) {
      return std::ranges::count(members, datacentre.name, &Member::datacentre) > 0;
    };
    return !spec.members.empty() && has_member(before) && !has_member(spec.members);
  });
  std::erase_if(spec.absentees, [&](const Member& absentee) {
    return std::ranges::count(before, absentee.datacentre, &Member::datacentre) > 0 &&
           std::ranges::count(spec.datacentres, absentee.datacentre, &Datacentre::name) == 0;
  });
  KVFS_RETURN_IF_ERROR(Validate(spec));
  return spec;
}

std::vector<Transfer> TransfersBetween(const Layout& current, const Layout& next) {
  std::vector<Transfer> transfers;
  std::map<NodeId, uint32_t> sent;
  for (uint32_t p = 0; p < next.partition_count(); ++p) {
    const std::vector<NodeId> sources = current.ChunkReplicas(p);
    for (const NodeId to : next.PreferenceList(p)) {
      if (next.KeepsChunks(to, p) ? current.KeepsChunks(to, p) : current.Keeps(to, p)) {
        continue;
      }
      // From its own datacentre where that has one, then from whoever has sent least.
      const std::string& datacentre = next.FindMember(to)->datacentre;
      const auto cost = [&](NodeId from) {
        const bool far = current.FindMember(from)->datacentre != datacentre;
        return std::pair(far, sent[from]);
      };
      const NodeId from = *std::min_element(sources.begin(), sources.end(),
                                            [&](NodeId a, NodeId b) { return cost(a) < cost(b); });
      ++sent[from];
      transfers.push_back({.partition = p, .from = from, .to = to});
    }
  }
  return transfers;
}

void KeepFullReplicas(const LayoutSpec& spec, std::vector<Change>* changes) {
  LayoutSpec next = spec;
  for (const Change& change : *changes) {
    if (!Apply(change, &next).ok()) {
      return;  // PlanChange() reports it
    }
  }
  for (const Datacentre& datacentre : next.datacentres) {
    const auto nodes = std::ranges::count_if(next.members, [&](const Member& member) {
      return member.datacentre == datacentre.name && member.weight > 0;
    });
    if (static_cast<uint64_t>(nodes) > datacentre.replication_factor) {
      changes->push_back({.kind = Change::Kind::kSetDatacentre,
                          .datacentre = {datacentre.name, kReplicasOnAllNodes}});
    }
  }
}

Result<Plan> PlanChange(const Layout& current, const std::vector<Change>& changes) {
  KVFS_ASSIGN_OR_RETURN(LayoutSpec spec, ApplyChanges(current.spec(), changes));
  KVFS_ASSIGN_OR_RETURN(Layout next, ComputeLayout(std::move(spec), &current));
  std::vector<Transfer> transfers = TransfersBetween(current, next);
  return Plan{std::move(next), std::move(transfers)};
}

}  // namespace kvfs::ring
