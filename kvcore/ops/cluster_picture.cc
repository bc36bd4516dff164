#include "kvcore/ops/cluster_picture.h"

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "kvcore/base/plural.h"
#include "kvcore/ops/copy_count.h"
#include "kvcore/ops/job_status.h"
#include "kvcore/ring/plan.h"

namespace kvfs::ops {
namespace {

using admin::NodeStatus;
using membership::State;

// Of the capacity; with less left somebody should look.
constexpr uint64_t kLittleSpacePart = 10;

struct StateNames {
  const char* word;
  char letter;
};
StateNames NamesOf(State state) {
  switch (state) {
    case State::kAlive:
      return {"up", 'U'};
    case State::kSuspect:
      return {"suspect", 'S'};
    case State::kDead:
      return {"down", 'D'};
    case State::kLeft:
      return {"left", 'L'};
  }
  return {"?", '?'};
}

char RoleLetter(const ring::Layout& layout, env::NodeId node) {
  const ring::Member* const member = layout.FindMember(node);
  if (member == nullptr) {
    return 'J';
  }
  if (member->weight == 0) {
    return 'C';
  }
  return ring::IsWitness(layout.spec(), *member) ? 'W' : 'N';
}

std::string Name(const NodeStatus& line) {
  std::string name = "Node " + std::to_string(line.node_id());
  if (!line.name().empty()) {
    name += " (" + line.name() + ")";
  }
  if (!line.zone().empty()) {
    name += " (zone " + line.zone() + ")";
  }
  return name;
}

class Warnings {
 public:
  explicit Warnings(admin::ClusterStatus* status) : status_(status) {}
  void Add(const std::string& kind, const std::string& message, const std::string& advice) {
    admin::Warning* const warning = status_->add_warnings();
    warning->set_kind(kind);
    warning->set_message(message);
    warning->set_advice(advice);
    warning->set_is_note(kind == "few-nodes" || kind == "few-zones" || kind == "joining" ||
                         kind == "changing-layout" || kind == "maintenance");
  }

 private:
  admin::ClusterStatus* const status_;
};

void WarnOfNode(const NodeStatus& line, const ring::Layout& placed, Warnings* warnings) {
  const ring::LayoutId& layout = placed.id();
  const bool is_member = line.in_layout() || line.is_listed();
  if (line.is_removed() || (!is_member && line.state() != "up")) {
    return;  // it was taken out, or had nothing yet: nobody misses it
  }
  if (!is_member && placed.FindAbsentee(line.node_id()) != nullptr) {
    warnings->Add("joining", Name(line) + " has returned, and is about to take its share again.",
                  "Wait; `kvfs-admin transfers` shows the progress.");
  } else if (!is_member) {
    const bool is_in_named_site = !line.datacentre().empty() && line.datacentre() != "here";
    warnings->Add("joining",
                  Name(line) +
                      (is_in_named_site ? " of datacentre " + line.datacentre() : "") +
                      " is up but not in the layout, so it stores no data.",
                  "Add it with `kvfs-admin join " + std::to_string(line.node_id()) +
                      "`, or stop it if you have removed it.");
  }
  if (line.in_maintenance()) {
    warnings->Add("maintenance",
                  Name(line) + " is marked for maintenance, so its copies are never rebuilt.",
                  "When the work is done, run `kvfs-admin maintenance off " +
                      std::to_string(line.node_id()) + "`.");
  }
  if (line.state() != "up") {
    const std::string what = line.state() == "suspect" ? " is unreachable and may be down."
                             : line.state() == "left"  ? " has been stopped."
                                                       : " is down.";
    warnings->Add("node-down", Name(line) + what,
                  "Start the node, or check the network between the nodes.");
    return;
  }
  if (!line.answers()) {
    warnings->Add("silent", Name(line) + " is up but does not answer requests.",
                  "Check the network to it, its log and its load.");
    return;
  }
  if (line.layout_number() != layout.number) {
    warnings->Add("changing-layout",
                  Name(line) + " uses layout " + std::to_string(line.layout_number()) +
                      "; the queried node uses layout " + std::to_string(layout.number) + ".",
                  "Wait for the layout change; `kvfs-admin transfers` shows its progress.");
  } else if (line.layout_hash() != layout.hash) {
    warnings->Add("other-layout",
                  Name(line) + " was started with different members, zones, weights or replicas.",
                  "Restart it with the same --members and --replicas as the other nodes.");
  }
  if (line.read_only()) {
    warnings->Add("read-only", Name(line) + " is read-only: " + line.read_only_reason() + ".",
                  "Check its disk, then restart the node.");
  }
  for (const env::JobState& job : FailingJobs(line.stuck_jobs())) {
    warnings->Add("job-failing",
                  Name(line) + " cannot " + job.activity + ": " + job.last_error.message() + ".",
                  AdviceFor(job));
  }
  if (line.suspect_partitions() > 0) {
    warnings->Add(
        "rebuilding",
        Name(line) + " is recovering " + Plural(line.suspect_partitions(), "partition") +
            " because it is new or has lost its power or its disk.",
        "Keep the other replicas up, and wait. If one is lost for good, run `kvfs-admin recover`.");
  }
  if (line.incomplete_partitions() > 0) {
    warnings->Add("missing-copies",
                  Name(line) + " is fetching its copies of the content, and lacks some in " +
                      std::to_string(line.incomplete_partitions()) + " of " +
                      Plural(line.partitions(), "partition") +
                      (line.has_seconds_left() ? "; " + TimeLeftText(line.seconds_left()) : "") +
                      ".",
                  "Keep the other replicas up, and replace no other disk until this is over. "
                  "`kvfs-admin repair` fetches them now.");
  }
  if (line.lagging_partitions() > 0 && line.suspect_partitions() == 0) {
    warnings->Add("lagging",
                  Name(line) + " has missed changes in " +
                      Plural(line.lagging_partitions(), "partition") + ".",
                  "Wait for it to catch up, or run `kvfs-admin repair`.");
  }
  if (line.content_check() == admin::CONTENT_CHECK_PENDING) {
    warnings->Add("checking-content",
                  Name(line) + " has yet to check that all files still have their content.",
                  "Wait, and keep the disks of the nodes that were removed until this is over.");
  }
  if (line.unmerged_keys() > 0) {
    warnings->Add(
        "unmerged",
        Name(line) + " has unmerged writes to " + (line.unmerged_is_more() ? "at least " : "") +
            Plural(line.unmerged_keys(), "partition key") + ", accepted without a quorum.",
        "Bring a majority of the replicas back; the merge then starts by itself.");
  }
  if (line.capacity_bytes() > 0 &&
      line.available_bytes() < line.capacity_bytes() / kLittleSpacePart) {
    warnings->Add("disk-full", Name(line) + " has less than a tenth of its space free.",
                  "Delete files, or give the node more space.");
  }
}

std::string AdviceToAddNodes(uint64_t nodes, uint64_t replicas) {
  if (nodes == 2 && replicas == 3) {
    return "Add a node to get the third.";
  }
  return "Add " + Plural(replicas - nodes, "node") + " to get " +
         Plural(replicas, "copy", "copies") + ".";
}

void WarnOfPlaces(const ring::Layout& layout, Warnings* warnings) {
  for (const ring::Datacentre& datacentre : layout.spec().datacentres) {
    std::set<std::string> zones;
    uint64_t nodes = 0;
    for (const ring::Member& member : layout.members()) {
      if (member.datacentre == datacentre.name && member.weight > 0 && !member.is_thin) {
        zones.insert(member.zone);
        ++nodes;
      }
    }
    if (nodes == 0 || datacentre.replication_factor == ring::kReplicasOnAllNodes) {
      continue;  // one that was given up, or in which every node stores everything
    }
    const std::string subject =
        layout.spec().datacentres.size() > 1 ? "Data in datacentre " + datacentre.name : "Data";
    if (nodes < datacentre.replication_factor) {
      warnings->Add("few-nodes",
                    subject + " has " + Plural(nodes, "copy", "copies") + "; " +
                        std::to_string(datacentre.replication_factor) + " are configured.",
                    AdviceToAddNodes(nodes, datacentre.replication_factor));
    } else if (zones.size() > 1 && zones.size() < datacentre.replication_factor) {
      warnings->Add("few-zones",
                    subject + " has " + Plural(datacentre.replication_factor, "copy", "copies") +
                        " in only " + Plural(zones.size(), "zone") +
                        ", so the failure of one zone can take out several copies.",
                    "Spread the nodes over " + Plural(datacentre.replication_factor, "zone") + ".");
    }
  }
}

}  // namespace

std::vector<NodeStatus> DescribeNodes(const ring::Layout& layout, const membership::View& view) {
  std::map<env::NodeId, NodeStatus> lines;
  const auto counts = layout.PartitionsPerMember();
  for (size_t i = 0; i < counts.size(); ++i) {
    const ring::Member& member = layout.members()[i];
    NodeStatus& line = lines[member.node];
    line.set_zone(member.zone);
    line.set_datacentre(member.datacentre);
    line.set_weight(member.weight);
    line.set_partitions(counts[i]);
    line.set_in_layout(true);
  }
  for (uint32_t partition = 0; partition < layout.partition_count(); ++partition) {
    NodeStatus& line = lines[layout.members()[layout.Replicas(partition)[0]].node];
    line.set_primaries(line.primaries() + 1);
  }
  for (const auto& [node, status] : view.peers()) {
    NodeStatus& line = lines[node];
    line.set_address(status.peer.address);
    line.set_incarnation(status.peer.incarnation);
    if (!line.in_layout()) {
      line.set_zone(status.peer.zone);
      line.set_datacentre(status.peer.datacentre);
    }
    for (const env::NodeId confirmer : status.confirmers) {
      line.add_confirmers(confirmer);
    }
  }
  std::vector<NodeStatus> result;
  for (auto& [node, line] : lines) {
    const StateNames names = NamesOf(view.StateOf(node));
    const char place = RoleLetter(layout, node);
    line.set_node_id(node);
    line.set_state(names.word);
    line.set_code(std::string{names.letter, place});
    result.push_back(std::move(line));
  }
  return result;
}

void AddReport(const NodeStatus& report, NodeStatus* line) {
  line->set_answers(true);
  line->set_version(report.version());
  line->set_uptime_millis(report.uptime_millis());
  line->set_capacity_bytes(report.capacity_bytes());
  line->set_available_bytes(report.available_bytes());
  line->set_used_bytes(report.used_bytes());
  line->set_pending_hints(report.pending_hints());
  line->set_unmerged_keys(report.unmerged_keys());
  line->set_unmerged_is_more(report.unmerged_is_more());
  line->set_read_only(report.read_only());
  line->set_read_only_reason(report.read_only_reason());
  line->set_suspect_partitions(report.suspect_partitions());
  *line->mutable_recovering_in() = report.recovering_in();
  line->set_layout_number(report.layout_number());
  line->set_layout_hash(report.layout_hash());
  *line->mutable_stuck_jobs() = report.stuck_jobs();
  line->set_may_lack_chunks(report.may_lack_chunks());
  line->set_content_check(report.content_check());
  line->set_missing_chunks(report.missing_chunks());
  if (report.has_seconds_left()) {
    line->set_seconds_left(report.seconds_left());
  }
  if (report.has_compared_millis_ago()) {
    line->set_compared_millis_ago(report.compared_millis_ago());
  }
}

bool Votes(const NodeStatus& line, uint32_t partition) {
  return line.state() == "up" && line.answers() && !line.read_only() &&
         !std::ranges::binary_search(line.recovering_in(), partition);
}

std::set<std::pair<std::string, std::string>> FindSitesApart(const std::vector<NodeStatus>& lines) {
  std::set<std::pair<std::string, std::string>> pairs;
  for (const NodeStatus& line : lines) {
    for (const std::string& other : line.unreachable_datacentres()) {
      pairs.emplace(std::min(line.datacentre(), other), std::max(line.datacentre(), other));
    }
  }
  return pairs;
}

admin::Warning SitesApartWarning(const std::string& one, const std::string& other) {
  admin::Warning warning;
  warning.set_kind("sites-apart");
  warning.set_message("Nodes of the datacentres " + one + " and " + other +
                      " cannot reach each other.");
  warning.set_advice("Check the network between these datacentres.");
  return warning;
}

admin::ClusterStatus Summarise(const ring::Layout& layout, const std::vector<NodeStatus>& lines) {
  admin::ClusterStatus status;
  status.set_layout_number(layout.id().number);
  status.set_layout_hash(layout.id().hash);
  status.set_partitions(layout.partition_count());
  status.set_replicas(static_cast<uint32_t>(layout.replica_count()));
  std::set<env::NodeId> away;
  std::map<env::NodeId, const NodeStatus*> by_node;
  for (const NodeStatus& line : lines) {
    by_node[line.node_id()] = &line;
    if (line.state() != "up" || !line.answers()) {
      away.insert(line.node_id());
    }
  }
  uint32_t without_majority = 0;
  uint32_t not_whole = 0;
  uint32_t out_of_reach = 0;
  for (uint32_t partition = 0; partition < layout.partition_count(); ++partition) {
    const auto homes = layout.PreferenceList(partition);
    const auto gone = static_cast<size_t>(std::count_if(
        homes.begin(), homes.end(), [&](env::NodeId node) { return away.count(node) > 0; }));
    const auto votes = std::ranges::count_if(homes, [&](env::NodeId node) {
      return by_node.contains(node) && Votes(*by_node.at(node), partition);
    });
    without_majority += 2 * votes <= std::ssize(homes) ? 1 : 0;
    not_whole += gone > 0 ? 1 : 0;
    out_of_reach += gone == homes.size() ? 1 : 0;
  }
  status.set_without_majority(without_majority);
  status.set_not_whole(not_whole);
  Warnings warnings(&status);
  if (without_majority > 0) {
    warnings.Add("no-majority",
                 "No quorum for " + std::to_string(without_majority) + " of " +
                     Plural(layout.partition_count(), "partition") +
                     ": too many replicas are unreachable, recovering or read-only.",
                 "Bring back the nodes listed below. "
                 "If they are lost for good, run `kvfs-admin recover`.");
  }
  if (out_of_reach > 0) {
    warnings.Add("out-of-reach",
                 "No replica of " + std::to_string(out_of_reach) + " of " +
                     Plural(layout.partition_count(), "partition") +
                     " is reachable, so their directories and content cannot be used here.",
                 "Bring back the nodes listed below; `kvfs-admin ring` shows which hold what.");
  }
  for (const auto& [one, other] : FindSitesApart(lines)) {
    *status.add_warnings() = SitesApartWarning(one, other);
  }
  for (const NodeStatus& line : lines) {
    WarnOfNode(line, layout, &warnings);
  }
  WarnOfPlaces(layout, &warnings);
  return status;
}

}  // namespace kvfs::ops
