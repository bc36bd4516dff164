#include "tools/admin/commands/monitoring/watch_commands.h"

#include <algorithm>
#include <chrono>
#include <iterator>
#include <map>
#include <memory>
#include <thread>

#include "kvcore/base/plural.h"
#include "kvcore/ops/metrics.h"
#include "tools/admin/check/counted.h"
#include "tools/admin/connect/cluster_of.h"
#include "tools/admin/connect/every_node.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/render/print.h"
#include "tools/common/cli/size.h"
#include "tools/common/cli/table.h"
#include "tools/common/log/log_format.h"
#include "tools/common/os/paths.h"

namespace kvfs::tools {
namespace {

using nlohmann::json;
using std::chrono::steady_clock;

constexpr char kRequests[] = "kvfs_request_seconds";
constexpr char kOperations[] = "kvfs_fuse_operation_seconds";
constexpr size_t kShownSlow = 15;

// What clients and mounts ask for; the rest nodes do for each other.
std::set<std::string> AskedMethods() {
  return {"submit", "read", "put_chunk", "read_chunk", "sync"};
}

ops::AdminRequest ForMetrics() {
  ops::AdminRequest request;
  request.mutable_metrics();
  return request;
}

std::string Rounded(double value, const char* format = "%.0f") {
  char text[32];
  std::snprintf(text, sizeof(text), format, value);
  return text;
}

Status CheckSeconds(double seconds, const char* option) {
  return seconds >= 0.1 && seconds <= 3600
             ? Status::Ok()
             : Status::InvalidArgument(std::string(option) + " must be between 0.1 and 3600");
}

// One line of `top`, for programs; text is made from it.
json TopLine(uint64_t node, const admin::MetricsResponse& before,
             const admin::MetricsResponse& after, double seconds) {
  const auto rates = OperationsBetween(before, after, node == 0 ? kOperations : kRequests);
  const OperationRate asked = Together(rates, node == 0 ? std::set<std::string>() : AskedMethods());
  const OperationRate all = Together(rates, {});
  const auto rate = [&](const char* name) {
    return std::max(0.0, ValueOf(after, name) - ValueOf(before, name)) / seconds;
  };
  const char* const hits =
      node == 0 ? "kvfs_mount_cache_hits_total" : "kvfs_engine_cache_hits_total";
  const char* const misses =
      node == 0 ? "kvfs_mount_cache_misses_total" : "kvfs_engine_cache_misses_total";
  const double looked = rate(hits) + rate(misses);
  return {{"node_id", node},
          {"operations_per_second", static_cast<double>(asked.count) / seconds},
          {"all_requests_per_second", static_cast<double>(all.count) / seconds},
          {"p50_micros", ops::PercentileMicros(asked.counts, 50)},
          {"p99_micros", ops::PercentileMicros(asked.counts, 99)},
          {"disk_written_bytes_per_second", rate("kvfs_engine_disk_written_bytes_total")},
          {"cache_hit_part", looked > 0 ? rate(hits) / looked : 1.0},
          {"cpu", rate("process_cpu_seconds_total")},
          {"resident_bytes", ValueOf(after, "process_resident_memory_bytes")}};
}

std::vector<std::string> TopRow(const json& line) {
  const auto number = [&](const char* name) { return line[name].get<double>(); };
  const auto node = line["node_id"].get<uint64_t>();
  return {node == 0 ? "mount" : std::to_string(node),
          Rounded(number("operations_per_second")),
          FormatMicros(line["p50_micros"].get<uint64_t>()),
          FormatMicros(line["p99_micros"].get<uint64_t>()),
          Rounded(number("all_requests_per_second")),
          FormatSize(static_cast<uint64_t>(number("disk_written_bytes_per_second"))) + "/s",
          Rounded(100 * number("cache_hit_part")) + " %",
          Rounded(100 * number("cpu")) + " %",
          FormatSize(static_cast<uint64_t>(number("resident_bytes")))};
}

json OperationJson(const admin::RunningOperation& operation) {
  return {{"operation", operation.operation()},
          {"inode", operation.ino()},
          {"request", FormatRequest(operation.request())},
          {"took_micros", operation.took_micros()},
          {"error", operation.error()}};
}

std::string OperationsTable(const std::vector<admin::RunningOperation>& operations) {
  std::vector<std::vector<std::string>> rows;
  for (const auto& operation : operations) {
    if (rows.size() == kShownSlow) {
      break;
    }
    rows.push_back({operation.operation(), FormatMicros(operation.took_micros()),
                    std::to_string(operation.ino()),
                    operation.error() == 0 ? "-" : "errno " + std::to_string(operation.error()),
                    FormatRequest(operation.request())});
  }
  return FormatTable({"OPERATION", "TOOK", "INODE", "ERROR", "REQUEST ID"}, rows);
}

}  // namespace

Result<int> TopCommand(const AdminFlags& flags, const TopFlags& top) {
  KVFS_RETURN_IF_ERROR(CheckSeconds(top.interval_seconds, "--interval"));
  std::vector<std::unique_ptr<Asker>> askers(1);
  KVFS_ASSIGN_OR_RETURN(askers[0], Asker::Open(flags));
  if (flags.peer.empty()) {  // a mount of a cluster has nodes behind it
    const auto cluster = WithCluster(flags);
    if (cluster.ok() && !cluster->peer.empty()) {
      auto behind = Asker::Open(*cluster);
      const auto heard = behind.ok() ? AskEveryNode(behind->get(), ForMetrics())
                                     : Result<std::vector<NodeAnswer>>(behind.error());
      // They may be away, or tell the key of this mount nothing.
      if (heard.ok() && !heard->empty() && heard->front().node != 0) {
        askers.push_back(std::move(*behind));
      }
    }
  }
  std::map<uint64_t, admin::MetricsResponse> before;
  auto then = steady_clock::now();
  for (uint32_t pictures = 0;;) {
    std::vector<NodeAnswer> answers;
    for (const auto& asker : askers) {
      KVFS_ASSIGN_OR_RETURN(auto some, AskEveryNode(asker.get(), ForMetrics()));
      std::move(some.begin(), some.end(), std::back_inserter(answers));
    }
    const auto now = steady_clock::now();
    const double seconds = std::chrono::duration<double>(now - then).count();
    then = now;
    json lines = json::array();
    std::vector<std::vector<std::string>> rows;
    std::map<uint64_t, admin::MetricsResponse> after;
    for (NodeAnswer& answer : answers) {
      if (answer.node == 0) {
        KVFS_RETURN_IF_ERROR(answer.response.status());
      }
      if (!answer.response.ok()) {
        lines.push_back({{"node_id", answer.node}, {"error", answer.response.error().message()}});
        rows.push_back({std::to_string(answer.node), answer.response.error().message(), "", "", "",
                        "", "", "", ""});
        continue;
      }
      after[answer.node] = std::move(*answer.response->mutable_metrics());
      if (before.contains(answer.node)) {
        lines.push_back(TopLine(answer.node, before[answer.node], after[answer.node], seconds));
        rows.push_back(TopRow(lines.back()));
      }
    }
    if (!before.empty()) {
      if (flags.json) {
        PrintJson({{"nodes", lines}});
      } else {
        std::fputs(top.count == 0 ? "\033[H\033[2J" : "", stdout);
        PrintText(FormatTable(
                      {"NODE", "OPS/S", "P50", "P99", "REQ/S", "WRITE/S", "CACHE", "CPU", "MEMORY"},
                      rows) +
                  "\n");
      }
      if (std::fflush(stdout) != 0 || ++pictures == top.count) {
        return kExitOk;
      }
    }
    before = std::move(after);
    std::this_thread::sleep_for(std::chrono::duration<double>(top.interval_seconds));
  }
}

Result<int> ProfileCommand(const AdminFlags& flags, const std::string& mountpoint, double seconds) {
  KVFS_RETURN_IF_ERROR(CheckSeconds(seconds, "--seconds"));
  KVFS_ASSIGN_OR_RETURN(const std::string canonical, CanonicalPath(mountpoint));
  AdminFlags mounted = flags;
  KVFS_ASSIGN_OR_RETURN(mounted.store, StoreOfFile(canonical));
  mounted.peer.clear();
  KVFS_ASSIGN_OR_RETURN(const auto asker, Asker::Open(mounted));
  ops::AdminRequest operations;
  operations.mutable_operations();
  KVFS_ASSIGN_OR_RETURN(const auto first, asker->Ask(operations));
  KVFS_ASSIGN_OR_RETURN(const auto before, asker->Ask(ForMetrics()));
  std::this_thread::sleep_for(std::chrono::duration<double>(seconds));
  KVFS_ASSIGN_OR_RETURN(const auto after, asker->Ask(ForMetrics()));
  KVFS_ASSIGN_OR_RETURN(const auto last, asker->Ask(operations));

  auto rates = OperationsBetween(before.metrics(), after.metrics(), kOperations);
  std::sort(rates.begin(), rates.end(),
            [](const auto& a, const auto& b) { return a.sum_seconds > b.sum_seconds; });
  std::vector<admin::RunningOperation> slow;
  for (const auto& operation : last.operations().slow()) {
    if (operation.began_micros() + operation.took_micros() >= first.operations().now_micros()) {
      slow.push_back(operation);
    }
  }
  const auto longer = [](const auto& a, const auto& b) {
    return a.took_micros() > b.took_micros();
  };
  std::sort(slow.begin(), slow.end(), longer);
  const std::vector<admin::RunningOperation> running(last.operations().running().begin(),
                                                     last.operations().running().end());
  if (flags.json) {
    json kinds = json::array(), slowest = json::array(), now = json::array();
    for (const auto& rate : rates) {
      kinds.push_back({{"operation", rate.name},
                       {"count", rate.count},
                       {"sum_seconds", rate.sum_seconds},
                       {"p50_micros", ops::PercentileMicros(rate.counts, 50)},
                       {"p99_micros", ops::PercentileMicros(rate.counts, 99)}});
    }
    for (const auto& operation : slow) {
      slowest.push_back(OperationJson(operation));
    }
    for (const auto& operation : running) {
      now.push_back(OperationJson(operation));
    }
    PrintJson({{"seconds", seconds},
               {"operations", kinds},
               {"slow", slowest},
               {"running", now},
               {"slow_micros", last.operations().slow_micros()}});
    return kExitOk;
  }
  std::vector<std::vector<std::string>> rows;
  for (const auto& rate : rates) {
    const double mean = rate.sum_seconds * 1e6 / static_cast<double>(rate.count);
    rows.push_back({rate.name, std::to_string(rate.count),
                    Rounded(static_cast<double>(rate.count) / seconds, "%.1f"),
                    FormatMicros(static_cast<uint64_t>(mean)),
                    FormatMicros(ops::PercentileMicros(rate.counts, 50)),
                    FormatMicros(ops::PercentileMicros(rate.counts, 99)),
                    Rounded(100 * rate.sum_seconds / seconds, "%.1f") + " %"});
  }
  PrintText(
      FormatTable({"OPERATION", "COUNT", "OPS/S", "MEAN", "P50 <=", "P99 <=", "TIME SHARE"}, rows));
  std::printf("\n%s took %s or longer\n", Plural(slow.size(), "operation").c_str(),
              FormatMicros(last.operations().slow_micros()).c_str());
  PrintText(slow.empty() ? "" : OperationsTable(slow));
  if (!running.empty()) {
    PrintText("\n" + Plural(running.size(), "operation") + " in flight\n" +
              OperationsTable(running));
  }
  return kExitOk;
}

}  // namespace kvfs::tools
