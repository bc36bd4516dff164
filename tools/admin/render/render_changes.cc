#include "tools/admin/render/render_changes.h"

#include <sys/stat.h>

#include <charconv>
#include <format>
#include <vector>

#include "kvcore/base/plural.h"
#include "tools/admin/render/render_history.h"
#include "tools/common/cli/printable.h"
#include "tools/common/cli/table.h"
#include "tools/common/cli/time_input.h"
#include "tools/common/os/process.h"

namespace kvfs::tools {
namespace {

constexpr size_t kStepIdDigits = 8;

std::string RelativeStepPath(const std::string& path, const std::string& base) {
  if (path == base) {
    return path.substr(path.rfind('/') + 1);
  }
  return path.substr(path.starts_with(base + "/") ? base.size() + 1 : 1);
}

std::string VerbOfChange(const admin::HistoryItem& change, bool is_running) {
  if (is_running && (change.what() == "saved" || change.what() == "created")) {
    return "is writing";
  }
  if (change.has_grown() && change.what() == "saved") {
    return "appended to";
  }
  return change.what() == "attributes" ? "changed the attributes of" : change.what();
}

std::string StepHeading(const admin::HistoryStep& step) {
  const std::string first = FormatLocalTime(step.first());
  const std::string last = FormatLocalTime(step.last());
  return std::format(
      "step {}, {}{} on {}, {}:\n", FormatStepId(step.id()), Plural(step.count(), "change"),
      step.program().empty() ? "" : " by " + Printable(step.program()), Printable(step.machine()),
      first == last ? "at " + first : "from " + first + " to " + last);
}

struct MinorWords {
  const char* key;  // for programs
  const char* text;
};

MinorWords WordsOfMinor(admin::HistoryStep::Minor minor) {
  switch (minor) {
    case admin::HistoryStep::REFRESHED_INDEX:
      return {.key = "refreshed-index", .text = "only refreshed git's index"};
    case admin::HistoryStep::UNCHANGED_SAVE:
      return {.key = "unchanged-save", .text = "saved a file unchanged"};
    case admin::HistoryStep::SESSION_FILE:
      return {.key = "lock-file", .text = "only changed a lock or swap file"};
    case admin::HistoryStep::APPENDED_LINES:
      return {.key = "appended-lines", .text = "only appended lines"};
    default:
      return {.key = "new-local-files", .text = "only made machine-local files"};
  }
}

// Returns a line for each path that stays as it is.
std::string KeptLines(const admin::HistoryResponse& answer, const std::string& mountpoint,
                      const std::string& label) {
  std::string text;
  uint64_t listed = 0;
  for (const admin::HistoryItem& item : answer.items()) {
    if (!item.error().empty()) {
      ++listed;
      text +=
          std::format("  {} {}: {}\n", label, Printable(mountpoint + item.path()), item.error());
    }
  }
  return answer.failed() > listed
             ? text + std::format("  and {} more that stay as they are\n", answer.failed() - listed)
             : text;
}

std::string ActionLines(const admin::HistoryResponse& answer, const std::string& mountpoint,
                        bool is_plan) {
  constexpr uint64_t kMaxLinesOfKind = 15;
  struct Kind {
    std::string verb;
    std::string rest;  // what the lines that are left out would say
    uint64_t count = 0;
    uint64_t listed = 0;
    std::string lines{};
  };
  Kind removals{.verb = is_plan ? "remove" : "removed",
                .rest = is_plan ? "to remove" : "removed",
                .count = answer.removed()};
  Kind restores{.verb = is_plan ? "restore" : "restored",
                .rest = is_plan ? "to restore" : "restored",
                .count = answer.restored()};
  for (const admin::HistoryItem& item : answer.items()) {
    Kind& kind = item.mode() != 0 ? restores : removals;
    if (item.error().empty() && kind.listed < kMaxLinesOfKind) {
      ++kind.listed;
      kind.lines += std::format("  {} {}{}{}\n", kind.verb, Printable(mountpoint + item.path()),
                                S_ISDIR(item.mode()) ? "/" : "",
                                item.replaces() && is_plan ? " (replaces the present file)" : "");
    }
  }
  std::string text;
  for (const Kind* const kind : {&removals, &restores}) {
    text += kind->lines;
    if (kind->count > kind->listed) {
      text += std::format("  and {} more {}\n", kind->count - kind->listed, kind->rest);
    }
  }
  return answer.count() == 0 ? "  nothing is left to change\n" : text;
}

}  // namespace

std::string FormatStepId(uint32_t id) { return std::format("{:0{}x}", id, kStepIdDigits); }

Result<uint32_t> ParseStepId(const std::string& text) {
  const size_t begin = std::min(text.find_first_not_of(" \t"), text.size());
  const size_t end = text.find_last_not_of(" \t\r\n") + 1;
  uint32_t id = 0;
  if (end != begin + kStepIdDigits ||
      std::from_chars(&text[begin], text.data() + end, id, 16).ptr != text.data() + end ||
      id == 0) {
    return Status::InvalidArgument(std::format(
        "--id: '{}' is not an id; `kvfs history` has one for each step", Printable(text)));
  }
  return id;
}

std::string UndoLine(uint32_t id, const std::string& mountpoint) {
  return std::format("kvfs undo {} --id {}", ShellWord(mountpoint), FormatStepId(id));
}

std::string StepText(const admin::HistoryStep& step, const std::string& base) {
  if (step.changes().empty()) {
    return Plural(step.count(), "change");
  }
  const admin::HistoryItem& top = step.changes(0);
  const std::string slash = S_ISDIR(top.mode()) ? "/" : "";
  // What happened below a directory matters more than its own times.
  const bool is_only_top = top.what() == "attributes" && step.count_below() > 0;
  std::string text = (is_only_top ? "changed" : VerbOfChange(top, step.is_running())) + " " +
                     RelativeStepPath(top.path(), base) + slash;
  if (!top.to().empty()) {
    text += " to " + RelativeStepPath(top.to(), base) + slash;
  }
  if (step.count_below() > 0) {
    text += " (" + Plural(step.count_below(), "item") + ")";
  }
  if (const uint64_t listed = 1 + step.count_below(); step.count() > listed) {
    text += ", and " + Plural(step.count() - listed, "other change");
  }
  if (step.undoes() != 0) {
    text += "; undoes " + FormatStepId(step.undoes());
  }
  return step.is_undone() ? text + "; undone" : text;
}

std::string StepsText(const admin::HistoryResponse& listing, const std::string& base) {
  if (listing.steps().empty()) {
    return "No changes since " + FormatLocalTime(listing.status().since()) + ".\n";
  }
  std::vector<std::vector<std::string>> rows;
  for (const admin::HistoryStep& step : listing.steps()) {
    rows.push_back({FormatStepId(step.id()),
                    (step.is_running() ? "since " : "") + FormatLocalTime(step.first()),
                    step.machine(), step.program().empty() ? "-" : step.program(),
                    StepText(step, base)});
  }
  return FormatTable({"ID", "WHEN", "MACHINE", "PROGRAM", "CHANGE"}, rows) +
         (listing.has_more_steps() ? "and earlier steps; raise --limit, or name a longer path\n"
                                   : "");
}

nlohmann::json StepJson(const admin::HistoryStep& step, const std::string& mountpoint) {
  nlohmann::json changes = nlohmann::json::array();
  for (const admin::HistoryItem& item : step.changes()) {
    nlohmann::json& change =
        changes.emplace_back(nlohmann::json{{"path", mountpoint + item.path()},
                                            {"change", item.what()},
                                            {"type", TypeOfMode(item.mode())}});
    if (!item.to().empty()) {
      change["to"] = mountpoint + item.to();
    }
  }
  return {{"id", FormatStepId(step.id())},
          {"machine", step.machine()},
          {"is_other_machine", step.is_foreign()},
          {"program", step.program()},
          {"first", FormatExactTime(step.first())},
          {"last", FormatExactTime(step.last())},
          {"before", FormatExactTime(step.first() - 1)},
          {"is_running", step.is_running()},
          {"is_undone", step.is_undone()},
          {"undoes", step.undoes() != 0 ? nlohmann::json(FormatStepId(step.undoes())) : nullptr},
          {"count", step.count()},
          {"changes", changes}};
}

nlohmann::json StepsJson(const admin::HistoryResponse& listing, const std::string& mountpoint) {
  nlohmann::json steps = nlohmann::json::array();
  for (const admin::HistoryStep& step : listing.steps()) {
    steps.push_back(StepJson(step, mountpoint));
  }
  return {{"groups", steps}, {"has_more_groups", listing.has_more_steps()}};
}

std::string PlanText(const admin::HistoryResponse& plan, const std::string& mountpoint) {
  return ActionLines(plan, mountpoint, /*is_plan=*/true) +
         KeptLines(plan, mountpoint, "NOT RESTORED");
}

std::string PassedOverText(const admin::HistoryResponse& undo, const std::string& base) {
  std::string text;
  for (const admin::HistoryStep& step : undo.passed_over()) {
    const std::string path = step.changes().empty() ? "/" : step.changes(0).path();
    text += std::format("Passing over step {}, which {}: {}\n", FormatStepId(step.id()),
                        WordsOfMinor(step.minor()).text, Printable(RelativeStepPath(path, base)));
  }
  if (const uint64_t rest = undo.passed_over_count() - undo.passed_over_size(); rest > 0) {
    text += "Passing over " + Plural(rest, "more such step") + "\n";
  }
  return text;
}

std::string UndoPlanText(const admin::HistoryResponse& plan, const std::string& mountpoint) {
  return "To undo " + StepHeading(plan.steps(0)) + ActionLines(plan, mountpoint, /*is_plan=*/true) +
         KeptLines(plan, mountpoint, "NOT UNDONE");
}

std::string UndoneText(const admin::HistoryResponse& undo, const std::string& mountpoint,
                       bool was_shown) {
  std::string text;
  if (!was_shown) {
    text =
        "Undoing " + StepHeading(undo.steps(0)) + ActionLines(undo, mountpoint, /*is_plan=*/false);
  }
  return text + KeptLines(undo, mountpoint, "NOT UNDONE") +
         std::format("{} restored, {} removed{}.\n", undo.restored(), undo.removed(),
                     undo.failed() == 0 ? "" : std::format(", {} not undone", undo.failed()));
}

nlohmann::json UndoJson(const admin::HistoryResponse& undo, const std::string& mountpoint) {
  nlohmann::json passed_over = nlohmann::json::array();
  for (const admin::HistoryStep& step : undo.passed_over()) {
    passed_over.push_back(
        {{"id", FormatStepId(step.id())}, {"reason", WordsOfMinor(step.minor()).key}});
  }
  nlohmann::json json = RewindJson(undo, mountpoint);
  json["group"] = StepJson(undo.steps(0), mountpoint);
  json["passed_over"] = passed_over;
  json["undo_id"] = undo.own_step() != 0 ? nlohmann::json(FormatStepId(undo.own_step())) : nullptr;
  return json;
}

}  // namespace kvfs::tools
