// A cluster and its items, as JSON and as text.
#include <algorithm>
#include <cstdio>
#include <set>

#include "kvcore/base/bytes.h"
#include "kvcore/base/plural.h"
#include "kvcore/ops/copy_count.h"
#include "tools/admin/render/key_text.h"
#include "tools/admin/render/render.h"
#include "tools/admin/render/render_jobs.h"
#include "tools/common/cli/printable.h"
#include "tools/common/cli/size.h"
#include "tools/common/cli/table.h"

namespace kvfs::tools {
namespace {

using nlohmann::json;

constexpr size_t kLineColumns = 80;
constexpr size_t kShownName = 12;

std::string Hash(uint64_t hash) {
  char text[20];
  std::snprintf(text, sizeof(text), "%016lx", static_cast<unsigned long>(hash));
  return text;
}

std::string Short(const std::string& name, size_t most) {
  return name.empty() ? "-" : name.size() <= most ? name : name.substr(0, most - 1) + "~";
}

// Explains the ST column: always the three common codes, and any other that occurs in `nodes`.
std::string StateLegend(const google::protobuf::RepeatedPtrField<admin::NodeStatus>& nodes) {
  std::string out = "UN = up, SN = suspected to be down, DN = down\n";
  std::set<std::string> explained = {"UN", "SN", "DN"};
  for (const auto& node : nodes) {
    const std::string& code = node.code();
    if (!explained.insert(code).second) {
      continue;
    }
    const char* const state = code.starts_with('S')   ? "suspected to be down"
                              : code.starts_with('D') ? "down"
                              : code.starts_with('L') ? "stopped cleanly"
                                                      : "up";
    const char* const role = code.ends_with('J')   ? "; not in the layout"
                             : code.ends_with('W') ? "; witness (no content)"
                             : code.ends_with('C') ? "; coordinator only (weight 0)"
                                                   : "";
    out += code + " = " + state + role + "\n";
  }
  return out;
}

// The queried node may not have learned the address of a member yet.
std::string AddressText(const admin::NodeStatus& node) {
  return node.address().empty() ? "?" : node.address();
}

// What nodes keep for others, and how long ago all of them found what they keep the same elsewhere.
std::string RepairText(const admin::StatusResponse& status) {
  std::string out;
  uint64_t hints = 0;
  uint64_t oldest_millis = 0;
  std::string never;
  for (const auto& node : status.nodes()) {
    hints += node.pending_hints();
    oldest_millis = std::max(oldest_millis, node.compared_millis_ago());
    if (node.answers() && node.partitions() > 0 && !node.has_compared_millis_ago()) {
      never += (never.empty() ? "" : ", ") + Count(node.node_id());
    }
  }
  if (hints > 0) {
    out += Plural(hints, "chunk") + " awaiting handoff to other nodes\n";
  }
  if (!never.empty()) {
    out += Wrapped("nodes not yet confirmed in sync since their start:", never);
  } else if (oldest_millis > 0) {
    out += "replicas last confirmed in sync " + FormatMicros(1000 * oldest_millis) + " ago\n";
  }
  return out;
}

std::string CopiesText(const admin::ClusterStatus& cluster) {
  const admin::Copies& copies = cluster.copies();
  if (!cluster.has_copies()) {
    return "";
  }
  if (copies.partitions_lacking() == 0 && copies.fewest() == 0) {
    return "some content has no copy\n";
  }
  if (copies.partitions_lacking() == 0 && copies.is_unconfirmed()) {
    return "the nodes are checking that all files have their content\n";
  }
  if (copies.partitions_lacking() == 0 && copies.pending_hints() > 0) {
    return "some content has yet to get all its copies\n";
  }
  if (copies.partitions_lacking() == 0) {
    return "all content has " + Plural(copies.wanted(), "copy", "copies") + "\n";
  }
  return "copies are missing in " + Plural(copies.partitions_lacking(), "partition") +
         "; the fewest is " + Count(copies.fewest()) + " of " + Count(copies.wanted()) +
         (copies.has_seconds_left() ? "; " + ops::TimeLeftText(copies.seconds_left()) : "") + "\n";
}

json CopiesJson(const admin::Copies& copies) {
  json out = {{"wanted", copies.wanted()},
              {"fewest", copies.fewest()},
              {"partitions_lacking", copies.partitions_lacking()}};
  if (copies.is_unconfirmed()) {
    out["unconfirmed"] = true;
  }
  if (copies.has_seconds_left()) {
    out["seconds_left"] = copies.seconds_left();
  }
  return out;
}

std::string WarningsText(const admin::ClusterStatus& cluster) {
  std::string out;
  for (const auto& warning : cluster.warnings()) {
    out += "\n" + Wrapped(warning.is_note() ? "note:" : "WARNING:", Printable(warning.message())) +
           Wrapped("  what to do:", Printable(warning.advice()));
  }
  return out;
}

// Formats a table with one row for each node, and adds their names if any has one.
std::string NodeTable(const google::protobuf::RepeatedPtrField<admin::NodeStatus>& nodes,
                      std::vector<std::string> header, std::vector<std::vector<std::string>> rows) {
  if (std::ranges::any_of(nodes, [](const auto& node) { return !node.name().empty(); })) {
    header.insert(header.begin() + 1, "NAME");
    auto row = rows.begin();
    for (const auto& node : nodes) {
      row->insert(row->begin() + 1,
                  Short(node.name(), kShownName) + (node.is_removed() ? " (removed)" : "") +
                      (node.is_read_only_member() ? " (read-only)" : ""));
      ++row;
    }
  }
  return FormatTable(header, rows);
}

}  // namespace

std::string Wrapped(const std::string& first, const std::string& text) {
  std::string out;
  std::string line = first;
  size_t begin = 0;
  while (begin < text.size()) {
    const size_t end = std::min(text.find(' ', begin), text.size());
    const std::string word = text.substr(begin, end - begin);
    if (line.size() + 1 + word.size() > kLineColumns) {
      out += line + "\n";
      line = "   " + word;
    } else {
      line += " " + word;
    }
    begin = end + 1;
  }
  return out + line + "\n";
}

std::string NodeLabel(uint64_t node, const std::string& name) {
  return "node " + std::to_string(node) + (name.empty() ? "" : " (" + Printable(name) + ")");
}

std::string MachineLabel(uint64_t node, const std::string& name) {
  return name.empty() ? NodeLabel(node, name)
                      : Printable(name) + " (id " + std::to_string(node) + ")";
}

json NodeJson(const admin::NodeStatus& node) {
  json out = {
      {"node_id", node.node_id()},
      {"name", node.name()},
      {"code", node.code()},
      {"state", node.state()},
      {"address", node.address()},
      {"zone", node.zone()},
      {"datacentre", node.datacentre()},
      {"weight", node.weight()},
      {"partitions", node.partitions()},
      {"primaries", node.primaries()},
      {"in_layout", node.in_layout()},
      {"is_member", node.is_listed() || (node.in_layout() && !node.is_removed())},
      {"incarnation", node.incarnation()},
      {"confirmers", std::vector<uint64_t>(node.confirmers().begin(), node.confirmers().end())},
      {"version", node.version()},
      {"is_read_only_member", node.is_read_only_member()},
      {"in_maintenance", node.in_maintenance()},
      {"answers", node.answers()}};
  if (node.answers()) {
    out.update({{"uptime_millis", node.uptime_millis()},
                {"capacity_bytes", node.capacity_bytes()},
                {"available_bytes", node.available_bytes()},
                {"used_bytes", node.used_bytes()},
                {"pending_hints", node.pending_hints()},
                {"unmerged_keys", node.unmerged_keys()},
                {"unmerged_is_more", node.unmerged_is_more()},
                {"read_only", node.read_only()},
                {"read_only_reason", node.read_only_reason()},
                {"suspect_partitions", node.suspect_partitions()},
                {"missing_chunks", node.missing_chunks()},
                {"lagging_partitions", node.lagging_partitions()},
                {"stuck_jobs", JobsJson(node.stuck_jobs())},
                {"layout_number", node.layout_number()},
                {"layout_hash", Hash(node.layout_hash())}});
    if (node.has_compared_millis_ago()) {
      out["compared_millis_ago"] = node.compared_millis_ago();
    }
  }
  return out;
}

json ClusterJson(const admin::ClusterStatus& cluster) {
  json warnings = json::array();
  for (const auto& warning : cluster.warnings()) {
    warnings.push_back({{"kind", warning.kind()},
                        {"message", warning.message()},
                        {"advice", warning.advice()},
                        {"is_note", warning.is_note()}});
  }
  json out = {{"node_id", cluster.node_id()},
              {"layout_number", cluster.layout_number()},
              {"layout_hash", Hash(cluster.layout_hash())},
              {"partitions", cluster.partitions()},
              {"replicas", cluster.replicas()},
              {"without_majority", cluster.without_majority()},
              {"not_whole", cluster.not_whole()},
              {"warnings", warnings}};
  if (cluster.has_copies()) {
    out["copies"] = CopiesJson(cluster.copies());
  }
  return out;
}

json LayoutJson(const ring::Layout& layout) {
  json members = json::array();
  const auto counts = layout.PartitionsPerMember();
  for (size_t i = 0; i < counts.size(); ++i) {
    const ring::Member& member = layout.members()[i];
    members.push_back({{"node_id", member.node},
                       {"datacentre", member.datacentre},
                       {"zone", member.zone},
                       {"weight", member.weight},
                       {"partitions", counts[i]}});
  }
  json partitions = json::array();
  for (uint32_t partition = 0; partition < layout.partition_count(); ++partition) {
    partitions.push_back(layout.PreferenceList(partition));
  }
  return {{"number", layout.id().number},
          {"hash", layout.id().hash},
          {"replicas", layout.replica_count()},
          {"members", members},
          {"partitions", partitions}};
}

std::string ClusterText(const admin::StatusResponse& status) {
  const auto& cluster = status.cluster();
  if (cluster.partitions() == 0) {  // nobody has answered
    return WarningsText(cluster);
  }
  std::string out =
      "layout " + Count(cluster.layout_number()) + " (" + Hash(cluster.layout_hash()) + "), " +
      Plural(cluster.partitions(), "partition") + ", " + Plural(cluster.replicas(), "replica") +
      " of each\nas seen by node " + Count(cluster.node_id()) + ":\n\n";
  std::vector<std::vector<std::string>> rows;
  for (const auto& node : status.nodes()) {
    const bool answers = node.answers();
    rows.push_back({Count(node.node_id()), node.code(), AddressText(node),
                    Short(node.zone(), kShownName), Count(node.partitions()),
                    answers ? FormatSize(node.used_bytes()) : "?",
                    answers ? FormatSize(node.capacity_bytes()) : "?",
                    answers ? Count(node.unmerged_keys()) : "?"});
  }
  std::vector<std::string> header = {"NODE",  "ST",   "ADDRESS",  "ZONE",
                                     "PARTS", "USED", "CAPACITY", "UNMERGED"};
  const auto is_in_named_site = [](const admin::NodeStatus& node) {
    return !node.datacentre().empty() && node.datacentre() != "here";
  };
  if (std::ranges::any_of(status.nodes(), is_in_named_site)) {
    constexpr ptrdiff_t kZoneColumn = 3;
    header.insert(header.begin() + kZoneColumn, "DATACENTRE");
    auto row = rows.begin();
    for (const auto& node : status.nodes()) {
      row->insert(row->begin() + kZoneColumn, Short(node.datacentre(), kShownName));
      ++row;
    }
  }
  out += NodeTable(status.nodes(), header, rows);
  out += "\n" + StateLegend(status.nodes()) +
         "PARTS = partitions stored, UNMERGED = partition keys written without a quorum\n\n";
  if (cluster.not_whole() == 0) {
    out += "all replicas of all partitions are reachable\n";
  } else {
    out += Plural(cluster.not_whole(), "partition") + " with an unreachable replica, " +
           Count(cluster.without_majority()) + " without a quorum\n";
  }
  return out + CopiesText(cluster) + RepairText(status) + WarningsText(cluster);
}

json ToJson(const admin::MembersResponse& members) {
  json nodes = json::array();
  for (const auto& node : members.nodes()) {
    nodes.push_back(NodeJson(node));
  }
  return {{"nodes", nodes}};
}

std::string ToText(const admin::MembersResponse& members) {
  std::vector<std::vector<std::string>> rows;
  for (const auto& node : members.nodes()) {
    std::string confirmers;
    for (const uint64_t confirmer : node.confirmers()) {
      confirmers += (confirmers.empty() ? "" : " ") + Count(confirmer);
    }
    rows.push_back({Count(node.node_id()), node.code(), AddressText(node),
                    Short(node.zone(), kShownName), Short(node.datacentre(), kShownName),
                    Count(node.weight()), node.version().empty() ? "?" : node.version(),
                    Count(node.incarnation()), confirmers.empty() ? "-" : confirmers});
  }
  std::vector<std::string> header = {"NODE",   "ST",      "ADDRESS", "ZONE",          "DATACENTRE",
                                     "WEIGHT", "VERSION", "INCARN.", "NOT REACHED BY"};
  if (std::none_of(members.nodes().begin(), members.nodes().end(),
                   [](const auto& node) { return IsNamedDatacentre(node.datacentre()); })) {
    constexpr int kDatacentreColumn = 4;
    header.erase(header.begin() + kDatacentreColumn);
    for (auto& row : rows) {
      row.erase(row.begin() + kDatacentreColumn);
    }
  }
  return NodeTable(members.nodes(), header, rows) + "\n" + StateLegend(members.nodes());
}

json ToJson(const admin::ExplainKeyResponse& explain) {
  json homes = json::array();
  for (const auto& home : explain.homes()) {
    homes.push_back({{"node_id", home.node_id()},
                     {"answers", home.answers()},
                     {"error", home.error()},
                     {"epoch_number", home.epoch_number()},
                     {"epoch_node", home.epoch_node()},
                     {"seq", home.seq()},
                     {"behind", home.behind()}});
  }
  return {{"partition_key", ToHex(explain.pk())},
          {"place", explain.place()},
          {"partition", explain.partition()},
          {"homes", homes}};
}

std::string ToText(const admin::ExplainKeyResponse& explain) {
  std::vector<std::vector<std::string>> rows;
  for (const auto& home : explain.homes()) {
    const bool holds = home.epoch_number() != 0;
    rows.push_back(
        {Count(home.node_id()),
         holds ? Count(home.epoch_number()) + " of node " + Count(home.epoch_node()) : "-",
         holds ? Count(home.seq()) : "-",
         !home.answers() ? "unreachable: " + Short(home.error(), 38)
         : home.behind() ? "behind"
         : holds         ? "up to date"
                         : "no data"});
  }
  return "partition key " + FormatKey(explain.pk()) + ", partition " + Count(explain.partition()) +
         " (ring position " + Count(explain.place()) + ")\n\n" +
         FormatTable({"NODE", "TERM", "SEQ", "STATE"}, rows);
}

}  // namespace kvfs::tools
