#include "tools/admin/commands/cluster/hints_command.h"

#include <string>
#include <vector>

#include "tools/admin/connect/cluster_of.h"
#include "tools/admin/connect/every_node.h"
#include "tools/admin/render/print.h"
#include "tools/common/cli/table.h"

namespace kvfs::tools {
namespace {

using nlohmann::json;

std::string BehindText(const admin::HintsResponse& hints) {
  std::string text;
  for (const auto& home : hints.behind()) {
    text += (text.empty() ? "" : ", ") + std::to_string(home.keys()) + " on node " +
            std::to_string(home.node_id());
  }
  return text.empty() ? "-" : text;
}

json HintsJson(const NodeAnswer& answer) {
  if (!answer.response.ok()) {
    return {{"node_id", answer.node}, {"error", answer.response.error().message()}};
  }
  const auto& hints = answer.response->hints();
  json behind = json::array();
  for (const auto& home : hints.behind()) {
    behind.push_back({{"node_id", home.node_id()}, {"keys", home.keys()}});
  }
  return {{"node_id", answer.node},
          {"chunks", hints.chunks()},
          {"chunks_bound", hints.chunks_bound()},
          {"unmerged_keys", hints.unmerged_keys()},
          {"unmerged_is_more", hints.unmerged_is_more()},
          {"unmerged_changes", hints.unmerged_changes()},
          {"behind", behind}};
}

}  // namespace

Result<int> HintsCommand(const AdminFlags& flags) {
  KVFS_ASSIGN_OR_RETURN(const auto asker, OpenCluster(flags));
  ops::AdminRequest request;
  request.mutable_hints();
  KVFS_ASSIGN_OR_RETURN(const auto answers, AskEveryNode(asker.get(), request));
  json nodes = json::array();
  std::vector<std::vector<std::string>> rows;
  for (const NodeAnswer& answer : answers) {
    if (answer.node == 0) {
      KVFS_RETURN_IF_ERROR(answer.response.status());
    }
    nodes.push_back(HintsJson(answer));
    if (!answer.response.ok()) {
      rows.push_back({std::to_string(answer.node), "?", "?", answer.response.error().message()});
      continue;
    }
    const auto& hints = answer.response->hints();
    rows.push_back({std::to_string(answer.node), std::to_string(hints.chunks()),
                    std::to_string(hints.unmerged_keys()) + (hints.unmerged_is_more() ? "+" : ""),
                    BehindText(hints)});
  }
  if (flags.json) {
    PrintJson({{"nodes", nodes}});
  } else {
    PrintText(FormatTable(
        {"NODE", "CHUNKS TO HAND OFF", "UNMERGED KEYS", "STALE KEYS ON OTHER NODES"}, rows));
  }
  return kExitOk;
}

}  // namespace kvfs::tools
