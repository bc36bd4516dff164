// kvfs-admin plan, apply, join, leave, replace, transfers. A plan is computed here, from the layout
// that a node tells; what is applied the node computes again, to the same end.
#include <strings.h>
#include <time.h>

#include <algorithm>
#include <charconv>
#include <chrono>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "kvcore/base/plural.h"
#include "kvcore/ring/plan.h"
#include "tools/admin/commands/cluster/cluster_commands.h"
#include "tools/admin/connect/cluster_of.h"
#include "tools/admin/render/print.h"
#include "tools/common/cli/members.h"
#include "tools/common/cli/size.h"
#include "tools/common/cli/table.h"

namespace kvfs::tools {
namespace {

using nlohmann::json;
using ring::Change;

// The layout, and where the nodes outside it say that they are.
struct Cluster {
  ring::Layout layout;
  std::map<uint64_t, admin::NodeStatus> outsiders;
};

// What the word does not say is as the node itself says, or else as `known`, if that is a member;
// else a node that says no datacentre is in the only one there is.
Result<Change> ChangeOf(Change::Kind kind, const std::string& word, const Cluster& cluster,
                        std::optional<uint64_t> known = {}) {
  const ring::Layout& layout = cluster.layout;
  KVFS_ASSIGN_OR_RETURN(NodeAddress node, ParseNodePlace(word));
  if (const auto said = cluster.outsiders.find(node.node); said != cluster.outsiders.end()) {
    node.zone = node.zone.empty() ? said->second.zone() : node.zone;
    node.datacentre = node.datacentre.empty() ? said->second.datacentre() : node.datacentre;
  }
  Change change;
  change.kind = kind;
  if (const ring::Member* const member = layout.FindMember(known.value_or(node.node))) {
    change.member = *member;
    if (node.is_witness && !member->is_thin) {
      return Status::InvalidArgument("node " + std::to_string(member->node) +
                                     " stores content; remove it, and then add the witness");
    }
  } else if (const ring::Member* const absentee = layout.FindAbsentee(known.value_or(node.node))) {
    change.member = *absentee;
  } else if (layout.spec().datacentres.size() == 1) {
    change.member.datacentre = layout.spec().datacentres.front().name;
  } else if (node.datacentre.empty()) {
    return Status::InvalidArgument(
        "'" + word + "' names no datacentre, and the cluster has several; append /datacentre=NAME");
  }
  change.member.node = node.node;
  change.member.is_thin |= node.is_witness;
  if (word.find("/weight=") != std::string::npos) {
    change.member.weight = node.weight;
  }
  if (!node.zone.empty()) {
    change.member.zone = node.zone;
  }
  if (!node.datacentre.empty()) {
    change.member.datacentre = node.datacentre;
  }
  return change;
}

Result<Change> Replacement(const std::string& word, const Cluster& cluster) {
  const size_t equals = word.find('=');
  if (equals == std::string::npos) {
    return Status::InvalidArgument("invalid replacement '" + word +
                                   "'; expected two node ids as OLD=NEW, such as 3=5");
  }
  KVFS_ASSIGN_OR_RETURN(const NodeAddress old, ParseNodePlace(word.substr(0, equals)));
  KVFS_ASSIGN_OR_RETURN(
      Change change, ChangeOf(Change::Kind::kReplace, word.substr(equals + 1), cluster, old.node));
  change.replaced = old.node;
  return change;
}

// Appends the change for "all", "N" or "DATACENTRE=N".
Status AddReplicas(const std::string& word, std::vector<ring::Datacentre> datacentres,
                   std::vector<Change>* changes) {
  const size_t equals = word.rfind('=');
  const std::string count = word.substr(equals + 1);
  uint32_t replicas = ring::kReplicasOnAllNodes;
  const auto [end, error] = std::from_chars(count.data(), count.data() + count.size(), replicas);
  if (strcasecmp(count.c_str(), "all") != 0 &&
      (error != std::errc() || *end != '\0' || replicas < 1 ||
       replicas > ring::kMaxReplicationFactor)) {
    return Status::InvalidArgument("invalid --replicas '" + word +
                                   "'; expected 1 to 16 or all, optionally after DATACENTRE=");
  }
  std::erase_if(datacentres, [&](const ring::Datacentre& datacentre) {
    return equals != std::string::npos && datacentre.name != word.substr(0, equals);
  });
  for (const ring::Datacentre& datacentre : datacentres) {
    changes->push_back(
        {.kind = Change::Kind::kSetDatacentre, .datacentre = {datacentre.name, replicas}});
  }
  return datacentres.empty()
             ? Status::InvalidArgument("--replicas '" + word + "' names an unknown datacentre")
             : Status::Ok();
}

Status AddRemoval(const std::string& datacentre, const ring::Layout& layout,
                  std::vector<Change>* changes) {
  const size_t before = changes->size();
  for (const ring::Member& member : layout.members()) {
    if (member.datacentre == datacentre) {
      changes->push_back({.kind = Change::Kind::kLeave, .member = member});
    }
  }
  return changes->size() > before
             ? Status::Ok()
             : Status::InvalidArgument("no member is in datacentre '" + datacentre +
                                       "'; `kvfs-admin ring` lists them");
}

Result<std::vector<Change>> ChangesOf(const PlanFlags& flags, const Cluster& cluster) {
  std::vector<Change> changes;
  std::vector<ring::Datacentre> datacentres = cluster.layout.spec().datacentres;
  for (const auto& [kind, words] :
       {std::pair{Change::Kind::kJoin, &flags.add}, std::pair{Change::Kind::kSet, &flags.set},
        std::pair{Change::Kind::kReplace, &flags.replace},
        std::pair{Change::Kind::kLeave, &flags.remove}}) {
    for (const std::string& word : *words) {
      KVFS_ASSIGN_OR_RETURN(Change change, kind == Change::Kind::kReplace
                                               ? Replacement(word, cluster)
                                               : ChangeOf(kind, word, cluster));
      const std::string& name = change.member.datacentre;
      if (std::ranges::count(datacentres, name, &ring::Datacentre::name) == 0) {
        datacentres.push_back({name, datacentres.front().replication_factor});
        changes.push_back({.kind = Change::Kind::kSetDatacentre, .datacentre = datacentres.back()});
      }
      changes.push_back(change);
      if (kind == Change::Kind::kReplace) {  // which alone would take over the old node's place
        changes.push_back({.kind = Change::Kind::kSet, .member = change.member});
      }
    }
  }
  for (const std::string& name : flags.remove_datacentres) {
    KVFS_RETURN_IF_ERROR(AddRemoval(name, cluster.layout, &changes));
  }
  for (const std::string& word : flags.replicas) {
    KVFS_RETURN_IF_ERROR(AddReplicas(word, datacentres, &changes));
  }
  if (!flags.metadata_replicas.empty()) {
    changes.push_back({.kind = flags.metadata_replicas == "all" ? Change::Kind::kKeysEverywhere
                                                                : Change::Kind::kKeysWithChunks});
  }
  if (changes.empty()) {
    return Status::InvalidArgument(
        "no change was given; pass --add, --set, --replace, --remove, --remove-datacentre, "
        "--replicas or --metadata-replicas");
  }
  return changes;
}

json PlanJson(const ring::Plan& plan) {
  json transfers = json::array();
  for (const ring::Transfer& transfer : plan.transfers) {
    transfers.push_back(
        {{"partition", transfer.partition}, {"from", transfer.from}, {"to", transfer.to}});
  }
  json members = json::array();
  const auto counts = plan.next.PartitionsPerMember();
  for (size_t i = 0; i < counts.size(); ++i) {
    members.push_back({{"node_id", plan.next.members()[i].node}, {"partitions", counts[i]}});
  }
  return {{"number", plan.next.id().number}, {"members", members}, {"transfers", transfers}};
}

// What is staged, and what it would lead to.
struct Staged {
  ring::Layout layout;
  std::vector<Change> changes;
  ring::Plan plan;
};

std::string FewerCopiesText(const Staged& staged) {
  const size_t before = staged.layout.ChunkReplicas(0).size();
  const size_t after = staged.plan.next.ChunkReplicas(0).size();
  if (after >= before) {
    return "";
  }
  return "\nContent will have " + Plural(after, "copy", "copies") + " in place of " +
         std::to_string(before) + ".\n";
}

Result<Staged> Stage(Asker* asker, const PlanFlags& flags) {
  ops::AdminRequest request;
  request.mutable_ring();
  KVFS_ASSIGN_OR_RETURN(const auto response, asker->Ask(request));
  KVFS_ASSIGN_OR_RETURN(ring::Layout layout, ring::DecodeLayout(response.ring().layout()));
  Cluster cluster{layout};
  request.mutable_members();
  KVFS_ASSIGN_OR_RETURN(const auto members, asker->Ask(request));
  for (const admin::NodeStatus& node : members.members().nodes()) {
    if (!node.in_layout()) {
      cluster.outsiders[node.node_id()] = node;
    }
  }
  KVFS_ASSIGN_OR_RETURN(std::vector<Change> changes, ChangesOf(flags, cluster));
  request.mutable_journal();
  if (const auto journal = asker->Ask(request);
      journal.ok() && !journal->journal().mode().empty()) {
    const size_t asked = changes.size();
    ring::KeepFullReplicas(layout.spec(), &changes);
    if (changes.size() > asked && !flags.replicas.empty()) {
      return Status::InvalidArgument(
          "local-first mounts need all data on every node; pass --replicas all, or leave it out");
    }
  }
  KVFS_ASSIGN_OR_RETURN(ring::Plan plan, ring::PlanChange(layout, changes));
  return Staged{std::move(layout), std::move(changes), std::move(plan)};
}

// Drops the removals that an earlier run has made, so that an interrupted command can be repeated.
// A node that nobody has heard of stays, as an error.
Status DropFinishedRemovals(Asker* asker, std::vector<std::string>* removals, uint64_t* number) {
  ops::AdminRequest request;
  request.mutable_ring();
  KVFS_ASSIGN_OR_RETURN(const auto response, asker->Ask(request));
  KVFS_ASSIGN_OR_RETURN(const ring::Layout layout, ring::DecodeLayout(response.ring().layout()));
  *number = layout.id().number;
  request.mutable_members();
  KVFS_ASSIGN_OR_RETURN(const auto members, asker->Ask(request));
  std::erase_if(*removals, [&](const std::string& word) {
    const Result<NodeAddress> named = ParseNodePlace(word);
    return named.ok() && layout.FindMember(named->node) == nullptr &&
           layout.FindAbsentee(named->node) == nullptr &&
           std::ranges::contains(members.members().nodes(), named->node, &admin::NodeStatus::node_id);
  });
  return Status::Ok();
}

Result<admin::TransfersResponse> AskForTransfers(Asker* asker) {
  ops::AdminRequest request;
  request.mutable_transfers();
  KVFS_ASSIGN_OR_RETURN(const auto response, asker->Ask(request));
  return response.transfers();
}

json TransfersJson(const admin::TransfersResponse& transfers) {
  json nodes = json::array();
  for (const auto& node : transfers.nodes()) {
    nodes.push_back({{"node_id", node.node_id()},
                     {"answers", node.answers()},
                     {"layout_number", node.layout_number()},
                     {"in_transition", node.in_transition()},
                     {"partitions", node.partitions()},
                     {"wanted", node.wanted()},
                     {"moved", node.moved()},
                     {"moved_keys", node.moved_keys()},
                     {"moved_chunks", node.moved_chunks()},
                     {"moved_bytes", node.moved_bytes()},
                     {"trouble", node.trouble()},
                     {"to_erase", node.to_erase()}});
  }
  return {{"layout_number", transfers.layout_number()},
          {"in_transition", transfers.in_transition()},
          {"moving", transfers.moving()},
          {"nodes", nodes}};
}

std::string TransfersText(const admin::TransfersResponse& transfers) {
  const std::string layout = "layout " + std::to_string(transfers.layout_number());
  std::string out = transfers.in_transition()
                        ? layout + " is being applied; " + Plural(transfers.moving(), "partition") +
                              " left to move\n\n"
                        : layout + " is complete\n\n";
  std::vector<std::vector<std::string>> rows;
  for (const auto& node : transfers.nodes()) {
    const auto count = [&](uint64_t number) {
      return node.answers() ? std::to_string(number) : std::string("?");
    };
    rows.push_back({std::to_string(node.node_id()), std::to_string(node.partitions()),
                    count(node.moved()) + "/" + count(node.wanted()), count(node.moved_keys()),
                    count(node.moved_chunks()),
                    node.answers() ? FormatSize(node.moved_bytes()) : "?", count(node.to_erase())});
  }
  out +=
      FormatTable({"NODE", "PARTITIONS", "FETCHED", "KEYS", "CHUNKS", "BYTES", "TO ERASE"}, rows);
  for (const auto& node : transfers.nodes()) {
    if (!node.answers()) {
      out += "node " + std::to_string(node.node_id()) + " is unreachable\n";
    } else if (!node.trouble().empty()) {
      out += "node " + std::to_string(node.node_id()) + " is waiting: " + node.trouble() + "\n";
    } else if (node.layout_number() < transfers.layout_number()) {
      out += "node " + std::to_string(node.node_id()) + " is still on layout " +
             std::to_string(node.layout_number()) + "\n";
    }
  }
  return out;
}

// Until the layout is complete.
Result<int> Wait(const AdminFlags& flags, Asker* asker, uint64_t number) {
  using std::chrono::steady_clock;
  constexpr timespec kPause{.tv_sec = 0, .tv_nsec = 500'000'000};
  const auto begin = steady_clock::now();
  ProgressLine line;
  constexpr std::chrono::seconds kQuietTime{10};  // most obstacles go by themselves before that
  std::set<uint64_t> reported;
  uint64_t most_moving = 0;
  while (true) {
    KVFS_ASSIGN_OR_RETURN(const auto transfers, AskForTransfers(asker));
    uint64_t bytes = 0;
    for (const auto& node : transfers.nodes()) {
      bytes += node.moved_bytes();
      if (!node.trouble().empty() && steady_clock::now() - begin > kQuietTime &&
          reported.insert(node.node_id()).second) {
        line.Clear();
        PrintLine(stderr, "node %s is waiting: %s", std::to_string(node.node_id()).c_str(),
                  node.trouble().c_str());
      }
    }
    most_moving = std::max(most_moving, uint64_t{transfers.moving()});
    const std::chrono::duration<double> took = steady_clock::now() - begin;
    line.Show("moving partitions: " +
              ProgressText(most_moving - transfers.moving(), most_moving, bytes, took.count()));
    if (transfers.layout_number() > number ||
        (transfers.layout_number() == number && !transfers.in_transition())) {
      line.Clear();
      if (flags.json) {
        PrintJson(TransfersJson(transfers));
      } else {
        PrintText(TransfersText(transfers));
      }
      return kExitOk;
    }
    nanosleep(&kPause, nullptr);
  }
}

}  // namespace

Result<int> PlanCommand(const AdminFlags& flags, const PlanFlags& plan_flags) {
  KVFS_ASSIGN_OR_RETURN(const auto asker, OpenCluster(flags));
  KVFS_ASSIGN_OR_RETURN(const Staged staged, Stage(asker.get(), plan_flags));
  if (flags.json) {
    PrintJson(PlanJson(staged.plan));
  } else {
    PrintText(ring::Picture(staged.layout, staged.plan) + FewerCopiesText(staged) +
              "\nNothing was changed. Run `kvfs-admin apply` with the same options to do it.\n");
  }
  return kExitOk;
}

Result<int> ApplyCommand(const AdminFlags& flags, const PlanFlags& plan_flags, bool wait) {
  KVFS_ASSIGN_OR_RETURN(const auto asker, OpenCluster(flags));
  KVFS_ASSIGN_OR_RETURN(const Staged staged, Stage(asker.get(), plan_flags));
  ops::AdminRequest request;
  admin::ApplyRequest* const apply = request.mutable_apply();
  apply->set_base_number(staged.layout.id().number);
  apply->set_base_hash(staged.layout.id().hash);
  for (const Change& change : staged.changes) {
    admin::LayoutChange* const one = apply->add_changes();
    one->set_kind(static_cast<uint32_t>(change.kind));
    one->set_node(change.member.node);
    one->set_weight(change.member.weight);
    one->set_datacentre(change.member.datacentre);
    one->set_zone(change.member.zone);
    one->set_replaced(change.replaced);
    one->set_is_thin(change.kind == Change::Kind::kJoin && change.member.is_thin);
    if (change.kind == Change::Kind::kSetDatacentre) {
      one->set_datacentre(change.datacentre.name);
      one->set_replicas(change.datacentre.replication_factor);
    }
  }
  KVFS_ASSIGN_OR_RETURN(const auto response, asker->Ask(request));
  const uint64_t number = response.apply().layout_number();
  if (!flags.json) {
    PrintText(ring::Picture(staged.layout, staged.plan) + FewerCopiesText(staged) + "\nLayout " +
              std::to_string(number) +
              " is committed, and the nodes are moving data." +
              (wait ? "\n" : "\n`kvfs-admin transfers` shows the progress.\n"));
    std::fflush(stdout);
  } else if (!wait) {
    PrintJson(PlanJson(staged.plan));
  }
  if (wait) {
    return Wait(flags, asker.get(), number);
  }
  return kExitOk;
}

Result<int> LeaveClusterCommand(const AdminFlags& flags, PlanFlags plan_flags, bool wait) {
  {
    KVFS_ASSIGN_OR_RETURN(const auto asker, OpenCluster(flags));
    uint64_t number = 0;
    KVFS_RETURN_IF_ERROR(DropFinishedRemovals(asker.get(), &plan_flags.remove, &number));
    if (plan_flags.remove.empty() && !flags.json) {
      PrintLine("These nodes are out of the layout already.");
    }
    if (plan_flags.remove.empty() && wait) {
      return Wait(flags, asker.get(), number);
    }
  }
  return plan_flags.remove.empty() ? TransfersCommand(flags) : ApplyCommand(flags, plan_flags, wait);
}

Result<int> TransfersCommand(const AdminFlags& flags) {
  KVFS_ASSIGN_OR_RETURN(const auto asker, OpenCluster(flags));
  KVFS_ASSIGN_OR_RETURN(const auto transfers, AskForTransfers(asker.get()));
  if (flags.json) {
    PrintJson(TransfersJson(transfers));
  } else {
    PrintText(TransfersText(transfers));
  }
  return kExitOk;
}

}  // namespace kvfs::tools
