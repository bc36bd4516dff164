#include "tools/admin/render/overview.h"

#include <algorithm>
#include <chrono>
#include <set>
#include <utility>
#include "fs/files/write_back_report.h"
#include "kvcore/base/plural.h"
#include "kvcore/ops/job_status.h"
#include "tools/admin/render/render.h"
#include "tools/admin/render/render_cache.h"
#include "tools/admin/render/render_crashes.h"
#include "tools/admin/render/render_history.h"
#include "tools/admin/render/render_journal.h"
#include "tools/admin/render/render_vault.h"
#include "tools/common/cli/printable.h"
#include "tools/common/cli/size.h"
#include "tools/common/cli/table.h"
#include "tools/common/cli/time_input.h"
#include "tools/common/os/process.h"

namespace kvfs::tools {
namespace {

constexpr int64_t kDaySeconds = 86'400;
constexpr int64_t kLongAbsenceSeconds = 30 * kDaySeconds;
constexpr uint64_t kNotableBytes = 1U << 20;

std::string RoughDuration(int64_t seconds) {
  return seconds < 90                ? std::to_string(std::max<int64_t>(seconds, 1)) + " s"
         : seconds < 5400            ? std::to_string((seconds + 30) / 60) + " min"
         : seconds < 2 * kDaySeconds ? std::to_string((seconds + 1800) / 3600) + " h"
                                     : std::to_string(seconds / kDaySeconds) + " days";
}

// Such writes are not in the journal, so no peer's progress counts them.
bool HasUnstoredWrites(const admin::StatusResponse& status) {
  return std::ranges::any_of(replication::DecodeJobs(status.jobs()), [](const env::JobState& job) {
    return job.name == fs::kWriteBackJob.name && job.health != env::JobHealth::kOk;
  });
}

std::string StateOfPeer(const admin::JournalPeer& peer, bool has_unstored_writes,
                        int64_t now_millis) {
  std::string lacks = peer.lacks_content() ? "lacks the content of some files" : "";
  if (has_unstored_writes) {
    lacks = "lacks the writes that this machine cannot store";
  }
  if (peer.behind_changes() > 0) {
    lacks = "lacks " + Plural(peer.behind_changes(), "change") + " (" +
            FormatSize(peer.behind_bytes()) + ")";
  }
  if (!peer.is_reachable()) {
    const std::string seen =
        peer.last_seen_millis() == 0
            ? ""
            : ", last seen " + RoughDuration((now_millis - peer.last_seen_millis()) / 1000) +
                  " ago";
    return "offline" + seen + (lacks.empty() ? "" : "; " + lacks) +
           (peer.held_bytes() >= kNotableBytes ? ", holds back " + FormatSize(peer.held_bytes())
                                               : "");
  }
  std::string text = lacks;
  if (peer.behind_changes() > 0 && peer.bytes_per_second() > 0) {
    text += ", " + FormatSize(peer.bytes_per_second()) + "/s, " +
            RoughDuration(static_cast<int64_t>(peer.behind_bytes() / peer.bytes_per_second())) +
            " left";
  }
  if (peer.ahead_changes() > 0) {
    text +=
        (text.empty() ? "is sending " : "; is sending ") + Plural(peer.ahead_changes(), "change");
  }
  return text.empty() ? "up to date" : text;
}

std::string PathText(const admin::JournalPeer& peer) {
  const std::string& address = peer.path_address();
  return peer.path().empty() ? ""
                             : "  [" + peer.path() + (address.empty() ? "" : " " + address) + "]";
}

uint64_t LeftBytes(const admin::FileTransfer& transfer) {
  return transfer.size() - std::min(transfer.size(), transfer.done_bytes());
}

std::optional<int64_t> SecondsLeft(const admin::FileTransfer& transfer) {
  if (transfer.size() == 0 || transfer.bytes_per_second() == 0) {
    return std::nullopt;
  }
  return static_cast<int64_t>(LeftBytes(transfer) / transfer.bytes_per_second());
}

std::string TransferText(const admin::FileTransfer& transfer, const std::string& mountpoint) {
  std::string text = transfer.is_receiving() ? "receiving " : "sending ";
  text += transfer.path().empty() ? "a file" : Printable(mountpoint + transfer.path());
  text += transfer.size() == 0 ? " (" + FormatSize(transfer.done_bytes()) + " so far)"
                               : " (" + FormatSize(transfer.size()) + ")";
  text += ", " + FormatSize(transfer.bytes_per_second()) + "/s";
  if (const std::optional<int64_t> seconds = SecondsLeft(transfer)) {
    text += ", " + RoughDuration(*seconds) + " left";
  }
  return text;
}

nlohmann::json TransferJson(const admin::FileTransfer& transfer, const std::string& mountpoint) {
  using nlohmann::json;
  const std::optional<int64_t> seconds = SecondsLeft(transfer);
  const bool has_size = transfer.size() != 0;
  return {{"path", transfer.path().empty() ? json() : json(mountpoint + transfer.path())},
          {"direction", transfer.is_receiving() ? "receiving" : "sending"},
          {"size", has_size ? json(transfer.size()) : json()},
          {"left_bytes", has_size ? json(LeftBytes(transfer)) : json()},
          {"bytes_per_second", transfer.bytes_per_second()},
          {"seconds_left", seconds.has_value() ? json(*seconds) : json()}};
}

// The cluster words its warnings for operators.
void RewordForPerson(const admin::StatusResponse& status, admin::Warning* warning) {
  std::vector<std::pair<std::string, std::string>> words;
  for (const admin::NodeStatus& node : status.nodes()) {
    if (!node.name().empty()) {
      words.emplace_back("Node " + std::to_string(node.node_id()) + " (" + node.name() + ")",
                         node.name());
    }
  }
  words.emplace_back("-admin fsck`", " scrub`");
  words.emplace_back("the node", "the machine");
  for (std::string* const text : {warning->mutable_message(), warning->mutable_advice()}) {
    for (const auto& [operators, persons] : words) {
      if (const size_t at = text->find(operators); at != std::string::npos) {
        text->replace(at, operators.size(), persons);
      }
    }
  }
}

admin::Warning* AddProblem(const char* kind, const std::string& message, const std::string& advice,
                           Overview* overview) {
  admin::Warning& problem = overview->problems.emplace_back();
  problem.set_kind(kind);
  problem.set_message(message);
  problem.set_advice(advice);
  return &problem;
}

void AddMachine(const admin::StatusResponse& status, const admin::NodeStatus& node,
                int64_t now_millis, Overview* overview) {
  Overview::Machine machine;
  machine.address = node.address();
  machine.version = node.version();
  machine.is_self = node.node_id() == status.jobs_node();
  const auto& peers = status.journal().peers();
  const auto peer = std::ranges::find(peers, node.node_id(), &admin::JournalPeer::node_id);
  if (peer != peers.end()) {
    machine.peer = *peer;
    // The stream takes a moment to notice a pause.
    machine.peer.set_is_reachable(peer->is_reachable() && !status.journal().is_paused());
    machine.state = StateOfPeer(machine.peer, HasUnstoredWrites(status), now_millis);
  } else {
    machine.peer.set_node_id(node.node_id());
    machine.peer.set_is_reachable(node.answers());
    machine.state = node.is_removed() ? "removed" : node.answers() ? "online" : "offline";
  }
  const std::string number = std::to_string(node.node_id());
  machine.peer.set_name(node.name().empty() ? "node " + number : node.name());
  if (machine.is_self) {
    machine.state = status.journal().mode() == "catching-up"
                        ? "this machine; still copying, so it needs the others"
                        : "this machine";
    if (status.journal().filling() == admin::JournalStatus::AWAITS_ABSENT) {
      machine.state = "this machine; the rest of the content is on machines that are off";
    }
    if (status.journal().has_converted_percent()) {
      machine.state = "this machine; " + ConversionText(status.journal());
    }
    overview->used_bytes = node.used_bytes();
    overview->available_bytes = node.available_bytes();
  }
  if (std::ranges::contains(status.filesystem().cache().thin_nodes(), node.node_id())) {
    machine.state += " (thin)";
  }
  machine.peer.set_is_read_only(node.is_read_only_member());
  if (node.is_read_only_member()) {
    machine.state += " (read-only)";
  }
  // Not by its last contact, since it may sync through another machine.
  const int64_t since = machine.peer.behind_since_millis();
  const int64_t away = since == 0 || machine.peer.is_reachable() ? 0 : (now_millis - since) / 1000;
  if (away >= kLongAbsenceSeconds) {
    AddProblem("long-absent",
               machine.peer.name() + " has lacked changes for " + RoughDuration(away) +
                   ", which holds back space.",
               "If it is gone for good, run `kvfs remove " +
                   (node.name().empty() ? number : ShellWord(node.name())) + " " +
                   ShellWord(overview->mountpoint) + "`.",
               overview)
        ->set_is_note(true);
  }
  overview->machines.insert(machine.is_self ? overview->machines.begin() : overview->machines.end(),
                            machine);
}

void AddIgnoreListNotes(const admin::LocalStatus& local, Overview* overview) {
  std::string paths;
  for (const std::string& path : local.shared_matches()) {
    paths += (paths.empty() ? "" : ", ") + overview->mountpoint + path;
  }
  if (!paths.empty()) {
    AddProblem("ignored-but-shared",
               "Shared, although .kvfsignore matches: " + paths +
                   (local.has_more_shared_matches() ? ", and more." : "."),
               "Run `kvfs local take PATH` to keep one here only, or list it as !PATTERN.",
               overview)
        ->set_is_note(true);
  }
  if (local.is_searching()) {
    AddProblem("ignore-list-searching",
               "The search for shared paths that .kvfsignore matches goes on.", "Ask again later.",
               overview)
        ->set_is_note(true);
  }
}

void AddLocalProblems(const admin::LocalStatus& local, Overview* overview) {
  AddIgnoreListNotes(local, overview);
  for (const std::string& error : local.list_errors()) {
    AddProblem("ignore-list", ".kvfsignore: " + error + ".", "See `kvfs local --help`.", overview);
  }
  if (!local.own_list_error().empty()) {
    AddProblem("ignore-list", local.own_list_error() + ".",
               "Correct it. Until then its other lines hold, and so does its last good version.",
               overview);
  }
  if (local.stranded() > 0) {
    AddProblem(
        "local-stranded",
        "Removed directories still have " + Plural(local.stranded(), "machine-local name") + ".",
        "Run `kvfs local list`.", overview)
        ->set_is_note(true);
  }
  if (local.hiding() > 0) {
    AddProblem("local-hiding",
               "Machine-local names hide " + Plural(local.hiding(), "shared one") + ".",
               "Run `kvfs local list`.", overview)
        ->set_is_note(true);
  }
}

void AddHistoryNotes(const admin::HistoryStatus& history, Overview* overview) {
  const std::string delay =
      " That takes effect here within " + FormatPeriod(history.keep_micros()) + ".";
  if (history.has_held_keep_micros()) {
    const int64_t period = history.held_keep_micros();
    const std::string word = period == 0 ? "off" : std::to_string(period / 1'000'000) + "s";
    AddProblem(
        "history-held",
        (period == 0 ? "Another machine has turned history off."
                     : "Another machine has shortened history to " + FormatPeriod(period) + ".") +
            delay,
        "To do it now, run `kvfs history --keep " + word + " " + ShellWord(overview->mountpoint) +
            "`.",
        overview)
        ->set_is_note(true);
  }
  for (const std::string& purged : history.held_purges()) {
    const std::string path = overview->mountpoint + purged;
    AddProblem("history-held", "Another machine has purged the history of " + path + "." + delay,
               "To do it now, run `kvfs history --purge " + ShellWord(path) + "`.", overview)
        ->set_is_note(true);
  }
}

bool NeedsUser(const admin::Warning& warning, bool is_local_first) {
  static const std::set<std::string> kPassing{"no-majority", "node-down", "silent", "rebuilding",
                                              "unmerged"};
  static const std::set<std::string> kNotes{"not-told", "removing", "suspended", "refused",
                                            "tunnel"};
  return warning.is_note() ? kNotes.contains(warning.kind())
                           : !is_local_first || !kPassing.contains(warning.kind());
}

}  // namespace

Overview OverviewOf(const admin::StatusResponse& status, int64_t now_millis) {
  const admin::FilesystemStatus& filesystem = status.filesystem();
  Overview overview{.mountpoint = filesystem.mountpoint(),
                    .kind = filesystem.is_local_first()                   ? "local-first"
                            : status.has_store() && !status.has_cluster() ? "standalone"
                                                                          : "quorum"};
  if (status.has_store()) {
    overview.used_bytes = status.store().used_bytes();
    overview.available_bytes = status.store().available_bytes();
  }
  if (filesystem.has_cache()) {
    overview.cache = filesystem.cache();
  }
  if (filesystem.has_history()) {
    overview.history = filesystem.history();
    AddHistoryNotes(filesystem.history(), &overview);
  }
  if (filesystem.has_unresolved_conflicts()) {
    overview.conflicts = filesystem.unresolved_conflicts();
    overview.has_more_conflicts = filesystem.unresolved_conflicts_is_more();
  }
  for (const admin::NodeStatus& node : status.nodes()) {
    if (node.in_layout() || node.is_listed() || node.node_id() == status.jobs_node()) {
      AddMachine(status, node, now_millis, &overview);
    }
  }
  std::ranges::copy_if(status.cluster().warnings(), std::back_inserter(overview.problems),
                       [&](const admin::Warning& warning) {
                         return NeedsUser(warning, filesystem.is_local_first());
                       });
  if (filesystem.is_local_first()) {
    for (admin::Warning& problem : overview.problems) {
      RewordForPerson(status, &problem);
    }
  }
  overview.journal = status.journal();
  overview.local_files = filesystem.local().files();
  overview.has_more_local_files = filesystem.local().has_more_files();
  AddLocalProblems(filesystem.local(), &overview);
  if (!filesystem.events_off_reason().empty()) {
    AddProblem("events-off", "File events are off: " + filesystem.events_off_reason() + ".",
               "Programs must poll to notice other machines' changes.", &overview)
        ->set_is_note(true);
  }
  if (status.journal().is_paused()) {
    AddProblem("paused", "Sync is paused.",
               "Run `kvfs resume " + ShellWord(overview.mountpoint) + "` to continue it.",
               &overview)
        ->set_is_note(true);
  }
  for (const env::JobState& job : replication::DecodeJobs(status.jobs())) {
    if (job.name == "quorum" && job.health != env::JobHealth::kOk) {
      AddProblem("refusing",
                 "This mount cannot " + job.activity + ": " + job.last_error.message() + ".",
                 "Changes and locks there fail until the majority is back.", &overview);
    }
  }
  if (status.jobs_node() != 0) {
    return overview;  // the cluster's warnings cover this node
  }
  if (status.store().read_only()) {
    AddProblem("read-only", "The store is read-only: " + status.store().read_only_reason() + ".",
               "Check the disk, then mount again.", &overview);
  }
  for (const env::JobState& job : ops::FailingJobs(status.jobs())) {
    AddProblem("job-failing",
               "This mount cannot " + job.activity + ": " + job.last_error.message() + ".",
               ops::AdviceFor(job), &overview);
    RewordForPerson(status, &overview.problems.back());
  }
  return overview;
}

Overview OverviewOf(const admin::StatusResponse& status) {
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  const int64_t now_millis = std::chrono::duration_cast<std::chrono::milliseconds>(now).count();
  Overview overview = OverviewOf(status, now_millis);
  const std::string& data_directory = status.process().data_directory();
  overview.crashes = RecentCrashes(data_directory);
  if (!overview.crashes.empty()) {
    overview.problems.push_back(CrashProblem(overview.crashes, data_directory, now_millis));
  }
  return overview;
}

bool HasProblems(const Overview& overview) {
  return !std::ranges::all_of(overview.problems, &admin::Warning::is_note);
}

std::string ToText(const Overview& overview) {
  std::string text = Printable(overview.mountpoint) + ": " + overview.kind;
  if (overview.used_bytes.has_value()) {
    text += ", " + FormatSize(*overview.used_bytes) + " used, " +
            FormatSize(overview.available_bytes) + " free";
  }
  text += "\n";
  size_t width = 0;
  for (const Overview::Machine& machine : overview.machines) {
    width = std::max(width, machine.peer.name().size());
  }
  for (const Overview::Machine& machine : overview.machines) {
    const std::string& name = machine.peer.name();
    text += "  " + Printable(name) + std::string(width + 2 - name.size(), ' ') + machine.state +
            Printable(PathText(machine.peer)) + "\n";
    if (machine.peer.has_transfer()) {
      text += std::string(width + 4, ' ') +
              TransferText(machine.peer.transfer(), overview.mountpoint) + "\n";
    }
  }
  text += VaultsText(overview.journal);
  text += overview.cache.has_value() ? CacheText(*overview.cache) : "";
  if (overview.history.has_value()) {
    text += "History: " + HistoryText(*overview.history) + "\n";
  }
  if (overview.local_files > 0) {
    text += (overview.has_more_local_files ? "More than " : "") +
            Plural(overview.local_files, "file is", "files are") +
            " only on this machine; see `kvfs local list`.\n";
  }
  if (const uint32_t count = overview.conflicts.value_or(0); count > 0) {
    text += (overview.has_more_conflicts ? "More than " : "") + Plural(count, "conflict") +
            "; `kvfs conflicts` shows the versions.\n";
  }
  for (const admin::Warning& problem : overview.problems) {
    text += Wrapped(problem.is_note() ? "note:" : "WARNING:",
                    Printable(problem.message() + " " + problem.advice()));
  }
  return text;
}

std::string MachinesText(const Overview& overview) {
  if (overview.kind == "standalone") {
    return "Only this machine has " + Printable(overview.mountpoint) +
           "; `kvfs invite` adds another.\n";
  }
  const auto or_dash = [](const std::string& text) { return text.empty() ? "-" : text; };
  std::vector<std::vector<std::string>> rows;
  rows.reserve(overview.machines.size());
  for (const Overview::Machine& machine : overview.machines) {
    rows.push_back(
        {machine.peer.name(), or_dash(machine.address), or_dash(machine.version), machine.state});
  }
  return FormatTable({"MACHINE", "ADDRESS", "VERSION", "STATE"}, rows);
}

nlohmann::json ToJson(const Overview& overview) {
  using nlohmann::json;
  json out{{"mountpoint", overview.mountpoint},
           {"kind", overview.kind},
           {"machines", json::array()},
           {"conflicts", overview.conflicts ? json(*overview.conflicts) : json()},
           {"used_bytes", overview.used_bytes ? json(*overview.used_bytes) : json()},
           {"available_bytes", overview.used_bytes ? json(overview.available_bytes) : json()},
           {"history", overview.history ? HistoryJson(*overview.history) : json()},
           {"cache", overview.cache ? CacheJson(*overview.cache) : json()},
           {"vaults", VaultsJson(overview.journal)},
           {"local_files", overview.local_files},
           {"has_more_local_files", overview.has_more_local_files},
           {"crashes", CrashesJson(overview.crashes)},
           {"problems", json::array()}};
  for (const Overview::Machine& machine : overview.machines) {
    json one = PeerJson(machine.peer);
    one["is_self"] = machine.is_self;
    one["state"] = machine.state;
    one["address"] = machine.address;
    one["version"] = machine.version;
    one["transfer"] = machine.peer.has_transfer()
                          ? TransferJson(machine.peer.transfer(), overview.mountpoint)
                          : json();
    one["path"] = machine.peer.path();
    one["path_address"] = machine.peer.path_address();
    out["machines"].push_back(std::move(one));
  }
  for (const admin::Warning& problem : overview.problems) {
    out["problems"].push_back({{"kind", problem.kind()},
                               {"message", problem.message()},
                               {"advice", problem.advice()},
                               {"is_note", problem.is_note()}});
  }
  return out;
}

}  // namespace kvfs::tools
