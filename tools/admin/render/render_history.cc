#include "tools/admin/render/render_history.h"

#include <sys/stat.h>
#include <vector>
#include "kvcore/base/plural.h"
#include "tools/common/cli/printable.h"
#include "tools/common/cli/size.h"
#include "tools/common/cli/table.h"
#include "tools/common/cli/time_input.h"

namespace kvfs::tools {

const char* TypeOfMode(uint32_t mode) {
  return S_ISREG(mode)   ? "file"
         : S_ISDIR(mode) ? "directory"
         : S_ISLNK(mode) ? "symlink"
                         : "special";
}

std::string HistoryText(const admin::HistoryStatus& status) {
  return FormatSize(status.bytes()) + ", back to " + FormatLocalTime(status.since()) +
         "; kept for " + FormatPeriod(status.keep_micros());
}

nlohmann::json HistoryJson(const admin::HistoryStatus& status) {
  return {{"keep_seconds", status.keep_micros() / 1'000'000},
          {"since", FormatExactTime(status.since())},
          {"entries", status.entries()},
          {"bytes", status.bytes()}};
}

std::string VersionsText(const admin::HistoryResponse& listing, const std::string& mountpoint) {
  if (listing.items().empty()) {
    return "No versions since " + FormatLocalTime(listing.status().since()) + ".\n";
  }
  std::vector<std::vector<std::string>> rows;
  for (const admin::HistoryItem& item : listing.items()) {
    rows.push_back({FormatLocalTime(item.until()), item.is_save() ? "saved" : item.what(),
                    item.machine(), item.since() == 0 ? "-" : FormatSize(item.size()),
                    mountpoint + item.path() + (S_ISDIR(item.mode()) ? "/" : "")});
  }
  const uint64_t omitted = listing.count() - rows.size();
  return FormatTable({"WHEN", "CHANGE", "MACHINE", "OLD SIZE", "PATH"}, rows) +
         (omitted == 0 ? ""
                       : "and " + Plural(omitted, "earlier change") +
                             "; raise --limit, or name a longer path\n");
}

nlohmann::json VersionsJson(const admin::HistoryResponse& listing, const std::string& mountpoint) {
  nlohmann::json versions = nlohmann::json::array();
  for (const admin::HistoryItem& item : listing.items()) {
    versions.push_back({{"path", mountpoint + item.path()},
                        {"change", item.what()},
                        {"machine", item.machine()},
                        {"type", TypeOfMode(item.mode())},
                        {"size", item.size()},
                        {"since", FormatExactTime(item.since())},
                        {"until", FormatExactTime(item.until() - 1)}});
  }
  return {{"versions", versions},
          {"count", listing.count()},
          {"since", FormatExactTime(listing.status().since())}};
}

std::string RewindStepsText(const admin::HistoryResponse& rewind, const std::string& mountpoint) {
  std::string text;
  std::string notable;  // comes last, where it is seen
  for (const admin::HistoryItem& item : rewind.items()) {
    const std::string path = Printable(mountpoint + item.path());
    const std::string version = " (version of " + FormatLocalTime(item.since());
    if (!item.error().empty()) {
      notable += "NOT RESTORED " + path + ": " + item.error() + "\n";
    } else if (item.is_inexact()) {
      notable += "restored " + path + version + ", the nearest that was kept)\n";
    } else {
      text += item.what() + " " + path +
              (item.mode() == 0       ? ""
               : S_ISDIR(item.mode()) ? "/"
                                      : version + ")") +
              "\n";
    }
  }
  const uint64_t omitted = rewind.count() - rewind.items_size();
  return text + (omitted == 0 ? "" : "and " + std::to_string(omitted) + " more\n") + notable;
}

std::string ShownText(const admin::HistoryResponse& rewind, const admin::HistoryRequest& request) {
  if (rewind.shown_since() == 0) {
    return "As of " + FormatLocalTime(request.at());
  }
  const std::string since = FormatLocalTime(rewind.shown_since());
  const std::string until = FormatLocalTime(rewind.shown_until());
  return "As shown " + (request.machine().empty() ? "here" : "on " + Printable(request.machine())) +
         (since == until ? " at " + since : " from " + since + " to " + until);
}

std::string RewindCountsText(const admin::HistoryResponse& rewind) {
  return std::to_string(rewind.restored()) + " restored, " + std::to_string(rewind.removed()) +
         " removed, " + std::to_string(rewind.unchanged()) + " unchanged" +
         (rewind.failed() == 0 ? "" : ", " + std::to_string(rewind.failed()) + " not restored");
}

nlohmann::json RewindJson(const admin::HistoryResponse& rewind, const std::string& mountpoint) {
  nlohmann::json steps = nlohmann::json::array();
  for (const admin::HistoryItem& item : rewind.items()) {
    nlohmann::json step{{"path", mountpoint + item.path()}, {"action", item.what()}};
    if (!item.error().empty()) {
      step["error"] = item.error();
    } else if (item.mode() != 0) {
      step.update({{"type", TypeOfMode(item.mode())},
                   {"size", item.size()},
                   {"since", FormatExactTime(item.since())},
                   {"replaces", item.replaces()},
                   {"is_exact", !item.is_inexact()}});
    }
    steps.push_back(std::move(step));
  }
  const auto time_or_null = [](int64_t time) {
    return time != 0 ? nlohmann::json(FormatExactTime(time)) : nlohmann::json();
  };
  return {{"steps", steps},
          {"shown_since", time_or_null(rewind.shown_since())},
          {"shown_until", time_or_null(rewind.shown_until())},
          {"undo_path", mountpoint + rewind.undo_path()},
          {"restored", rewind.restored()},
          {"removed", rewind.removed()},
          {"unchanged", rewind.unchanged()},
          {"failed", rewind.failed()},
          {"inexact", rewind.inexact()},
          {"undo_at", FormatExactTime(rewind.began())},
          {"plan", std::to_string(rewind.began())},
          {"is_outdated", rewind.is_outdated()},
          {"is_complete", rewind.stopped_by().empty() && !rewind.is_outdated()}};
}

}  // namespace kvfs::tools
