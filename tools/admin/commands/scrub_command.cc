#include "tools/admin/commands/scrub_command.h"

#include <algorithm>
#include <charconv>

#include "kvcore/node/store/store_check.h"
#include "tools/admin/check/piecewise_check.h"
#include "tools/admin/connect/cluster_of.h"
#include "tools/admin/connect/every_node.h"
#include "tools/admin/render/print.h"

namespace kvfs::tools {
namespace {

using nlohmann::json;

// Whatever is needed of a blob file has been read with the items: where these are well, what is
// damaged there has been replaced or deleted.
bool IsOfNoUse(const NodeAnswer& files, const NodeAnswer& items) {
  const auto is_mended = [](const auto& problem) { return problem.repaired(); };
  return files.response.status().reason() == Reason::kDamagedBlob && items.response.ok() &&
         std::all_of(items.response->check().problems().begin(),
                     items.response->check().problems().end(), is_mended);
}

// What a scrub found on one node.
json ScrubJson(const NodeAnswer& files, const NodeAnswer& items) {
  json problems = json::array();
  json of_no_use = json::array();
  if (!files.response.ok()) {
    json& list = IsOfNoUse(files, items) ? of_no_use : problems;
    list.push_back({{"kind", "files"}, {"message", files.response.error().message()}});
  }
  if (!items.response.ok()) {
    problems.push_back({{"kind", "items"}, {"message", items.response.error().message()}});
    return {{"node_id", files.node}, {"problems", problems}};
  }
  const auto& check = items.response->check();
  json mended = json::array();
  for (const auto& problem : check.problems()) {
    json& list = problem.repaired() ? mended : problems;
    list.push_back({{"kind", problem.kind()}, {"message", problem.message()}});
  }
  return {{"node_id", files.node},
          {"problems", problems},
          {"mended", mended},
          {"of_no_use", of_no_use},
          {"items", check.items()},
          {"chunks", check.chunks()},
          {"chunk_bytes", check.chunk_bytes()},
          {"references", check.references()}};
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
  return Status::InvalidArgument("--from: '" + text +
                                 "' is not what an interrupted scrub has printed");
}

void PrintScrub(const std::string& name, const json& found) {
  const auto tell = [&](const char* list, const char* suffix) {
    for (const json& problem : found.value(list, json::array())) {
      PrintText(name + ": " + problem["kind"].get<std::string>() + ": " +
                problem["message"].get<std::string>() + suffix + "\n");
    }
  };
  tell("problems", "");
  tell("mended", "; brought from another node");
  tell("of_no_use", "; nothing needs it any more, and it goes when the file is rewritten");
  if (found.contains("items")) {
    std::printf("%s: %lu items, %lu chunks, %lu references read and checked\n", name.c_str(),
                found["items"].get<uint64_t>(), found["chunks"].get<uint64_t>(),
                found["references"].get<uint64_t>());
  }
  std::fflush(stdout);  // the next node takes its time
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
  for (const NodeAnswer& node : nodes) {
    if (node.node < from.node) {
      continue;
    }
    const std::string name = node.node == 0 ? "here" : std::to_string(node.node);
    NodeAnswer items = node;  // why it cannot be asked, if it cannot
    NodeAnswer files = node;
    if (node.response.ok()) {
      PiecewiseCheck check;
      check.ask = [&](const auto& request) { return AskNode(asker.get(), node.node, request); };
      check.what = node.node == 0 ? "reading" : "node " + name;
      check.begin_place = node.node == from.node ? from.place : 0;
      const auto interrupted = [&](uint32_t place) {
        return Status::Unavailable("interrupted; `kvfs-admin scrub --from " +
                                   std::to_string(node.node) + "/" + std::to_string(place) +
                                   "` goes on from here");
      };
      // First, since it mends what other nodes have.
      const auto checked = CheckInPieces(check, &interrupts);
      if (checked.ok()) {
        items.response = ops::AdminResponse();
        *items.response->mutable_check() = *checked;
        if (checked->next_place() < node::kEndOfPlaces) {
          return interrupted(checked->next_place());
        }
      } else {
        items.response = checked.error();
      }
      files.response = ops::AdminResponse();
      const auto read = scrub.skip_files ? true : ReadFilesInPieces(check, &interrupts);
      if (!read.ok()) {
        files.response = read.error();
      } else if (!*read) {
        return interrupted(node::kEndOfPlaces);
      }
    }
    lines.push_back(ScrubJson(files, items));
    problems += lines.back()["problems"].size();
    if (!flags.json) {
      PrintScrub(name, lines.back());
    }
  }
  if (flags.json) {
    PrintJson({{"nodes", lines}});
  }
  return problems == 0 ? kExitOk : kExitProblems;
}

}  // namespace kvfs::tools
