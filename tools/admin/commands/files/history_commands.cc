#include "tools/admin/commands/files/history_commands.h"

#include <unistd.h>
#include <algorithm>
#include <cerrno>
#include <cstdio>
#include "kvcore/base/plural.h"
#include "tools/admin/commands/files/history_requests.h"
#include "tools/admin/commands/files/vault_visit.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/render/print.h"
#include "tools/admin/render/render_changes.h"
#include "tools/admin/render/render_history.h"
#include "tools/common/cli/confirm.h"
#include "tools/common/cli/exit_code.h"
#include "tools/common/cli/printable.h"
#include "tools/common/cli/time_input.h"
#include "tools/common/os/paths.h"

namespace kvfs::tools {
namespace {

using admin::HistoryRequest;

Status SetHistoryPeriod(const HistoryFlags& flags, const MountedPath& place) {
  const Result<int64_t> period = ParsePeriod(*flags.keep);
  KVFS_RETURN_IF_ERROR(period.status().Annotate("--keep"));
  KVFS_ASSIGN_OR_RETURN(auto request, HistoryRequestFor(HistoryRequest::KEEP, flags, place));
  request.mutable_history()->set_keep_micros(*period);
  KVFS_RETURN_IF_ERROR(Ask(place.data_directory, request).status());
  if (flags.json) {
    PrintJson({{"keep_seconds", *period / 1'000'000}});
  } else {
    PrintLine(place.mountpoint +
              (*period == 0 ? " keeps no history" : " keeps history for " + FormatPeriod(*period)));
  }
  return Status::Ok();
}

Status WriteVersion(const HistoryFlags& flags, const MountedPath& place, std::FILE* out) {
  KVFS_ASSIGN_OR_RETURN(auto request, HistoryRequestFor(HistoryRequest::READ, flags, place));
  std::optional<int64_t> since;
  while (true) {
    KVFS_ASSIGN_OR_RETURN(const auto piece, HistoryOf(Ask(place.data_directory, request), place));
    const admin::HistoryItem& version = piece.items(0);
    if (since.value_or(version.since()) != version.since()) {
      return Status::Busy(place.path + " changed while it was read; try again");
    }
    if (!std::exchange(since, version.since()).has_value() && version.is_inexact()) {
      PrintError("kvfs history",
                 "the nearest version that was kept is of " + FormatLocalTime(*since));
    }
    const std::string& data = piece.data();
    if (std::fwrite(data.data(), 1, data.size(), out) != data.size() || std::fflush(out) != 0) {
      return ErrnoStatus("cannot write the version", errno);
    }
    if (data.empty()) {
      return Status::Ok();
    }
    request.mutable_history()->set_offset(request.history().offset() + data.size());
  }
}

// Returns only if it fails.
Status ExecuteDiff(const HistoryFlags& flags, const MountedPath& place) {
  std::FILE* const version = std::tmpfile();
  if (version == nullptr) {
    return ErrnoStatus("cannot create a temporary file", errno);
  }
  KVFS_RETURN_IF_ERROR(WriteVersion(flags, place, version));
  const std::string when = flags.at.value_or("before " + flags.id.value_or(""));
  const std::string label = "--label=" + Printable(place.path + " (" + when + ")");
  if (dup2(fileno(version), STDIN_FILENO) >= 0 && lseek(STDIN_FILENO, 0, SEEK_SET) == 0) {
    execlp("diff", "diff", "-uN", label.c_str(), "-", place.path.c_str(), nullptr);
  }
  return ErrnoStatus("cannot run diff", errno);
}

Status ListChanges(const HistoryFlags& flags, const MountedPath& place) {
  KVFS_ASSIGN_OR_RETURN(auto request, HistoryRequestFor(HistoryRequest::LIST, flags, place));
  HistoryRequest* const list = request.mutable_history();
  if (flags.json) {
    list->set_lists_steps(true);
    list->set_omits_versions(flags.only_groups);
    KVFS_ASSIGN_OR_RETURN(const auto answer, HistoryOf(Ask(place.data_directory, request), place));
    nlohmann::json listing = VersionsJson(answer, place.mountpoint);
    listing.update(StepsJson(answer, place.mountpoint));
    PrintJson(listing);
    return Status::Ok();
  }
  if (!flags.versions) {
    list->set_lists_steps(true);
    list->set_omits_versions(true);
    KVFS_ASSIGN_OR_RETURN(const auto answer, HistoryOf(Ask(place.data_directory, request), place));
    if (!answer.steps().empty()) {
      PrintText(StepsText(answer, BaseOfSteps(place)));
      return Status::Ok();
    }
  }
  // A cluster of servers has only versions. They also tell a typo from a path without changes.
  list->set_lists_steps(false);
  list->set_omits_versions(false);
  list->set_lists_created(true);
  KVFS_ASSIGN_OR_RETURN(auto answer, HistoryOf(Ask(place.data_directory, request), place));
  std::ranges::reverse(*answer.mutable_items());
  PrintText(VersionsText(answer, place.mountpoint));
  return Status::Ok();
}

Status Purge(HistoryFlags flags, const MountedPath& place) {
  constexpr uint32_t kShownVersions = 15;
  const bool asks = !flags.dry_run && !flags.yes && !flags.json && CanAsk();
  if (asks || flags.dry_run) {
    flags.limit = std::min(flags.limit, kShownVersions);
    KVFS_ASSIGN_OR_RETURN(const auto request,
                          HistoryRequestFor(HistoryRequest::LIST, flags, place));
    KVFS_ASSIGN_OR_RETURN(auto found, HistoryOf(Ask(place.data_directory, request), place));
    if (flags.json) {
      PrintJson({{"purged", found.count()}, {"is_dry_run", true}});
      return Status::Ok();
    }
    std::ranges::reverse(*found.mutable_items());
    PrintText(VersionsText(found, place.mountpoint));
    const std::string amount = Plural(found.count(), "earlier version") + " of " + place.path;
    if (flags.dry_run) {
      PrintLine("This would erase " + amount + ". This was a dry run; nothing has changed.");
      return Status::Ok();
    }
    if (!Confirm("Erase " + Printable(amount) + " for good? No undo can follow.",
                 /*default_answer=*/false)) {
      return Status::InvalidArgument("you have declined; nothing was changed");
    }
  }
  KVFS_ASSIGN_OR_RETURN(const auto request, HistoryRequestFor(HistoryRequest::PURGE, flags, place));
  KVFS_ASSIGN_OR_RETURN(const auto answer, HistoryOf(Ask(place.data_directory, request), place));
  MentionKeptStates(place.data_directory);
  if (flags.json) {
    PrintJson({{"purged", answer.count()}, {"is_dry_run", false}});
  } else {
    PrintLine(place.path + ": " + Plural(answer.count(), "version") + " purged");
  }
  return Status::Ok();
}

}  // namespace

Result<int> HistoryCommand(const HistoryFlags& flags) {
  const bool names_version = flags.at.has_value() || flags.id.has_value();
  if (names_version && !flags.print && !flags.diff) {
    return Status::InvalidArgument(std::string(flags.at.has_value() ? "--at" : "--id") +
                                   " needs --print or --diff; to restore, use `kvfs rewind`");
  }
  if (!names_version && (flags.print || flags.diff)) {
    return Status::InvalidArgument("--print and --diff need --at or --id, to name the version");
  }
  KVFS_ASSIGN_OR_RETURN(const MountedPath place, LocatePath(flags.path, false));
  KVFS_RETURN_IF_ERROR(flags.keep.has_value() ? SetHistoryPeriod(flags, place)
                       : flags.print          ? WriteVersion(flags, place, stdout)
                       : flags.diff           ? ExecuteDiff(flags, place)
                       : flags.purge          ? Purge(flags, place)
                                              : ListChanges(flags, place));
  return kExitOk;
}

}  // namespace kvfs::tools
