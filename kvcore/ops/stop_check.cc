#include "kvcore/ops/stop_check.h"

#include <algorithm>
#include <format>
#include <map>
#include <set>
#include <string>

#include "kvcore/base/plural.h"
#include "kvcore/ops/cluster_picture.h"

namespace kvfs::ops {
namespace {

using RemainingNodes = std::map<env::NodeId, const admin::NodeStatus*>;

void AddObstacle(const std::string& kind, const std::string& message, const std::string& advice,
                 admin::OkToStopResponse* response) {
  admin::Warning* const obstacle = response->add_obstacles();
  obstacle->set_kind(kind);
  obstacle->set_message(message);
  obstacle->set_advice(advice);
}

// Any majority has a replica with each acknowledged change of a key, so lagging replicas count.
// A chunk needs a replica that lacks none.
void CheckPartitions(const ring::Layout& layout, const RemainingNodes& remaining,
                     admin::OkToStopResponse* response) {
  uint32_t without_quorum = 0;
  uint32_t without_copy = 0;
  for (uint32_t partition = 0; partition < layout.partition_count(); ++partition) {
    const auto votes = [&](env::NodeId node) {
      return remaining.contains(node) && Votes(*remaining.at(node), partition);
    };
    const auto has_all_chunks = [&](env::NodeId node) {
      return remaining.contains(node) && !remaining.at(node)->read_only() &&
             !std::ranges::binary_search(remaining.at(node)->lacking_in(), partition);
    };
    const std::vector<env::NodeId> voters = layout.PreferenceList(partition);
    without_quorum += 2 * std::ranges::count_if(voters, votes) > std::ssize(voters) ? 0 : 1;
    without_copy += std::ranges::any_of(layout.ChunkReplicas(partition), has_all_chunks) ? 0 : 1;
  }
  const std::string of_all = " of " + Plural(layout.partition_count(), "partition");
  const std::string advice =
      "Stop fewer nodes, or wait until `kvfs-admin status` shows the others up and complete.";
  if (without_quorum > 0) {
    AddObstacle("no-majority", std::to_string(without_quorum) + of_all + " would have no quorum.",
                advice, response);
  }
  if (without_copy > 0) {
    AddObstacle(
        "missing-copies",
        std::to_string(without_copy) + of_all + " would have no complete copy of their content.",
        advice, response);
  }
}

// What a node has accepted without a majority may be nowhere else.
void CheckHandoffs(const admin::NodeStatus& line, admin::OkToStopResponse* response) {
  const std::string name = "Node " + std::to_string(line.node_id());
  if (line.state() == "up" && !line.answers()) {
    AddObstacle("silent", name + " is up but does not say what it holds.",
                "Check the network, or ask that node itself with --peer.", response);
  }
  if (line.pending_hints() > 0) {
    AddObstacle(
        "pending-hints",
        name + " has yet to hand " + Plural(line.pending_hints(), "chunk") + " to other replicas.",
        "Bring all replicas up, and wait; `kvfs-admin hints` shows the progress.", response);
  }
  if (line.unmerged_keys() > 0) {
    AddObstacle("unmerged", name + " has writes that no majority has merged yet.",
                "Bring a majority of the replicas back, and wait for the merge.", response);
  }
}

void CheckSiteLinks(const RemainingNodes& remaining, admin::OkToStopResponse* response) {
  std::set<std::string> sites;
  std::vector<admin::NodeStatus> lines;
  for (const auto& [node, line] : remaining) {
    sites.insert(line->datacentre());
    lines.push_back(*line);
  }
  for (const auto& [one, other] : FindSitesApart(lines)) {
    if (sites.contains(one) && sites.contains(other)) {
      *response->add_obstacles() = SitesApartWarning(one, other);
    }
  }
}

// A full node still takes part in a quorum, but a write that needs its copy fails.
void CheckSpace(const admin::NodeStatus& line, admin::OkToStopResponse* response) {
  constexpr uint64_t kNeededBytes = 64U << 20;
  constexpr uint64_t kNeededPartOfSmallDisk = 10;
  if (line.available_bytes() <
      std::min(kNeededBytes, line.capacity_bytes() / kNeededPartOfSmallDisk)) {
    AddObstacle("disk-full", std::format("Node {} has no space for new files.", line.node_id()),
                "Make room on its disk first.", response);
  }
}

bool Remains(const admin::NodeStatus& line, const std::vector<env::NodeId>& stopping) {
  return line.state() == "up" && line.answers() && !std::ranges::contains(stopping, line.node_id());
}

}  // namespace

NodePairs LinksNeeded(const ring::Layout& layout, const std::vector<admin::NodeStatus>& lines,
                      const std::vector<env::NodeId>& stopping) {
  std::set<env::NodeId> remaining;
  for (const admin::NodeStatus& line : lines) {
    if (Remains(line, stopping)) {
      remaining.insert(line.node_id());
    }
  }
  std::set<std::pair<env::NodeId, env::NodeId>> pairs;
  for (uint32_t partition = 0; partition < layout.partition_count(); ++partition) {
    std::vector<env::NodeId> voters = layout.PreferenceList(partition);
    if (std::erase_if(voters, [&](env::NodeId node) { return !remaining.contains(node); }) == 0) {
      continue;
    }
    for (const env::NodeId one : voters) {
      for (const env::NodeId other : voters) {
        if (one < other) {
          pairs.emplace(one, other);
        }
      }
    }
  }
  return {pairs.begin(), pairs.end()};
}

Result<std::vector<env::NodeId>> ChooseNodes(const admin::NodeChoice& choice,
                                             const std::vector<admin::NodeStatus>& lines) {
  std::set<env::NodeId> chosen;
  for (const env::NodeId node : choice.nodes()) {
    if (!std::ranges::contains(lines, node, &admin::NodeStatus::node_id)) {
      return Status::InvalidArgument("there is no node " + std::to_string(node) +
                                     " in this cluster; `kvfs-admin status` lists the nodes");
    }
    chosen.insert(node);
  }
  for (const std::string& datacentre : choice.datacentres()) {
    bool is_known = false;
    for (const admin::NodeStatus& line : lines) {
      if (line.datacentre() == datacentre) {
        chosen.insert(line.node_id());
        is_known = true;
      }
    }
    if (!is_known) {
      return Status::InvalidArgument("no node is in datacentre '" + datacentre +
                                     "'; `kvfs-admin status` lists the nodes");
    }
  }
  if (chosen.empty()) {
    return Status::InvalidArgument("name at least one node by its id, or pass --datacentre");
  }
  return std::vector<env::NodeId>(chosen.begin(), chosen.end());
}

admin::OkToStopResponse CheckStop(const ring::RingView& layouts,
                                  const std::vector<admin::NodeStatus>& lines,
                                  const std::vector<env::NodeId>& stopping,
                                  const NodePairs& apart) {
  admin::OkToStopResponse response;
  response.mutable_nodes()->Add(stopping.begin(), stopping.end());
  RemainingNodes remaining;
  bool is_changing = layouts.next() != nullptr;
  for (const admin::NodeStatus& line : lines) {
    if (std::ranges::contains(stopping, line.node_id())) {
      CheckHandoffs(line, &response);
    } else if (Remains(line, stopping)) {
      remaining[line.node_id()] = &line;
      CheckSpace(line, &response);
    }
    is_changing = is_changing || line.layout_number() > layouts.newest().id().number;
  }
  // The replicas that count now are about to hand their partitions over.
  if (is_changing) {
    AddObstacle("changing-layout", "The layout is changing.",
                "Wait; `kvfs-admin transfers` shows the progress.", &response);
  }
  CheckPartitions(layouts.current(), remaining, &response);
  CheckSiteLinks(remaining, &response);
  for (const auto& [one, other] : apart) {
    AddObstacle("nodes-apart", std::format("Nodes {} and {} cannot reach each other.", one, other),
                "Check the network between them.", &response);
  }
  return response;
}

}  // namespace kvfs::ops
