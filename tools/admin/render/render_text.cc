#include <algorithm>
#include <cstdio>
#include <ctime>

#include "kvcore/base/bytes.h"
#include "kvcore/base/plural.h"
#include "tools/admin/render/render.h"
#include "tools/admin/render/render_cache.h"
#include "tools/admin/render/render_history.h"
#include "tools/admin/render/render_jobs.h"
#include "tools/admin/render/render_journal.h"
#include "tools/common/cli/printable.h"
#include "tools/common/cli/size.h"
#include "tools/common/cli/table.h"
#include "tools/common/cli/time_input.h"

namespace kvfs::tools {
namespace {

constexpr int kShownChunks = 16;
constexpr size_t kShownHashDigits = 12;

std::string Share(uint64_t part, uint64_t whole) {
  if (whole == 0) {
    return "";
  }
  return " (" + Count((part * 100 + whole / 2) / whole) + " %)";
}

std::string Duration(uint64_t millis) {
  const uint64_t seconds = millis / 1000;
  char text[48];
  std::snprintf(text, sizeof(text), "%lud %02lu:%02lu:%02lu", seconds / 86400, seconds / 3600 % 24,
                seconds / 60 % 60, seconds % 60);
  return seconds >= 86400 ? text : std::string(text).substr(3);
}

std::string Octal(uint32_t mode) {
  char text[16];
  std::snprintf(text, sizeof(text), "%04o", mode);
  return text;
}

std::string Ratio(double value) {
  char text[32];
  std::snprintf(text, sizeof(text), "%.2f", value);
  return text;
}

std::string Seconds(uint64_t micros) {
  char text[32];
  std::snprintf(text, sizeof(text), "%.3f s", static_cast<double>(micros) / 1e6);
  return text;
}

void AddEngine(const admin::EngineStats& stats, Facts* facts) {
  facts->Heading("Engine");
  facts->Add("on disk", FormatSize(stats.disk_bytes()));
  facts->Add("logs", FormatSize(stats.log_bytes()));
  facts->Add("blob files", Count(stats.blob_files()) + ", " + FormatSize(stats.blob_bytes()) +
                               ", of which garbage " + FormatSize(stats.blob_garbage_bytes()));
  facts->Add("memtables", FormatSize(stats.memtable_bytes()));
  facts->Add("memory", FormatSize(stats.memory_bytes()));
  facts->Add("block cache",
             FormatSize(stats.cache_bytes()) + ", hits " + Count(stats.cache_hits()) +
                 Share(stats.cache_hits(), stats.cache_hits() + stats.cache_misses()));
  facts->Add("written", FormatSize(stats.user_bytes_written()) + " submitted, " +
                            FormatSize(stats.disk_bytes_written()) + " to disk");
  facts->Add("fdatasync calls", Count(stats.syncs()));
  facts->Add("amplification", "write " + Ratio(stats.write_amplification()) + ", space " +
                                  Ratio(stats.space_amplification()));
  facts->Add("flushes", Count(stats.flushes()) + ", " + FormatSize(stats.flushed_bytes()));
  facts->Add("compactions", Count(stats.compactions()) + ", " +
                                FormatSize(stats.compaction_read_bytes()) + " read, " +
                                FormatSize(stats.compaction_written_bytes()) + " written; " +
                                Count(stats.running_compactions()) + " running");
  facts->Add("blob files rewritten",
             Count(stats.blob_rewrites()) + ", " + FormatSize(stats.blob_rewritten_bytes()));
  facts->Add("compaction backlog", FormatSize(stats.pending_compaction_bytes()));
  facts->Add("obsolete files", FormatSize(stats.waiting_deletion_bytes()));
  facts->Add("writes throttled",
             Plural(stats.delays(), "time") + ", " + Seconds(stats.delay_micros()));
  facts->Add("writes stalled",
             Plural(stats.stalls(), "time") + ", " + Seconds(stats.stall_micros()));
  if (!stats.background_error().empty()) {
    facts->Add("STOPPED WRITING", stats.background_error());
  }
}

std::string ConflictCountText(const admin::FilesystemStatus& filesystem) {
  return (filesystem.unresolved_conflicts_is_more() ? "more than " : "") +
         Count(filesystem.unresolved_conflicts()) +
         (filesystem.unresolved_conflicts() == 0 ? "" : "; see `kvfs-admin conflicts list`");
}

std::string UtcTime(std::time_t seconds) { return FormatUtc("%F %T UTC", seconds * 1'000'000); }

}  // namespace

std::string ToText(const admin::EngineStats& stats) {
  Facts facts;
  AddEngine(stats, &facts);
  std::vector<std::vector<std::string>> rows;
  for (int level = 0; level < stats.levels_size(); ++level) {
    if (stats.levels(level).tables() != 0) {
      rows.push_back({std::to_string(level), Count(stats.levels(level).tables()),
                      FormatSize(stats.levels(level).bytes())});
    }
  }
  std::string out = facts.Text();
  if (!rows.empty()) {
    out += "\n" + FormatTable({"LEVEL", "TABLES", "SIZE"}, rows);
  }
  return out;
}

std::string ToText(const admin::StatusResponse& status) {
  Facts facts;
  const auto& process = status.process();
  if (status.has_process()) {
    facts.Heading("Daemon");
    facts.Add("version", process.version());
    facts.Add("pid", std::to_string(process.pid()));
    facts.Add("uptime", Duration(process.uptime_millis()));
    facts.Add("memory", FormatSize(process.resident_bytes()) +
                            " resident; caches and buffers up to " +
                            FormatSize(process.memory_limit_bytes()));
    facts.Add("data directory", process.data_directory());
  }
  if (status.has_filesystem()) {
    const auto& filesystem = status.filesystem();
    facts.Heading("Filesystem");
    facts.Add("mounted at",
              filesystem.mountpoint() + (filesystem.read_only() ? " (read-only)" : ""));
    std::string options;
    for (const std::string& option : filesystem.options()) {
      options += (options.empty() ? "" : ",") + option;
    }
    facts.Add("options", options);
    facts.Add("operations", Count(filesystem.operations()));
    facts.Add("open files", Count(filesystem.open_files()));
    facts.Add("cached inodes", Count(filesystem.tracked_inodes()));
    facts.Add("not yet written back", FormatSize(filesystem.dirty_bytes()));
    facts.Add(
        "chunk cache",
        FormatSize(filesystem.cached_bytes()) + ", hits " + Count(filesystem.cache_hits()) +
            Share(filesystem.cache_hits(), filesystem.cache_hits() + filesystem.cache_misses()));
    if (!filesystem.events_off_reason().empty()) {
      facts.Add("file events", "off: " + filesystem.events_off_reason());
    }
    if (filesystem.has_history()) {
      facts.Add("history", HistoryText(filesystem.history()));
    }
    if (filesystem.has_unresolved_conflicts()) {
      facts.Add("unresolved conflicts", ConflictCountText(filesystem));
    }
  }
  if (status.has_cluster()) {
    const std::string mount = facts.Text();
    const bool is_known = status.cluster().partitions() > 0;  // else there are warnings alone
    return mount + (mount.empty() || !is_known ? "" : "\n") + ClusterText(status) +
           (status.has_journal() ? JournalText(status.journal()) : "") + StuckJobsText(status);
  }
  const auto& store = status.store();
  facts.Heading("Store");
  facts.Add("used", FormatSize(store.used_bytes()) + ", live " + FormatSize(store.live_bytes()));
  facts.Add("available",
            FormatSize(store.available_bytes()) + " of " + FormatSize(store.capacity_bytes()));
  facts.Add("commits", Count(store.commits()) + ", rejected " + Count(store.conflicts()));
  facts.Add("background jobs due",
            (store.due_work_is_more() ? "at least " : "") + Count(store.due_work()));
  facts.Add("state", store.read_only() ? "READ-ONLY: " + store.read_only_reason() : "writable");
  AddEngine(status.engine(), &facts);
  return facts.Text() + StuckJobsText(status);
}

template <typename Nodes>
std::string NodeList(const Nodes& nodes) {
  std::string text;
  for (const uint64_t node : nodes) {
    text += (text.empty() ? "" : ", ") + Count(node);
  }
  return text;
}

std::string PlacesText(const admin::ExplainChunk& chunk) {
  if (chunk.hash().empty()) {
    return "";
  }
  if (!chunk.present()) {
    return "MISSING";
  }
  return NodeList(chunk.nodes()) +
         (chunk.lacking().empty() ? "" : "; missing on " + NodeList(chunk.lacking())) +
         (chunk.silent().empty() ? "" : "; unreachable: " + NodeList(chunk.silent()));
}

// How safe the content is: on how many nodes the chunk lies that lies on the fewest.
std::string SafetyText(const admin::ExplainResponse& explain) {
  int fewest = 0;
  int wanted = 0;
  bool is_first = true;
  for (const auto& chunk : explain.chunks()) {
    if (!chunk.hash().empty()) {
      const int copies = chunk.present() ? chunk.nodes_size() : 0;
      fewest = is_first ? copies : std::min(fewest, copies);
      wanted = std::max(wanted, chunk.nodes_size() + chunk.lacking_size() + chunk.silent_size());
      is_first = false;
    }
  }
  const std::string of = Plural(static_cast<uint64_t>(wanted), "node");
  return fewest == wanted ? "every chunk on " + of
                          : "some chunks on only " + std::to_string(fewest) + " of " + of;
}

std::string ToText(const admin::ExplainResponse& explain) {
  Facts facts;
  facts.Heading(explain.path().empty() ? "inode " + Count(explain.ino())
                                       : Printable(explain.path()));
  if (!explain.local_reason().empty()) {
    facts.Add("size", Plural(explain.size(), "byte"));
    facts.Add("only on this machine", Printable(explain.local_reason()));
    return facts.Text();
  }
  facts.Add("inode", Count(explain.ino()) + ", created in directory " + Count(explain.home()));
  facts.Add("type", explain.type() + ", mode " + Octal(explain.mode()) + ", owner " +
                        Count(explain.uid()) + ":" + Count(explain.gid()));
  facts.Add("size", Plural(explain.size(), "byte"));
  facts.Add("links", Count(explain.nlink()));
  if (explain.links_size() > 1) {
    for (const std::string& link : explain.links()) {
      const size_t slash = link.find('/');
      facts.Add("", link.substr(slash + 1) + " in directory " + link.substr(0, slash));
    }
  }
  // Of a cluster its nodes say the rest.
  facts.Add("partition",
            Count(explain.partition()) +
                (explain.epoch_number() == 0
                     ? ""
                     : ", term " + Count(explain.epoch_number()) + " of node " +
                           Count(explain.epoch_node()) + ", transaction " + Count(explain.seq())));
  if (!explain.nodes().empty()) {
    facts.Add("on nodes", NodeList(explain.nodes()));
  }
  if (!explain.holders().empty()) {
    facts.Add("already on nodes", NodeList(explain.holders()));
  }
  for (const auto& version : explain.versions()) {
    facts.Add("version", "[" + Count(version.epoch()) + ", " + Count(version.counter()) + "]" +
                             (version.tombstone() ? " deleted" : ""));
  }
  facts.Add("content", explain.content());
  if (explain.has_presence()) {
    facts.Add("on this machine", PresenceText(explain.presence()));
  }
  if (!explain.chunks().empty()) {
    facts.Add("chunks",
              Count(explain.chunk_count()) +
                  (explain.tree_depth() > 0 ? ", in a tree of depth " + Count(explain.tree_depth())
                                            : ""));
    facts.Add("before compression", FormatSize(explain.raw_bytes()));
    facts.Add("after compression", FormatSize(explain.stored_bytes()) +
                                       Share(explain.stored_bytes(), explain.raw_bytes()));
    facts.Add("not shared with others", FormatSize(explain.exclusive_bytes()));
    facts.Add("replication", SafetyText(explain));
  }
  if (explain.overlay_blocks() != 0) {
    facts.Add("overlay blocks", Count(explain.overlay_blocks()));
  }
  facts.Add("not yet written back", FormatSize(explain.dirty_bytes()));
  std::string out = facts.Text();
  std::vector<std::vector<std::string>> rows;
  for (const auto& chunk : explain.chunks()) {
    if (rows.size() == kShownChunks) {
      break;
    }
    rows.push_back({Count(chunk.index()), Count(chunk.level()),
                    chunk.hash().empty() ? "hole" : ToHex(chunk.hash()).substr(0, kShownHashDigits),
                    Count(chunk.raw_bytes()), Count(chunk.stored_bytes()),
                    Count(chunk.references()), PlacesText(chunk)});
  }
  if (!rows.empty()) {
    out += "\n" +
           FormatTable({"CHUNK", "LEVEL", "SHA-256", "RAW", "STORED", "REFS", "ON NODES"}, rows);
    if (explain.chunk_count() > rows.size()) {
      out += "... " + Count(explain.chunk_count() - rows.size()) +
             " more; --json lists up to 10,000\n";
    }
  }
  return out;
}

std::string ToText(const admin::CheckResponse& check) {
  std::string out;
  for (const auto& problem : check.problems()) {
    out += problem.kind() + ": " + Printable(problem.message()) +
           (problem.path().empty() ? "" : " (" + Printable(problem.path()) + ")") +
           (problem.repaired() ? " [repaired]" : "") + "\n";
  }
  if (check.problem_count() > static_cast<uint64_t>(check.problems_size())) {
    out += "... and " +
           Count(check.problem_count() - static_cast<uint64_t>(check.problems_size())) + " more\n";
  }
  out += "checked " + Plural(check.items(), "item") + ", " + Plural(check.inodes(), "inode") +
         ", " + Plural(check.chunks(), "chunk") + " (" + FormatSize(check.chunk_bytes()) + "), " +
         Plural(check.references(), "reference") + ": ";
  if (check.problem_count() == 0 && check.has_unchecked_nodes()) {
    return out + "incomplete\n";
  }
  out += check.problem_count() == 0 ? "no problems\n"
                                    : Plural(check.problem_count(), "problem") + "\n";
  return out;
}

std::string ToText(const admin::ConflictsResponse& conflicts) {
  constexpr int kMillisBits = 16;
  std::string out;
  for (const auto& conflict : conflicts.conflicts()) {
    out += conflict.kind() + " conflict" +
           (conflict.versions().empty() || conflict.versions(0).path().empty()
                ? ""
                : ": " + Printable(conflict.versions(0).path())) +
           "\n";
    for (int i = 0; i < conflict.versions_size(); ++i) {
      const auto& version = conflict.versions(i);
      const std::string when =
          UtcTime(static_cast<int64_t>((version.time() >> kMillisBits) / 1000));
      char dot[48];
      std::snprintf(dot, sizeof dot, "%016lx:%lu", version.epoch(), version.counter());
      out +=
          std::string("  ") + (i == 0 ? "winner    " : "other     ") + when + "  " +
          (version.path().empty() ? "-" : Printable(version.path())) + "  (" +
          (version.machine().empty() ? "" : "written on " + Printable(version.machine()) + ", ") +
          "inode " + Count(version.ino()) + ", " + Plural(version.size(), "byte") + ", version " +
          dot + (version.is_there() || version.path().empty() ? ")" : ", no longer there)") + "\n";
    }
    if (conflict.has_ancestor()) {
      out += "  ancestor  " + UtcTime(conflict.ancestor().mtime_seconds()) + "  (" +
             Plural(conflict.ancestor().size(), "byte") +
             "; `kvfs-admin conflicts ancestor` prints it)\n";
    }
  }
  return out.empty() ? "no conflicts\n" : out;
}

}  // namespace kvfs::tools
