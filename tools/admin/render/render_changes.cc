#include "tools/admin/render/render_changes.h"

#include <sys/stat.h>

#include <cstdint>
#include <sstream>

#include "kvcore/base/plural.h"
#include "tools/admin/render/render_history.h"
#include "tools/common/cli/printable.h"
#include "tools/common/cli/time_input.h"

namespace kvfs::tools {
namespace {

constexpr int kMaxShownSteps = 15;

std::string GroupHeading(const admin::HistoryGroup& group) {
  const std::string first = FormatLocalTime(group.first());
  const std::string last = FormatLocalTime(group.last());
  return Plural(group.count(), "change") + " by " + Printable(group.machine()) +
         (first == last ? ", at " + first : ", from " + first + " to " + last) + ":\n";
}

// Returns a line for each path that stays as it is.
std::string KeptLines(const admin::HistoryResponse& undo, const std::string& mountpoint) {
  std::string text;
  for (const admin::HistoryItem& step : undo.items()) {
    if (!step.error().empty()) {
      text += "  NOT UNDONE " + Printable(mountpoint + step.path()) + ": " + step.error() + "\n";
    }
  }
  return text;
}

std::string StepLines(const admin::HistoryResponse& undo, const std::string& mountpoint,
                      bool is_plan) {
  const std::string restore = is_plan ? "  restore " : "  restored ";
  const std::string remove = is_plan ? "  remove " : "  removed ";
  std::string text;
  uint64_t shown = 0;
  for (const admin::HistoryItem& step : undo.items()) {
    if (step.error().empty() && shown < kMaxShownSteps) {
      ++shown;
      text += (step.mode() != 0 ? restore : remove) + Printable(mountpoint + step.path()) +
              (S_ISDIR(step.mode()) ? "/\n" : "\n");
    }
  }
  const uint64_t omitted = undo.restored() + undo.removed() - shown;
  if (is_plan && !undo.stopped_by().empty()) {
    text += "  and many more\n";
  } else if (omitted > 0) {
    text += "  and " + std::to_string(omitted) + " more\n";
  } else if (undo.count() == 0) {
    text += "  nothing is left of that to undo\n";
  }
  return text;
}

}  // namespace

std::string GroupId(const admin::HistoryGroup& group) {
  return std::to_string(group.author()) + "-" + std::to_string(group.first()) + "-" +
         std::to_string(group.last());
}

Result<admin::HistoryGroup> ParseGroupId(const std::string& id) {
  uint64_t author = 0;
  int64_t first = 0;
  int64_t last = 0;
  char dash = 0;
  std::istringstream(id) >> author >> dash >> first >> dash >> last;
  admin::HistoryGroup group;
  group.set_author(author);
  group.set_first(first);
  group.set_last(last);
  if (GroupId(group) != id) {
    return Status::InvalidArgument("--id: '" + id +
                                   "' is not an id; `kvfs history --json` has one for each group");
  }
  return group;
}

nlohmann::json GroupJson(const admin::HistoryGroup& group, const std::string& mountpoint) {
  nlohmann::json changes = nlohmann::json::array();
  for (const admin::HistoryItem& item : group.changes()) {
    nlohmann::json& change =
        changes.emplace_back(nlohmann::json{{"path", mountpoint + item.path()},
                                            {"change", item.what()},
                                            {"type", TypeOfMode(item.mode())}});
    if (!item.to().empty()) {
      change["to"] = mountpoint + item.to();
    }
  }
  return {{"id", GroupId(group)},
          {"machine", group.machine()},
          {"first", FormatExactTime(group.first())},
          {"last", FormatExactTime(group.last())},
          {"before", FormatExactTime(group.first() - 1)},
          {"count", group.count()},
          {"changes", changes}};
}

nlohmann::json GroupsJson(const admin::HistoryResponse& listing, const std::string& mountpoint) {
  nlohmann::json groups = nlohmann::json::array();
  for (const admin::HistoryGroup& group : listing.groups()) {
    groups.push_back(GroupJson(group, mountpoint));
  }
  return {{"groups", groups}, {"has_more_groups", listing.has_more_groups()}};
}

std::string UndoPlanText(const admin::HistoryResponse& plan, const std::string& mountpoint) {
  return "To undo " + GroupHeading(plan.groups(0)) + StepLines(plan, mountpoint, /*is_plan=*/true) +
         KeptLines(plan, mountpoint);
}

std::string UndoneText(const admin::HistoryResponse& undo, const std::string& mountpoint,
                       bool was_shown) {
  std::string text;
  if (!was_shown) {
    text =
        "Undoing " + GroupHeading(undo.groups(0)) + StepLines(undo, mountpoint, /*is_plan=*/false);
  }
  return text + KeptLines(undo, mountpoint) + std::to_string(undo.restored()) + " restored, " +
         std::to_string(undo.removed()) + " removed" +
         (undo.failed() == 0 ? ".\n" : ", " + std::to_string(undo.failed()) + " not undone.\n");
}

}  // namespace kvfs::tools
