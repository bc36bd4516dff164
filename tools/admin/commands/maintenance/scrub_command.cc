#include "tools/admin/commands/maintenance/scrub_command.h"

#include <unistd.h>

#include <charconv>

#include "kvcore/base/plural.h"
#include "kvcore/node/store/store_check.h"
#include "kvcore/ops/findings.h"
#include "tools/admin/check/local_store_files.h"
#include "tools/admin/check/piecewise_check.h"
#include "tools/admin/connect/cluster_of.h"
#include "tools/admin/connect/every_node.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/render/print.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/os/paths.h"
#include "tools/common/os/process.h"

namespace kvfs::tools {
namespace {

using nlohmann::json;

json ProblemsJson(const std::vector<admin::Problem>& problems) {
  json list = json::array();
  for (const admin::Problem& problem : problems) {
    list.push_back({{"kind", problem.kind()}, {"message", problem.message()}});
  }
  return list;
}

json ScrubJson(uint64_t node, const ops::ScrubFindings& findings,
               const Result<admin::CheckResponse>& items) {
  if (!items.ok()) {
    return {{"node_id", node}, {"problems", ProblemsJson(findings.problems)}};
  }
  return {{"node_id", node},
          {"problems", ProblemsJson(findings.problems)},
          {"mended", ProblemsJson(findings.repaired)},
          {"of_no_use", ProblemsJson(findings.harmless)},
          {"items", items->items()},
          {"chunks", items->chunks()},
          {"chunk_bytes", items->chunk_bytes()},
          {"references", items->references()}};
}

// Where an interrupted one was: "NODE/PLACE".
struct Position {
  uint64_t node = 0;
  uint32_t place = 0;
};

Result<Position> ParsePosition(const std::string& text) {
  Position position;
  const char* const end = text.data() + text.size();
  const auto node = std::from_chars(text.data(), end, position.node);
  if (node.ec == std::errc() && node.ptr != end && *node.ptr == '/') {
    const auto place = std::from_chars(node.ptr + 1, end, position.place);
    if (place.ec == std::errc() && place.ptr == end && position.place <= node::kEndOfPlaces) {
      return position;
    }
  }
  return Status::InvalidArgument("invalid --from '" + text +
                                 "'; pass the NODE/PLACE value that an interrupted scrub printed");
}

void PrintScrub(const std::string& name, const json& found) {
  const auto tell = [&](const char* list, const char* suffix) {
    for (const json& problem : found.value(list, json::array())) {
      PrintLine(name + ": " + problem["kind"].get<std::string>() + ": " +
                problem["message"].get<std::string>() + suffix);
    }
  };
  tell("problems", "");
  tell("mended", "; repaired from another replica");
  tell("of_no_use", "; harmless: the data is no longer in use, and compaction will remove it");
  if (found.contains("items")) {
    PrintLine(name + ": " + Plural(found["items"].get<uint64_t>(), "item") + ", " +
              Plural(found["chunks"].get<uint64_t>(), "chunk") + ", " +
              Plural(found["references"].get<uint64_t>(), "reference") + " read and checked");
  }
  std::fflush(stdout);  // the next node takes its time
}

// The machine-local files belong to no node, so only their own mount can be asked. Returns false if
// it was interrupted, and kCorruption for damage.
Result<bool> ScrubLocalFiles(const AdminFlags& flags, const Interrupts* interrupts) {
  if (!flags.peer.empty()) {
    return true;
  }
  KVFS_ASSIGN_OR_RETURN(const std::string store, LocateStore(flags.store));
  if (access(LocalStoreIn(store).c_str(), F_OK) != 0) {
    return true;
  }
  PiecewiseCheck check;
  check.what = "checking the machine-local";
  check.ask = [&store](ops::AdminRequest request) {
    request.mutable_verify()->set_first_file(request.verify().first_file() + kLocalStoreFiles);
    return Ask(store, request);
  };
  return ReadFilesInPieces(check, interrupts);
}

}  // namespace

Result<int> ScrubCommand(const AdminFlags& flags, const ScrubFlags& scrub) {
  Position from;
  if (!scrub.from.empty()) {
    KVFS_ASSIGN_OR_RETURN(from, ParsePosition(scrub.from));
  }
  const Interrupts interrupts;  // before there are other threads
  KVFS_ASSIGN_OR_RETURN(const auto asker, OpenClusterOrStore(flags));
  ops::AdminRequest who;
  who.mutable_log_level();
  KVFS_ASSIGN_OR_RETURN(const auto nodes, AskEveryNode(asker.get(), who));
  json lines = json::array();
  size_t problems = 0;
  const bool is_for_person = ProgramName() == "kvfs";
  const std::string noun = is_for_person ? "machine " : "node ";
  for (const NodeAnswer& node : nodes) {
    if (node.node < from.node) {
      continue;
    }
    const std::string name = node.node == 0 ? "local store" : noun + std::to_string(node.node);
    Status files = node.response.status();  // why it cannot be asked, if it cannot
    Result<admin::CheckResponse> items = admin::CheckResponse();
    if (node.response.ok()) {
      PiecewiseCheck check;
      check.ask = [&](const auto& request) { return AskNode(asker.get(), node.node, request); };
      check.what = node.node == 0 ? "checking" : "checking " + name;
      check.begin_place = node.node == from.node ? from.place : 0;
      const auto interrupted = [&](uint32_t place) {
        return Status::Unavailable("interrupted; resume with --from " +
                                   std::to_string(node.node) + "/" + std::to_string(place));
      };
      // First, since it mends what other nodes have.
      items = CheckInPieces(check, &interrupts);
      if (items.ok() && items->next_place() < node::kEndOfPlaces) {
        return interrupted(items->next_place());
      }
      const auto read = scrub.skip_files ? true : ReadFilesInPieces(check, &interrupts);
      if (read.ok() && !*read) {
        return interrupted(node::kEndOfPlaces);
      }
      files = read.status();
    } else {
      items = node.response.error();
    }
    const ops::ScrubFindings findings = ops::ClassifyScrub(items, files);
    lines.push_back(ScrubJson(node.node, findings, items));
    problems += findings.problems.size();
    const bool is_absent = node.response.status().code() == Code::kUnavailable;
    if (!flags.json && is_for_person && is_absent) {
      PrintLine(name + ": not checked, because it is offline");
    } else if (!flags.json) {
      PrintScrub(name, lines.back());
    }
  }
  json report{{"nodes", lines}};
  const auto local = scrub.skip_files ? true : ScrubLocalFiles(flags, &interrupts);
  if (local.ok() && !*local) {
    return Status::Unavailable("interrupted; only the machine-local files are not checked yet");
  }
  if (!local.ok()) {
    ++problems;
    report["local_problem"] = local.status().message();
  }
  if (flags.json) {
    PrintJson(report);
  } else if (!local.ok()) {
    PrintLine("machine-local files: " + local.status().message());
  }
  return problems == 0 ? kExitOk : kExitProblems;
}

}  // namespace kvfs::tools
