#include "kvcore/ring/forced_layout.h"

#include <algorithm>
#include <tuple>

namespace kvfs::ring {
namespace {

size_t CountAmong(const std::vector<NodeId>& nodes, const std::set<NodeId>& set) {
  return std::ranges::count_if(nodes, [&set](NodeId node) { return set.contains(node); });
}

bool LacksMajority(const std::vector<NodeId>& nodes, const std::set<NodeId>& lost) {
  return nodes.size() - CountAmong(nodes, lost) <= nodes.size() / 2;
}

// A replica recovers from all others, or from enough intact ones to meet every majority.
bool CannotRecover(const std::vector<NodeId>& voters, const std::set<NodeId>& lost,
                   const std::set<NodeId>& recovering) {
  const size_t absent = CountAmong(voters, lost);
  return absent > 0 && absent + CountAmong(voters, recovering) > voters.size() / 2;
}

// Assigns one datacentre's replicas of one partition after another.
class Assigner {
 public:
  Assigner(const RingView& view, const LayoutSpec& spec)
      : view_(view), spec_(spec), load_(spec.members.size()) {
    for (uint32_t partition = 0; partition < view.current().partition_count(); ++partition) {
      for (size_t i = 0; i < load_.size(); ++i) {
        load_[i] += view.current().Keeps(spec.members[i].node, partition) ? 1 : 0;
      }
    }
  }

  void Append(uint32_t partition, const Datacentre& datacentre, std::vector<uint16_t>* replicas) {
    const std::vector<NodeId> holders = view_.PreferenceList(partition);  // the old ones first
    std::vector<std::tuple<ptrdiff_t, double, uint16_t>> candidates;
    for (size_t i = 0; i < load_.size(); ++i) {
      const Member& member = spec_.members[i];
      if (member.datacentre == datacentre.name && member.weight > 0) {
        candidates.emplace_back(std::ranges::find(holders, member.node) - holders.begin(),
                                load_[i] / member.weight, static_cast<uint16_t>(i));
      }
    }
    std::ranges::sort(candidates);
    candidates.resize(std::min<size_t>(candidates.size(), datacentre.replication_factor));
    for (const auto& [rank, load, index] : candidates) {
      replicas->push_back(index);
      load_[index] += view_.current().Keeps(spec_.members[index].node, partition) ? 0 : 1;
    }
  }

 private:
  const RingView& view_;
  const LayoutSpec& spec_;
  std::vector<double> load_;  // partitions per member
};

}  // namespace

Result<Layout> ForceLayout(const RingView& view, const std::set<NodeId>& lost) {
  LayoutSpec spec = view.current().spec();
  spec.absentees.clear();  // they miss this layout, and are then refused like the lost ones
  std::erase_if(spec.members, [&lost](const Member& member) { return lost.contains(member.node); });
  std::erase_if(spec.datacentres, [&spec](const Datacentre& datacentre) {
    return !std::ranges::contains(spec.members, datacentre.name, &Member::datacentre);
  });
  if (!Validate(spec).ok()) {
    return Status::InvalidArgument("none of the remaining nodes stores data; restore a backup");
  }
  return ForceSpec(view, std::move(spec), 0);
}

Layout ForceSpec(const RingView& view, LayoutSpec spec, uint64_t skipped_generations) {
  std::ranges::sort(spec.members, {}, &Member::node);
  std::vector<uint16_t> replicas;
  Assigner assigner(view, spec);
  const size_t sites = spec.datacentres.size();
  for (uint32_t partition = 0; partition < view.current().partition_count(); ++partition) {
    for (size_t i = 0; i < sites; ++i) {
      assigner.Append(partition, spec.datacentres[(partition + i) % sites], &replicas);
    }
  }
  const uint64_t number =
      (GenerationOf(view.newest()) + 1 + skipped_generations) * kLayoutsPerGeneration;
  return {number, std::move(spec), std::move(replicas)};
}

LossEstimate EstimateLoss(const RingView& view, const std::set<NodeId>& lost,
                          const RecoveringReplicas& recovering) {
  LossEstimate loss;
  std::vector<NodeId> members;
  for (const Member& member : view.newest().members()) {
    members.push_back(member.node);
  }
  loss.needs_force = LacksMajority(members, lost);
  for (uint32_t partition = 0; partition < view.current().partition_count(); ++partition) {
    const std::vector<NodeId> replicas = view.current().ChunkReplicas(partition);
    const size_t missing = CountAmong(replicas, lost);
    loss.gone += missing == replicas.size() ? 1 : 0;
    const std::vector<NodeId> voters = view.current().PreferenceList(partition);
    const auto waiting = recovering.find(partition);
    const bool is_blocked =
        waiting != recovering.end() && CannotRecover(voters, lost, waiting->second);
    const bool may_lack =
        is_blocked || missing > replicas.size() / 2 || CountAmong(voters, lost) > voters.size() / 2;
    loss.at_risk += missing < replicas.size() && may_lack ? 1 : 0;
    loss.stuck +=
        (view.Moves(partition) && LacksMajority(view.newest().PreferenceList(partition), lost)) ||
                (view.MovesChunks(partition) &&
                 LacksMajority(view.newest().ChunkReplicas(partition), lost))
            ? 1
            : 0;
    loss.needs_force = loss.needs_force || is_blocked || LacksMajority(replicas, lost) ||
                       LacksMajority(voters, lost);
  }
  loss.needs_force = loss.needs_force || loss.stuck > 0;
  return loss;
}

}  // namespace kvfs::ring
