#include "tools/admin/commands/cluster/stop_commands.h"

#include <chrono>
#include <set>
#include <thread>

#include "kvcore/node/topology/maintenance_marks.h"
#include "tools/admin/connect/cluster_of.h"
#include "tools/admin/render/print.h"
#include "tools/common/cli/printable.h"

namespace kvfs::tools {
namespace {

admin::NodeChoice NodeChoiceOf(const NodeChoiceFlags& flags) {
  admin::NodeChoice choice;
  choice.mutable_nodes()->Add(flags.nodes.begin(), flags.nodes.end());
  for (const std::string& datacentre : flags.datacentres) {
    choice.add_datacentres(datacentre);
  }
  return choice;
}

// Returns "node 1" or "nodes 1, 2".
std::string NodeIdsText(const std::vector<uint64_t>& nodes) {
  std::string ids;
  for (const uint64_t id : nodes) {
    ids += (ids.empty() ? "" : ", ") + std::to_string(id);
  }
  return (nodes.size() == 1 ? "node " : "nodes ") + ids;
}

void PrintStopVerdict(const AdminFlags& flags, const admin::OkToStopResponse& verdict) {
  const std::vector<uint64_t> nodes(verdict.nodes().begin(), verdict.nodes().end());
  const bool is_ok = verdict.obstacles().empty();
  std::string text =
      is_ok ? "ok to stop " + NodeIdsText(nodes) + ": all files stay readable and writable\n"
            : "do not stop " + NodeIdsText(nodes) + " now\n";
  nlohmann::json obstacles = nlohmann::json::array();
  for (const admin::Warning& obstacle : verdict.obstacles()) {
    obstacles.push_back({{"kind", obstacle.kind()},
                         {"message", obstacle.message()},
                         {"advice", obstacle.advice()}});
    text += "\n" + Wrapped("reason:", Printable(obstacle.message())) +
            Wrapped("  what to do:", Printable(obstacle.advice()));
  }
  if (flags.json) {
    PrintJson({{"ok", is_ok}, {"nodes", nodes}, {"obstacles", obstacles}});
  } else {
    PrintText(text);
  }
}

}  // namespace

Result<int> OkToStopCommand(const AdminFlags& flags, const NodeChoiceFlags& choice,
                            double timeout_seconds) {
  constexpr double kMostSeconds = 86'400;
  const bool is_in_range = timeout_seconds >= 0 && timeout_seconds <= kMostSeconds;
  if (!is_in_range) {
    return Status::InvalidArgument("--timeout must be between 0 and 86400 seconds");
  }
  const auto deadline =
      std::chrono::steady_clock::now() + std::chrono::duration<double>(timeout_seconds);
  KVFS_ASSIGN_OR_RETURN(const auto asker, OpenCluster(flags));
  ops::AdminRequest request;
  *request.mutable_ok_to_stop()->mutable_choice() = NodeChoiceOf(choice);
  while (true) {
    KVFS_ASSIGN_OR_RETURN(const ops::AdminResponse response, asker->Ask(request));
    const bool is_ok = response.ok_to_stop().obstacles().empty();
    if (is_ok || std::chrono::steady_clock::now() >= deadline) {
      PrintStopVerdict(flags, response.ok_to_stop());
      return is_ok ? kExitOk : kExitProblems;
    }
    std::this_thread::sleep_for(std::chrono::seconds(1));
  }
}

Result<int> MaintenanceCommand(const AdminFlags& flags, const NodeChoiceFlags& choice,
                               bool is_set) {
  KVFS_ASSIGN_OR_RETURN(const auto asker, OpenCluster(flags));
  ops::AdminRequest request;
  *request.mutable_maintenance()->mutable_choice() = NodeChoiceOf(choice);
  request.mutable_maintenance()->set_is_set(is_set);
  KVFS_ASSIGN_OR_RETURN(const ops::AdminResponse response, asker->Ask(request));
  const std::set<env::NodeId> marked = node::MarkedNodes(response.marks());
  const std::vector<uint64_t> nodes(marked.begin(), marked.end());
  if (flags.json) {
    PrintJson({{"in_maintenance", nodes}});
  } else if (nodes.empty()) {
    PrintText("no node is marked for maintenance\n");
  } else {
    PrintText("marked for maintenance, and never rebuilt: " + NodeIdsText(nodes) + "\n");
  }
  return kExitOk;
}

}  // namespace kvfs::tools
