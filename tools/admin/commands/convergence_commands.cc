#include "tools/admin/commands/convergence_commands.h"

#include <sys/stat.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <functional>
#include <thread>
#include <vector>

#include "tools/admin/commands/cluster_commands.h"
#include "tools/admin/commands/explain_command.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/cluster_of.h"
#include "tools/admin/connect/every_node.h"
#include "tools/admin/connect/long_request.h"
#include "tools/admin/render/print.h"
#include "tools/common/cli/table.h"

namespace kvfs::tools {
namespace {

using nlohmann::json;
using std::chrono::steady_clock;

// Between two looks at what is waited for.
constexpr auto kPollInterval = std::chrono::milliseconds(500);

Result<steady_clock::time_point> DeadlineIn(double seconds) {
  if (!(seconds >= 0 && seconds <= 86'400)) {
    return Status::InvalidArgument("--timeout is 0 to 86,400 seconds");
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
                                  std::to_string(now->repair().healed()) + " mended", seconds);
  });
}

// What stands between a cluster and being the same everywhere.
struct Convergence {
  admin::CompareHomesResponse homes;
  uint64_t differ_in_keys = 0;
  uint64_t differ_in_chunks = 0;
  uint64_t kept_for_others = 0;  // chunks and partition keys; on nodes that answer

  // Nor is anything left to be done about what was written on both sides of a broken network.
  bool IsSettled() const { return IsProved() && kept_for_others + homes.to_settle() == 0; }
  bool IsProved() const { return differ_in_keys == 0 && homes.silent().empty(); }
};

Result<Convergence> Look(Asker* asker) {
  Convergence found;
  ops::AdminRequest request;
  request.mutable_compare_homes();
  KVFS_ASSIGN_OR_RETURN(auto response, asker->Ask(request));
  found.homes = std::move(*response.mutable_compare_homes());
  for (const auto& partition : found.homes.partitions()) {
    found.differ_in_keys += partition.differs_in_keys() ? 1 : 0;
    found.differ_in_chunks += partition.differs_in_chunks() ? 1 : 0;
  }
  request.mutable_hints();
  KVFS_ASSIGN_OR_RETURN(const auto hints, AskEveryNode(asker, request));
  for (const NodeAnswer& answer : hints) {
    if (answer.response.ok()) {
      found.kept_for_others +=
          answer.response->hints().chunks() + answer.response->hints().unmerged_keys();
    }
  }
  return found;
}

// Where homes differ in chunks. References that one has forgotten to drop differ too, and stay:
// only comparing tells them from those that another lacks.
Result<bool> NoChunkIsMissing(Asker* asker) {
  ops::AdminRequest request;
  request.mutable_repair();
  KVFS_ASSIGN_OR_RETURN(const auto answers, AskEveryNode(asker, request));
  return std::ranges::all_of(answers, [](const NodeAnswer& answer) {
    if (!answer.response.ok()) {  // a home that is down is unheard by the others
      return answer.response.error().code() == Code::kUnavailable;
    }
    const auto& round = answer.response->repair();
    return round.healed() + round.failed() + round.unheard() == 0;
  });
}

json ConvergenceJson(const Convergence& found) {
  json partitions = json::array();
  for (const auto& partition : found.homes.partitions()) {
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
  return {
      {"compared", found.homes.compared()},
      {"converged", found.IsProved()},
      {"differ_in_keys", found.differ_in_keys},
      {"differ_in_chunks", found.differ_in_chunks},
      {"kept_for_others", found.kept_for_others},
      {"to_settle", found.homes.to_settle()},
      {"silent", std::vector<uint64_t>(found.homes.silent().begin(), found.homes.silent().end())},
      {"partitions", partitions}};
}

std::string ConvergenceText(const Convergence& found) {
  constexpr size_t kMostRows = 20;
  std::string out;
  std::vector<std::vector<std::string>> rows;
  for (const auto& partition : found.homes.partitions()) {
    if (rows.size() >= kMostRows) {
      break;
    }
    if (!partition.differs_in_keys() && !partition.differs_in_chunks()) {
      continue;
    }
    for (const auto& home : partition.homes()) {
      const auto shown = [](const std::string& sum) {
        return sum.empty() ? "no answer" : ToHex(sum).substr(0, 16);
      };
      rows.push_back({std::to_string(partition.partition()), std::to_string(home.node_id()),
                      shown(home.keys()), shown(home.chunks())});
    }
  }
  if (!rows.empty()) {
    out += FormatTable({"PARTITION", "HOME", "SUM OF KEYS", "SUM OF CHUNKS"}, rows) + "\n";
  }
  const auto line = [&out](uint64_t count, const std::string& what) {
    out += count == 0 ? "" : std::to_string(count) + " " + what + "\n";
  };
  line(found.differ_in_keys, "partitions whose homes hold different keys");
  line(found.differ_in_chunks, "partitions whose homes hold different references to chunks");
  line(found.kept_for_others, "chunks and keys that nodes keep for others");
  line(found.homes.to_settle(), "merged directories that a mount has yet to look at");
  for (const uint64_t node : found.homes.silent()) {
    out +=
        "node " + std::to_string(node) + " does not answer: nothing is proved of its partitions\n";
  }
  if (found.IsProved()) {
    out += "all homes of " + std::to_string(found.homes.compared()) +
           " partitions hold the same keys" +
           (found.differ_in_chunks == 0 ? " and chunks\n" : "\n");
  }
  return out;
}

void PrintConvergence(const AdminFlags& flags, const Convergence& found) {
  if (flags.json) {
    PrintJson(ConvergenceJson(found));
  } else {
    PrintText(ConvergenceText(found));
  }
}

// What keeps one file from being on all its homes as it is now; empty: nothing.
Result<std::string> LackOf(const AdminFlags& flags, const std::string& path) {
  KVFS_ASSIGN_OR_RETURN(const auto file, ExplainFile(flags, path));
  if (file.dirty_bytes() > 0) {
    return std::to_string(file.dirty_bytes()) + " bytes are written, and not published yet";
  }
  KVFS_ASSIGN_OR_RETURN(const auto key, ExplainKey(flags, file.partition_key()));
  for (const auto& home : key.homes()) {
    if (!home.answers() || home.behind()) {
      return "node " + std::to_string(home.node_id()) +
             (home.answers() ? " has an older record" : " does not answer");
    }
  }
  const auto is_short = [](const auto& chunk) {
    return chunk.lacking_size() + chunk.silent_size() > 0;
  };
  const auto lacking = std::count_if(file.chunks().begin(), file.chunks().end(), is_short);
  return lacking == 0 ? std::string()
                      : std::to_string(lacking) + " chunks are not known to be on all their nodes";
}

Result<int> WaitForFile(const AdminFlags& flags, const std::string& path,
                        steady_clock::time_point deadline) {
  KVFS_ASSIGN_OR_RETURN(const AdminFlags cluster, WithClusterOf(flags, path));
  while (true) {
    KVFS_ASSIGN_OR_RETURN(const std::string lack, LackOf(cluster, path));
    if (lack.empty() || steady_clock::now() + kPollInterval > deadline) {
      if (flags.json) {
        PrintJson({{"path", path}, {"converged", lack.empty()}, {"lack", lack}});
      } else {
        std::printf("%s: %s\n", path.c_str(),
                    lack.empty() ? "all its nodes have it as it is" : lack.c_str());
      }
      return lack.empty() ? kExitOk : kExitProblems;
    }
    std::this_thread::sleep_for(kPollInterval);
  }
}

}  // namespace

Result<int> VerifyCommand(const AdminFlags& flags, bool strict) {
  KVFS_ASSIGN_OR_RETURN(const auto asker, OpenCluster(flags));
  KVFS_ASSIGN_OR_RETURN(const Convergence found, Look(asker.get()));
  PrintConvergence(flags, found);
  const bool proved = found.IsProved() && (!strict || found.differ_in_chunks == 0);
  return proved ? kExitOk : kExitProblems;
}

Result<int> WaitConvergedCommand(const AdminFlags& flags, const std::string& path,
                                 double timeout_seconds) {
  KVFS_ASSIGN_OR_RETURN(const auto deadline, DeadlineIn(timeout_seconds));
  struct stat attr {};
  if (!path.empty() && (stat(path.c_str(), &attr) != 0 || !S_ISDIR(attr.st_mode))) {
    return WaitForFile(flags, path, deadline);
  }
  const auto cluster = path.empty() ? Result<AdminFlags>(flags) : WithClusterOf(flags, path);
  KVFS_RETURN_IF_ERROR(cluster.status());
  KVFS_ASSIGN_OR_RETURN(const auto asker, OpenCluster(*cluster));
  ProgressLine line;
  while (true) {
    KVFS_ASSIGN_OR_RETURN(const Convergence found, Look(asker.get()));
    line.Show(std::to_string(found.differ_in_keys) + " of " +
              std::to_string(found.homes.compared()) + " partitions differ, " +
              std::to_string(found.kept_for_others) + " things are kept for others, " +
              std::to_string(found.homes.to_settle()) + " merged directories to be looked at");
    bool done = found.IsSettled();
    if (done && found.differ_in_chunks > 0) {
      line.Show("chunks of " + std::to_string(found.differ_in_chunks) + " partitions are compared");
      KVFS_ASSIGN_OR_RETURN(done, NoChunkIsMissing(asker.get()));
    }
    if (done || steady_clock::now() + kPollInterval > deadline) {
      line.Clear();
      PrintConvergence(flags, found);
      return done ? kExitOk : kExitProblems;
    }
    std::this_thread::sleep_for(kPollInterval);
  }
}

// One node after the other: what the first mends the next need not.
Result<int> RepairCommand(const AdminFlags& flags) {
  KVFS_ASSIGN_OR_RETURN(const auto asker, OpenClusterOrStore(flags));
  KVFS_ASSIGN_OR_RETURN(const auto answers,
                        AskEveryNode(asker.get(), [&](uint64_t node, const std::string& who) {
                          return RepairNode(asker.get(), node, who);
                        }));
  if (answers.size() == 1 && answers[0].node == 0) {
    return Status::InvalidArgument(
        "a store with one node has nothing to be repaired from; "
        "`fsck` verifies it");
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
  KVFS_ASSIGN_OR_RETURN(const Convergence found, Look(asker.get()));
  if (flags.json) {
    PrintJson({{"nodes", nodes}, {"after", ConvergenceJson(found)}});
  } else {
    PrintText(FormatTable({"NODE", "MENDED", "NOT YET", "HOMES NOT HEARD"}, rows) + "\n" +
              ConvergenceText(found));
  }
  return found.IsProved() ? kExitOk : kExitProblems;
}

}  // namespace kvfs::tools
