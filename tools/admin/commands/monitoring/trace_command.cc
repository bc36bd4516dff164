#include "tools/admin/commands/monitoring/trace_command.h"

#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <thread>
#include <vector>

#include "kvcore/node/access/access_list.h"
#include "tools/admin/commands/common/standard_error.h"
#include "tools/admin/connect/cluster_of.h"
#include "tools/admin/connect/every_node.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/render/print.h"
#include "tools/common/cli/size.h"
#include "tools/common/cli/table.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/log/log_format.h"
#include "tools/common/os/paths.h"

namespace kvfs::tools {
namespace {

using nlohmann::json;
using std::chrono::duration;
using std::chrono::duration_cast;
using std::chrono::system_clock;

constexpr int64_t kNanosPerMicro = 1000;
constexpr mode_t kPermissions = 07777;

int64_t NowNanos() {
  return duration_cast<std::chrono::nanoseconds>(system_clock::now().time_since_epoch()).count();
}

struct Hop {
  uint64_t node = 0;  // that was asked
  uint64_t from = 0;
  std::string method;
  uint64_t request = 0;      // for which this was done
  int64_t after_micros = 0;  // since the trace began
  int64_t took_micros = 0;
  bool failed = false;
  size_t depth = 0;  // so many others wait for it

  int64_t end_micros() const { return after_micros + took_micros; }
};

Result<std::string> PartitionKeyOf(const AdminFlags& flags, const std::string& path,
                                   const struct stat& attr) {
  AdminFlags mounted = flags;
  KVFS_ASSIGN_OR_RETURN(mounted.store, StoreOfFile(path));
  mounted.peer.clear();
  KVFS_ASSIGN_OR_RETURN(const auto asker, Asker::Open(mounted));
  ops::AdminRequest request;
  request.mutable_explain()->set_path(PathInMount(path));
  request.mutable_explain()->set_ino(attr.st_ino);
  KVFS_ASSIGN_OR_RETURN(const auto response, asker->Ask(request));
  return response.explain().partition_key();
}

// Whoever asked for a request was carrying out another one, which waits for it.
void Nest(std::vector<Hop>* hops) {
  constexpr int64_t kClocksDiffer = 500;  // between machines: more, and the order is a guess
  std::stable_sort(hops->begin(), hops->end(),
                   [](const Hop& a, const Hop& b) { return a.after_micros < b.after_micros; });
  for (size_t i = 0; i < hops->size(); ++i) {
    Hop& hop = (*hops)[i];
    for (size_t j = i; j-- > 0;) {
      const Hop& other = (*hops)[j];
      if (other.node == hop.from && other.end_micros() + kClocksDiffer >= hop.after_micros) {
        hop.depth = other.depth + 1;
        break;
      }
    }
  }
}

std::string Text(const std::vector<Hop>& hops) {
  std::vector<std::vector<std::string>> rows;
  for (const Hop& hop : hops) {
    const bool is_client = node::IsClient(hop.from);
    rows.push_back(
        {FormatMicros(static_cast<uint64_t>(std::max<int64_t>(hop.after_micros, 0))),
         std::string(2 * hop.depth, ' ') + hop.method, "node " + std::to_string(hop.node),
         is_client              ? "a client"
         : hop.from == hop.node ? "itself"
                                : "node " + std::to_string(hop.from),
         FormatRequest(hop.request), FormatMicros(static_cast<uint64_t>(hop.took_micros)),
         hop.failed ? "failed" : ""});
  }
  return FormatTable({"START", "REQUEST", "TO", "FROM", "REQUEST ID", "TOOK", ""}, rows);
}

json ToJson(const std::vector<Hop>& hops) {
  json lines = json::array();
  for (const Hop& hop : hops) {
    lines.push_back({{"node_id", hop.node},
                     {"from", hop.from},
                     {"method", hop.method},
                     {"request", FormatRequest(hop.request)},
                     {"after_micros", hop.after_micros},
                     {"took_micros", hop.took_micros},
                     {"failed", hop.failed},
                     {"depth", hop.depth}});
  }
  return lines;
}

}  // namespace

Result<int> TraceCommand(const AdminFlags& flags, const std::string& path,
                         std::optional<double> seconds) {
  if (seconds.has_value() && !(*seconds > 0 && *seconds <= 3600)) {
    return Status::InvalidArgument("--seconds must be greater than 0 and at most 3600");
  }
  KVFS_ASSIGN_OR_RETURN(const std::string canonical, CanonicalPath(path));
  struct stat attr {};
  if (lstat(canonical.c_str(), &attr) != 0) {
    return ErrnoStatus("cannot access " + path, errno);
  }
  if (S_ISLNK(attr.st_mode) && !seconds.has_value()) {
    return Status::InvalidArgument(path +
                                   " is a symbolic link, so trace cannot chmod it; pass --seconds "
                                   "to watch other operations on it");
  }
  KVFS_ASSIGN_OR_RETURN(const std::string pk, PartitionKeyOf(flags, canonical, attr));
  KVFS_ASSIGN_OR_RETURN(const AdminFlags cluster, WithClusterOf(flags, canonical));
  KVFS_ASSIGN_OR_RETURN(const auto asker, Asker::Open(cluster));
  ops::AdminRequest request;
  request.mutable_trace()->set_pk(pk);
  KVFS_ASSIGN_OR_RETURN(const auto begun, AskEveryNode(asker.get(), request));
  for (const NodeAnswer& answer : begun) {
    if (!answer.response.ok()) {
      PrintToStderr("cannot trace node " + std::to_string(answer.node) + ": " +
                    answer.response.error().message());
    }
  }
  const int64_t began = NowNanos();
  int error = 0;
  if (seconds.has_value()) {
    std::this_thread::sleep_for(duration<double>(*seconds));
  } else if (chmod(canonical.c_str(), attr.st_mode & kPermissions) != 0) {
    error = errno;
  }
  const int64_t took_micros = (NowNanos() - began) / kNanosPerMicro;

  request.mutable_trace()->set_end(true);
  KVFS_ASSIGN_OR_RETURN(const auto ended, AskEveryNode(asker.get(), request));
  std::vector<Hop> hops;
  for (const NodeAnswer& answer : ended) {
    if (!answer.response.ok()) {
      continue;
    }
    for (const admin::TracedRequest& traced : answer.response->trace().requests()) {
      Hop& hop = hops.emplace_back();
      hop.node = answer.node;
      hop.from = traced.from();
      hop.method = traced.method();
      hop.request = traced.request();
      hop.after_micros = (static_cast<int64_t>(traced.began_nanos()) - began) / kNanosPerMicro;
      hop.took_micros = static_cast<int64_t>(traced.took_micros());
      hop.failed = traced.failed();
    }
  }
  Nest(&hops);
  if (error != 0) {
    return ErrnoStatus("cannot chmod " + path, error);
  }
  if (flags.json) {
    PrintJson({{"path", canonical}, {"took_micros", took_micros}, {"requests", ToJson(hops)}});
    return kExitOk;
  }
  if (!seconds.has_value()) {
    PrintLine("chmod of " + canonical + " took " +
              FormatMicros(static_cast<uint64_t>(took_micros)));
  }
  PrintText(hops.empty() ? "no node received a request for this file\n" : Text(hops));
  return kExitOk;
}

}  // namespace kvfs::tools
