#include "tools/admin/commands/maintenance/collect_command.h"

#include <algorithm>
#include <chrono>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "tools/admin/commands/common/standard_error.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/cluster_of.h"
#include "tools/admin/connect/every_node.h"
#include "tools/admin/connect/long_request.h"
#include "tools/admin/render/print.h"
#include "tools/common/cli/size.h"
#include "tools/common/cli/table.h"
#include "tools/common/cli/terminal.h"

namespace kvfs::tools {
namespace {

using nlohmann::json;

std::string NodeName(uint64_t node) { return node == 0 ? "local" : std::to_string(node); }

// Returns the bytes above the deepest level, which a full compaction has yet to merge.
uint64_t BytesToMerge(const admin::EngineStats& stats) {
  uint64_t bytes = 0;
  uint64_t deepest = 0;
  for (const auto& level : stats.levels()) {
    bytes += level.bytes();
    deepest = level.bytes() > 0 ? level.bytes() : deepest;
  }
  return bytes - deepest;
}

// Continues the mount's sweep of chunk references from `total`, and adds the counts to `total`.
Status SweepReferences(const AdminFlags& flags, admin::CollectResponse* total) {
  ProgressLine line;
  const auto began = std::chrono::steady_clock::now();
  for (admin::CollectResponse last = *total; last.has_sweep();) {
    const std::chrono::duration<double> took = std::chrono::steady_clock::now() - began;
    const double part =
        static_cast<double>(last.sweep().partition()) / std::max(1u, last.sweep().partitions());
    line.Show(
        "checking chunk references: " +
        ProgressText(part, std::to_string(total->dropped_references()) + " dropped", took.count()));
    ops::AdminRequest request;
    *request.mutable_collect()->mutable_sweep() = last.sweep();
    KVFS_ASSIGN_OR_RETURN(const auto response, AskOnce(flags, request));
    last = response.collect();
    total->set_dropped_references(total->dropped_references() + last.dropped_references());
    total->set_skipped_references(total->skipped_references() + last.skipped_references());
  }
  return Status::Ok();
}

Result<ops::AdminResponse> CompactNode(Asker* asker, uint64_t node, const std::string& who) {
  const std::function<Result<ops::AdminResponse>()> compact = [&] {
    ops::AdminRequest request;
    request.mutable_compact();
    return AskPatiently(asker, node, request);
  };
  std::optional<admin::EngineStats> first;
  return Watch(compact, [&](double seconds) {
    ops::AdminRequest request;
    request.mutable_engine_stats();
    const auto now = AskNode(asker, node, request);
    if (!now.ok()) {
      return std::string();
    }
    const admin::EngineStats& stats = now->engine_stats().stats();
    if (!first.has_value()) {
      first = stats;
    }
    const auto whole = static_cast<double>(BytesToMerge(*first));
    const double part = whole == 0 ? -1 : 1 - static_cast<double>(BytesToMerge(stats)) / whole;
    const double written = static_cast<double>(stats.disk_bytes_written()) -
                           static_cast<double>(first->disk_bytes_written());
    const std::string rate = FormatSize(static_cast<uint64_t>(written / seconds)) + "/s";
    return "compacting " + who + ": " + ProgressText(part, rate + " written", seconds);
  });
}

}  // namespace

Result<int> CollectCommand(const AdminFlags& flags) {
  admin::CollectResponse here;
  if (flags.peer.empty()) {  // a mount's deferred deletions free more space
    ops::AdminRequest request;
    request.mutable_collect();
    const auto collected = AskOnce(flags, request);
    if (collected.ok()) {
      here = collected->collect();
    } else if (collected.error().code() != Code::kInvalidArgument) {  // a node has no such command
      return collected.error();
    }
  }
  const Status swept = SweepReferences(flags, &here);
  if (!swept.ok()) {
    PrintToStderr("kvfs-admin gc: cannot check all chunk references: " + swept.message());
  }
  KVFS_ASSIGN_OR_RETURN(const auto asker, OpenClusterOrStore(flags));
  KVFS_ASSIGN_OR_RETURN(const auto answers,
                        AskEveryNode(asker.get(), [&](uint64_t node, const std::string& who) {
                          return CompactNode(asker.get(), node, who);
                        }));
  json nodes = json::array();
  std::vector<std::vector<std::string>> rows;
  bool is_done = true;
  for (const NodeAnswer& answer : answers) {
    if (!answer.response.ok()) {
      is_done = false;
      nodes.push_back({{"node_id", answer.node}, {"error", answer.response.error().message()}});
      rows.push_back({NodeName(answer.node), "?", answer.response.error().message()});
      continue;
    }
    const auto& space = answer.response->compact();
    const uint64_t before = std::max(space.disk_bytes_before(), here.disk_bytes_before());
    nodes.push_back({{"node_id", answer.node},
                     {"disk_bytes_before", before},
                     {"disk_bytes_after", space.disk_bytes_after()}});
    rows.push_back(
        {NodeName(answer.node), FormatSize(before), FormatSize(space.disk_bytes_after())});
  }
  if (flags.json) {
    PrintJson({{"nodes", nodes},
               {"dropped_references", here.dropped_references()},
               {"skipped_references", here.skipped_references()}});
  } else {
    PrintText(FormatTable({"NODE", "BEFORE", "AFTER"}, rows));
    if (here.has_sweep()) {
      PrintLine("chunk references: " + std::to_string(here.dropped_references()) +
                " dropped as unused, " + std::to_string(here.skipped_references()) +
                " skipped until the next run");
    }
  }
  return is_done && swept.ok() ? kExitOk : kExitProblems;
}

}  // namespace kvfs::tools
