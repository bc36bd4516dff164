#include "tools/admin/commands/files/history_commands.h"

#include <unistd.h>
#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdio>
#include <filesystem>
#include "kvcore/base/plural.h"
#include "tools/admin/commands/files/vault_visit.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/connect/long_request.h"
#include "tools/admin/connect/writable.h"
#include "tools/admin/render/print.h"
#include "tools/admin/render/render_changes.h"
#include "tools/admin/render/render_history.h"
#include "tools/common/cli/confirm.h"
#include "tools/common/cli/exit_code.h"
#include "tools/common/cli/printable.h"
#include "tools/common/cli/time_input.h"
#include "tools/common/os/paths.h"
#include "tools/common/os/process.h"

namespace kvfs::tools {
namespace {

using admin::HistoryRequest;

Result<ops::AdminRequest> RequestFor(HistoryRequest::Action action, const HistoryFlags& flags,
                                     const MountedPath& place) {
  ops::AdminRequest request;
  HistoryRequest* const history = request.mutable_history();
  history->set_action(action);
  history->set_path(PathInMount(place.path));
  history->set_limit(flags.limit);
  history->set_is_dry_run(flags.dry_run);
  history->set_machine(flags.machine);
  history->set_before_merge(flags.before_merge);
  if (flags.at.has_value()) {
    const auto now = std::chrono::system_clock::now().time_since_epoch();
    const Result<int64_t> at = ParsePastTime(*flags.at, now / std::chrono::microseconds(1));
    KVFS_RETURN_IF_ERROR(at.status().Annotate("--at"));
    history->set_at(*at);
  }
  return request;
}

// Turns the answers that say why nothing was done into errors.
Result<admin::HistoryResponse> HistoryOf(Result<ops::AdminResponse> response,
                                         const MountedPath& place) {
  KVFS_RETURN_IF_ERROR(response.status().Annotate(place.path));
  const admin::HistoryStatus& status = response->history().status();
  if (status.keep_micros() == 0) {
    return Status::NotFound("this filesystem keeps no history; `kvfs history --keep 7d " +
                            ShellWord(place.mountpoint) + "` turns it on for later changes");
  }
  if (response->history().is_out_of_reach()) {
    return Status::NotFound("history reaches back only to " + FormatLocalTime(status.since()) +
                            "; choose that time or a later one, or name a machine that has been "
                            "there longer with `kvfs rewind --as`");
  }
  return std::move(*response->mutable_history());
}

Status SetHistoryPeriod(const HistoryFlags& flags, const MountedPath& place) {
  const Result<int64_t> period = ParsePeriod(*flags.keep);
  KVFS_RETURN_IF_ERROR(period.status().Annotate("--keep"));
  KVFS_ASSIGN_OR_RETURN(auto request, RequestFor(HistoryRequest::KEEP, flags, place));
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
  KVFS_ASSIGN_OR_RETURN(auto request, RequestFor(HistoryRequest::READ, flags, place));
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
  const std::string label = "--label=" + Printable(place.path + " (" + *flags.at + ")");
  if (dup2(fileno(version), STDIN_FILENO) >= 0 && lseek(STDIN_FILENO, 0, SEEK_SET) == 0) {
    execlp("diff", "diff", "-uN", label.c_str(), "-", place.path.c_str(), nullptr);
  }
  return ErrnoStatus("cannot run diff", errno);
}

Status ListOrPurge(const HistoryFlags& flags, const MountedPath& place) {
  KVFS_ASSIGN_OR_RETURN(
      auto request,
      RequestFor(flags.purge ? HistoryRequest::PURGE : HistoryRequest::LIST, flags, place));
  request.mutable_history()->set_lists_groups(flags.json);
  request.mutable_history()->set_lists_created(!flags.json);  // scripts expect versions only
  request.mutable_history()->set_omits_versions(flags.only_groups);
  KVFS_ASSIGN_OR_RETURN(auto answer, HistoryOf(Ask(place.data_directory, request), place));
  if (flags.purge) {
    MentionKeptStates(place.data_directory);
  }
  if (flags.purge && flags.json) {
    PrintJson({{"purged", answer.count()}});
  } else if (flags.purge) {
    PrintLine(place.path + ": " + Plural(answer.count(), "version") + " purged");
  } else if (flags.json) {
    nlohmann::json listing = VersionsJson(answer, place.mountpoint);
    listing.update(GroupsJson(answer, place.mountpoint));
    PrintJson(listing);
  } else {
    if (isatty(STDOUT_FILENO) != 0) {
      std::ranges::reverse(*answer.mutable_items());
    }
    PrintText(VersionsText(answer, place.mountpoint));
  }
  return Status::Ok();
}

// The root's own path would add a slash.
std::string UndoPath(const admin::HistoryResponse& answer, const MountedPath& place) {
  return answer.undo_path().size() > 1 ? place.mountpoint + answer.undo_path() : place.path;
}

// Sends a request that restores files, with a line of progress and an end by Ctrl-C.
Result<admin::HistoryResponse> AskToRestore(const ops::AdminRequest& request,
                                            const MountedPath& place) {
  LongRequest restore;
  restore.data_directory = place.data_directory;
  restore.request = request;
  restore.progress.mutable_history()->set_action(HistoryRequest::PROGRESS);
  restore.cancel.mutable_history()->set_action(HistoryRequest::CANCEL);
  restore.text = [](const ops::AdminResponse& progress, double) {
    return RewindCountsText(progress.history());
  };
  return HistoryOf(AskLong(restore), place);
}

// Shows the plan and asks. Confines the request to that plan, whatever changes while the user
// reads.
Status ConfirmUndo(const MountedPath& place, ops::AdminRequest* request) {
  ops::AdminRequest trial = *request;
  trial.mutable_history()->set_is_dry_run(true);
  KVFS_ASSIGN_OR_RETURN(const auto plan, AskToRestore(trial, place));
  PrintText(UndoPlanText(plan, place.mountpoint));
  if (!Confirm("Undo this?", /*default_answer=*/false)) {
    return Status::InvalidArgument("you have declined; nothing was changed");
  }
  *request->mutable_history()->mutable_group() = plan.groups(0);
  request->mutable_history()->mutable_group()->clear_changes();
  return Status::Ok();
}

}  // namespace

Result<int> HistoryCommand(const HistoryFlags& flags) {
  if (flags.at.has_value() && !flags.print && !flags.diff) {
    return Status::InvalidArgument("--at needs --print or --diff; to restore, use `kvfs rewind`");
  }
  KVFS_ASSIGN_OR_RETURN(const MountedPath place, LocatePath(flags.path, false));
  KVFS_RETURN_IF_ERROR(flags.keep.has_value() ? SetHistoryPeriod(flags, place)
                       : flags.print          ? WriteVersion(flags, place, stdout)
                       : flags.diff           ? ExecuteDiff(flags, place)
                                              : ListOrPurge(flags, place));
  return kExitOk;
}

Result<int> RewindCommand(const HistoryFlags& flags) {
  KVFS_ASSIGN_OR_RETURN(const MountedPath place, LocatePath(flags.path, false));
  KVFS_ASSIGN_OR_RETURN(auto request, RequestFor(HistoryRequest::REWIND, flags, place));
  if (flags.to.has_value()) {
    const Result<MountedPath> to = LocatePath(ExpandHome(*flags.to), true);
    if (!to.ok() || to->data_directory != place.data_directory) {
      return Status::InvalidArgument("--to must be below " + place.mountpoint +
                                     ", because the copy shares its content; move it afterwards, "
                                     "or use `kvfs history --print`");
    }
    request.mutable_history()->set_to(PathInMount(to->path));
    std::error_code absent;
    request.mutable_history()->set_to_names_file(!flags.to->ends_with('/') &&
                                                 !std::filesystem::is_directory(to->path, absent));
  }
  KVFS_ASSIGN_OR_RETURN(const auto answer, AskToRestore(request, place));
  if (flags.json) {
    PrintJson(RewindJson(answer, place.mountpoint));
  } else {
    PrintText(RewindStepsText(answer, place.mountpoint));
    PrintLine(ShownText(answer, request.history()) + ": " + RewindCountsText(answer) +
              (flags.dry_run ? ". This was a dry run; nothing has changed." : "."));
    if (!flags.dry_run && !flags.to.has_value() && answer.restored() + answer.removed() > 0) {
      PrintLine("To undo this: kvfs rewind " + ShellWord(UndoPath(answer, place)) + " --at " +
                FormatExactTime(answer.began()));
    }
  }
  if (!answer.stopped_by().empty()) {
    PrintError("kvfs rewind", place.path + ": " + answer.stopped_by() +
                                  "; to continue, run it again with --at " +
                                  FormatExactTime(request.history().at()));
  }
  return answer.failed() == 0 && answer.stopped_by().empty() ? kExitOk : kExitProblems;
}

Result<int> UndoCommand(const HistoryFlags& flags) {
  KVFS_ASSIGN_OR_RETURN(const MountedPath place, LocatePath(flags.path, false));
  if (!flags.dry_run) {
    KVFS_RETURN_IF_ERROR(CheckMountIsWritable(place.mountpoint));
  }
  KVFS_ASSIGN_OR_RETURN(auto request, RequestFor(HistoryRequest::UNDO, flags, place));
  if (flags.id.has_value()) {
    KVFS_ASSIGN_OR_RETURN(*request.mutable_history()->mutable_group(), ParseGroupId(*flags.id));
  }
  const bool asks = !flags.dry_run && !flags.yes && !flags.json && CanAsk();
  if (asks) {
    KVFS_RETURN_IF_ERROR(ConfirmUndo(place, &request));
  }
  KVFS_ASSIGN_OR_RETURN(const auto answer, AskToRestore(request, place));
  if (flags.json) {
    nlohmann::json undone = RewindJson(answer, place.mountpoint);
    undone["group"] = GroupJson(answer.groups(0), place.mountpoint);
    PrintJson(undone);
  } else if (flags.dry_run) {
    PrintText(UndoPlanText(answer, place.mountpoint));
    PrintLine("This was a dry run; nothing has changed.");
  } else {
    PrintText(UndoneText(answer, place.mountpoint, /*was_shown=*/asks));
    if (answer.restored() + answer.removed() > 0) {
      PrintLine("To take this back: kvfs undo " + ShellWord(place.path));
    }
  }
  const bool was_stopped = !answer.stopped_by().empty() && !flags.dry_run;
  if (was_stopped) {
    PrintError("kvfs undo", place.path + ": " + answer.stopped_by() +
                                "; to continue, run it again with --id " +
                                GroupId(answer.groups(0)));
  }
  return answer.failed() == 0 && !was_stopped ? kExitOk : kExitProblems;
}

}  // namespace kvfs::tools
