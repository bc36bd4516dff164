#include "tools/admin/commands/cluster/convergence_commands.h"

#include <sys/stat.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <thread>
#include <utility>
#include <vector>

#include "kvcore/base/plural.h"
#include "kvcore/ops/convergence.h"
#include "tools/admin/commands/cluster/cluster_commands.h"
#include "tools/admin/commands/cluster/explain_command.h"
#include "tools/admin/commands/cluster/tree_comparison.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/cluster_of.h"
#include "tools/admin/connect/every_node.h"
#include "tools/admin/connect/long_request.h"
#include "tools/admin/render/print.h"
#include "tools/common/cli/table.h"
#include "tools/common/cli/terminal.h"

namespace kvfs::tools {
namespace {

using nlohmann::json;
using ops::Convergence;
using std::chrono::steady_clock;

constexpr auto kPollInterval = std::chrono::milliseconds(500);

Result<steady_clock::time_point> DeadlineIn(double seconds) {
  if (!(seconds >= 0 && seconds <= 86'400)) {
    return Status::InvalidArgument("--timeout must be between 0 and 86400 seconds");
  }
  return steady_clock::now() + std::chrono::microseconds(static_cast<int64_t>(seconds * 1e6));
}

Result<ops::AdminResponse> RepairNode(Asker* asker, uint64_t node, const std::string& who) {
  ops::AdminRequest request;
  request.mutable_repair();
  const std::function<Result<ops::AdminResponse>()> repair = [&] {
    return AskPatiently(asker, node, request);
  };
  ops::AdminRequest look;
  look.mutable_repair()->set_only_progress(true);
  return Watch(repair, [&](double seconds) {
    const auto now = AskNode(asker, node, look);
    return !now.ok()
               ? std::string()
               : who + ": " +
                     ProgressText(now->repair().part(),
                                  std::to_string(now->repair().healed()) + " repaired", seconds);
  });
}

Result<Convergence> QueryConvergence(Asker* asker, bool ignores_new_writes = false) {
  ops::AdminRequest request;
  request.mutable_compare_homes()->set_ignores_new_writes(ignores_new_writes);
  KVFS_ASSIGN_OR_RETURN(auto response, asker->Ask(request));
  request.mutable_hints();
  KVFS_ASSIGN_OR_RETURN(const auto answers, AskEveryNode(asker, request));
  std::vector<admin::HintsResponse> hints;
  for (const NodeAnswer& answer : answers) {
    if (answer.response.ok()) {
      hints.push_back(answer.response->hints());
    }
  }
  return ops::AssessConvergence(std::move(*response.mutable_compare_homes()), hints);
}

// Runs a repair round on every node.
Result<bool> NoChunkIsMissing(Asker* asker) {
  ops::AdminRequest request;
  request.mutable_repair();
  KVFS_ASSIGN_OR_RETURN(const auto answers, AskEveryNode(asker, request));
  return std::ranges::all_of(answers, [](const NodeAnswer& answer) {
    const auto& response = answer.response;
    return ops::RepairFoundNothing(response.status(),
                                   response.ok() ? response->repair() : admin::RepairResponse());
  });
}

json ConvergenceJson(const Convergence& found) {
  json partitions = json::array();
  for (const auto& partition : found.comparison.partitions()) {
    json homes = json::array();
    for (const auto& home : partition.homes()) {
      homes.push_back({{"node_id", home.node_id()},
                       {"keys", ToHex(home.keys())},
                       {"chunks", ToHex(home.chunks())}});
    }
    partitions.push_back({{"partition", partition.partition()},
                          {"differs_in_keys", partition.differs_in_keys()},
                          {"differs_in_chunks", partition.differs_in_chunks()},
                          {"homes", homes}});
  }
  return {{"compared", found.comparison.compared()},
          {"converged", found.KeysMatch()},
          {"differ_in_keys", found.differ_in_keys},
          {"differ_in_chunks", found.differ_in_chunks},
          {"kept_for_others", found.pending_handoffs},
          {"recovering", found.recovering},
          {"to_settle", found.comparison.to_settle()},
          {"silent", std::vector<uint64_t>(found.comparison.silent().begin(),
                                           found.comparison.silent().end())},
          {"partitions", partitions}};
}

std::string ConvergenceText(const Convergence& found) {
  constexpr size_t kMostRows = 20;
  std::string out;
  std::vector<std::vector<std::string>> rows;
  for (const auto& partition : found.comparison.partitions()) {
    if (rows.size() >= kMostRows) {
      break;
    }
    if (!partition.differs_in_keys() && !partition.differs_in_chunks()) {
      continue;
    }
    for (const auto& home : partition.homes()) {
      const auto shown = [](const std::string& sum) {
        return sum.empty() ? "unreachable" : ToHex(sum).substr(0, 16);
      };
      rows.push_back({std::to_string(partition.partition()), std::to_string(home.node_id()),
                      shown(home.keys()), shown(home.chunks())});
    }
  }
  if (!rows.empty()) {
    out += FormatTable({"PARTITION", "NODE", "KEY DIGEST", "CHUNK DIGEST"}, rows) + "\n";
  }
  const auto line = [&out](uint64_t count, const std::string& what) {
    out += count == 0 ? "" : what + ": " + std::to_string(count) + "\n";
  };
  line(found.differ_in_keys, "partitions whose replicas hold different keys");
  line(found.differ_in_chunks, "partitions whose replicas hold different chunk references");
  line(found.pending_handoffs, "chunks and keys waiting for handoff to their replicas");
  line(found.recovering, "replicas of partitions that are recovering");
  line(found.comparison.to_settle(), "merged directories waiting for a mount to re-check them");
  for (const uint64_t node : found.comparison.silent()) {
    out += "node " + std::to_string(node) + " is unreachable, so its replicas were not compared\n";
  }
  if (found.is_refilling) {
    out += "a node that is new, or has lost its power or its disk, is still fetching content\n";
  }
  if (found.has_lost_content) {
    out += "no node has the content of some files; `kvfs-admin fsck` lists them\n";
  } else if (found.is_checking_content) {
    out += "a node has yet to check that all files still have their content\n";
  }
  if (found.KeysMatch()) {
    out += "all replicas of " + Plural(found.comparison.compared(), "partition") +
           " hold the same keys" + (found.differ_in_chunks == 0 ? " and chunks\n" : "\n");
  }
  return out;
}

// The result of wait-converged. After a success, differing digests are only stale references, and
// a table of them would read like a failure.
std::string WaitResultText(const Convergence& found, bool converged) {
  if (!converged) {
    return ConvergenceText(found) + "not converged before the timeout" +
           (found.IsQuiescent() ? ": a node may still lack chunks" : "") +
           "; see `kvfs-admin status`, or raise --timeout\n";
  }
  std::string out = "converged: all replicas of " +
                    Plural(found.comparison.compared(), "partition") + " are in sync\n";
  if (found.differ_in_chunks > 0) {
    out += "note: stale chunk references remain in " + Plural(found.differ_in_chunks, "partition") +
           ".\nThey are harmless; `kvfs-admin gc MOUNTPOINT` drops them.\n";
  }
  return out;
}

// Returns why the file is not yet on all its replicas, or "" if it is.
Result<std::string> QueryFileLag(const AdminFlags& flags, const std::string& path) {
  KVFS_ASSIGN_OR_RETURN(const auto file, ExplainFile(flags, path));
  admin::ExplainKeyResponse record;
  if (file.dirty_bytes() == 0) {
    KVFS_ASSIGN_OR_RETURN(record, ExplainKey(flags, file.partition_key()));
  }
  return ops::DescribeFileLag(file, record);
}

Result<int> WaitForFile(const AdminFlags& flags, const std::string& path,
                        steady_clock::time_point deadline) {
  KVFS_ASSIGN_OR_RETURN(const AdminFlags cluster, WithClusterOf(flags, path));
  while (true) {
    KVFS_ASSIGN_OR_RETURN(const std::string lack, QueryFileLag(cluster, path));
    if (lack.empty() || steady_clock::now() + kPollInterval > deadline) {
      if (flags.json) {
        PrintJson({{"path", path}, {"converged", lack.empty()}, {"lack", lack}});
      } else {
        PrintLine(path + (lack.empty() ? ": converged: all replicas have the current version"
                                       : ": not converged before the timeout: " + lack));
      }
      return lack.empty() ? kExitOk : kExitProblems;
    }
    std::this_thread::sleep_for(kPollInterval);
  }
}

}  // namespace

Result<int> VerifyCommand(const AdminFlags& flags, bool strict) {
  KVFS_ASSIGN_OR_RETURN(const auto asker, OpenCluster(flags));
  KVFS_ASSIGN_OR_RETURN(const Convergence found,
                        QueryConvergence(asker.get(), /*ignores_new_writes=*/true));
  KVFS_ASSIGN_OR_RETURN(const TreeComparison trees, CompareTrees(asker.get()));
  if (flags.json) {
    json result = ConvergenceJson(found);
    result["converged"] = found.KeysMatch() && !found.MayLackContent() && trees.is_sound();
    result["trees"] = TreeComparisonJson(trees);
    PrintJson(result);
  } else {
    PrintText(ConvergenceText(found) + TreeComparisonText(trees));
  }
  const bool proved = strict ? found.KeysAndChunksMatch() : found.KeysMatch();
  return proved && !found.MayLackContent() && trees.is_sound() ? kExitOk : kExitProblems;
}

Result<int> WaitConvergedCommand(const AdminFlags& flags, const std::string& path,
                                 double timeout_seconds) {
  KVFS_ASSIGN_OR_RETURN(const auto deadline, DeadlineIn(timeout_seconds));
  struct stat attr{};
  if (!path.empty() && (stat(path.c_str(), &attr) != 0 || !S_ISDIR(attr.st_mode))) {
    return WaitForFile(flags, path, deadline);
  }
  const auto cluster = path.empty() ? Result<AdminFlags>(flags) : WithClusterOf(flags, path);
  KVFS_RETURN_IF_ERROR(cluster.status());
  KVFS_ASSIGN_OR_RETURN(const auto asker, OpenCluster(*cluster));
  ProgressLine line;
  while (true) {
    KVFS_ASSIGN_OR_RETURN(const Convergence found, QueryConvergence(asker.get()));
    line.Show("waiting for " + Plural(found.differ_in_keys, "partition") + ", " +
              Plural(found.pending_handoffs, "handoff") + ", " +
              Plural(found.recovering, "recovering replica") + ", " +
              Plural(found.comparison.to_settle(), "merged directory", "merged directories"));
    bool done = found.IsQuiescent() && !found.is_checking_content;
    if (done && found.differ_in_chunks > 0) {
      line.Show("checking " + Plural(found.differ_in_chunks, "partition") + " for missing chunks");
      KVFS_ASSIGN_OR_RETURN(done, NoChunkIsMissing(asker.get()));
    }
    if (done || steady_clock::now() + kPollInterval > deadline) {
      line.Clear();
      if (flags.json) {
        json result = ConvergenceJson(found);
        result["converged"] = done;  // stricter than in `verify`
        PrintJson(result);
      } else {
        PrintText(WaitResultText(found, done));
      }
      return done ? kExitOk : kExitProblems;
    }
    std::this_thread::sleep_for(kPollInterval);
  }
}

// Repairs one node at a time, so that no difference is repaired twice.
Result<int> RepairCommand(const AdminFlags& flags) {
  KVFS_ASSIGN_OR_RETURN(const auto asker, OpenClusterOrStore(flags));
  KVFS_ASSIGN_OR_RETURN(const auto answers,
                        AskEveryNode(asker.get(), [&](uint64_t node, const std::string& who) {
                          return RepairNode(asker.get(), node, who);
                        }));
  if (answers.size() == 1 && answers[0].node == 0) {
    return Status::InvalidArgument(
        "a standalone store has no other replica to repair from; check it with `kvfs-admin fsck`");
  }
  json nodes = json::array();
  std::vector<std::vector<std::string>> rows;
  for (const NodeAnswer& answer : answers) {
    if (!answer.response.ok()) {
      nodes.push_back({{"node_id", answer.node}, {"error", answer.response.error().message()}});
      rows.push_back({std::to_string(answer.node), "?", "?", answer.response.error().message()});
      continue;
    }
    const auto& repair = answer.response->repair();
    nodes.push_back({{"node_id", answer.node},
                     {"healed", repair.healed()},
                     {"failed", repair.failed()},
                     {"unheard", repair.unheard()}});
    rows.push_back({std::to_string(answer.node), std::to_string(repair.healed()),
                    std::to_string(repair.failed()), std::to_string(repair.unheard())});
  }
  KVFS_ASSIGN_OR_RETURN(const Convergence found,
                        QueryConvergence(asker.get(), /*ignores_new_writes=*/true));
  if (flags.json) {
    PrintJson({{"nodes", nodes}, {"after", ConvergenceJson(found)}});
  } else {
    PrintText(FormatTable({"NODE", "REPAIRED", "FAILED", "UNREACHABLE REPLICAS"}, rows) + "\n" +
              ConvergenceText(found));
  }
  return found.KeysMatch() ? kExitOk : kExitProblems;
}

}  // namespace kvfs::tools
