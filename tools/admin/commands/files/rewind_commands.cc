// `kvfs rewind` and `kvfs undo`.
#include <sys/stat.h>

#include <filesystem>
#include <format>
#include <functional>

#include "fs/local/staged_name.h"
#include "fs/model/own_names.h"
#include "tools/admin/commands/files/history_requests.h"
#include "tools/admin/commands/files/mount_source.h"
#include "tools/admin/connect/long_request.h"
#include "tools/admin/connect/writable.h"
#include "tools/admin/render/print.h"
#include "tools/admin/render/render_changes.h"
#include "tools/admin/render/render_history.h"
#include "tools/backup/copy_out.h"
#include "tools/common/cli/confirm.h"
#include "tools/common/cli/exit_code.h"
#include "tools/common/cli/time_input.h"
#include "tools/common/os/paths.h"
#include "tools/common/os/process.h"

namespace kvfs::tools {
namespace {

constexpr char kOutdatedPlan[] =
    "Files have changed since the plan was shown, so nothing was done.";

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
  restore.progress.mutable_history()->set_action(admin::HistoryRequest::PROGRESS);
  restore.cancel.mutable_history()->set_action(admin::HistoryRequest::CANCEL);
  restore.text = [](const ops::AdminResponse& progress, double) {
    return RewindCountsText(progress.history());
  };
  return HistoryOf(AskLong(restore), place);
}

// Returns the question about a plan, after it has printed that. An empty one needs no answer.
using ShowPlan = std::function<Result<std::string>(const admin::HistoryResponse& plan)>;

// Carries out what the user has confirmed, and asks again if that is no longer what would be done.
Result<admin::HistoryResponse> AskAndRestore(ops::AdminRequest request, const MountedPath& place,
                                             const ShowPlan& show) {
  admin::HistoryRequest* const history = request.mutable_history();
  while (true) {
    history->set_is_dry_run(true);
    history->clear_planned_at();
    KVFS_ASSIGN_OR_RETURN(const auto plan, AskToRestore(request, place));
    if (!plan.stopped_by().empty()) {
      return Status::Unavailable(place.path + ": " + plan.stopped_by() + "; nothing was changed");
    }
    KVFS_ASSIGN_OR_RETURN(const std::string question, show(plan));
    if (!question.empty() && !Confirm(question, /*default_answer=*/false)) {
      return Status::InvalidArgument("you have declined; nothing was changed");
    }
    history->set_is_dry_run(false);
    history->set_planned_at(plan.began());
    history->set_step(plan.steps().empty() ? 0 : plan.steps(0).id());
    KVFS_ASSIGN_OR_RETURN(auto answer, AskToRestore(request, place));
    if (!answer.is_outdated()) {
      return answer;
    }
    PrintLine(kOutdatedPlan);
  }
}

bool AsksFirst(const HistoryFlags& flags) {
  return !flags.dry_run && !flags.yes && !flags.json && !flags.plan.has_value() && CanAsk();
}

// The daemon cannot share content with another filesystem, so this process copies it.
Result<admin::HistoryResponse> RewindOutward(const HistoryFlags& flags, const MountedPath& place,
                                             ops::AdminRequest request, bool to_names_file) {
  constexpr int kMaxListedFiles = 10'000;
  request.mutable_history()->set_action(admin::HistoryRequest::LOCATE);
  KVFS_ASSIGN_OR_RETURN(auto answer, HistoryOf(Ask(place.data_directory, request), place));
  KVFS_ASSIGN_OR_RETURN(const auto source,
                        MountSource::OfPast(place.data_directory, place.path, answer.location()));
  KVFS_ASSIGN_OR_RETURN(std::string target, ResolvedPath(ExpandHome(*flags.to)));
  if (answer.location().ino() != answer.location().home() && !to_names_file) {
    target = std::filesystem::path(target) / std::filesystem::path(place.path).filename();
  }
  const auto report = [&](const Source::File& file, const std::string& path, const Status& done) {
    answer.set_restored(answer.restored() + (done.ok() ? 1 : 0));
    answer.set_failed(answer.failed() + (done.ok() ? 0 : 1));
    answer.set_count(answer.count() + 1);
    if (answer.items_size() < kMaxListedFiles || !done.ok()) {
      admin::HistoryItem* const item = answer.add_items();
      item->set_path(path);
      item->set_what(done.ok() ? "restored" : "failed");
      item->set_error(done.ok() ? "" : done.message());
      item->set_mode(file.entry.mode());
      item->set_size(file.entry.size());
      item->set_since(file.entry.mtime().seconds() * 1'000'000);
    }
  };
  const std::string staging = fs::FormatStagedName(Bytes(fs::kImportPrefix) + "rewind",
                                                   {.final_name = {}, .stays_home = true});
  KVFS_RETURN_IF_ERROR(CopyOut({.target = target,
                                .local_staging_name = staging,
                                .is_dry_run = flags.dry_run,
                                .report = report},
                               source.get()));
  return answer;
}

// `prefix` completes the paths of the answer.
int PrintRewound(const HistoryFlags& flags, const MountedPath& place, const std::string& prefix,
                 const admin::HistoryRequest& request, const admin::HistoryResponse& answer) {
  if (flags.json) {
    PrintJson(RewindJson(answer, prefix));
  } else if (answer.is_outdated()) {
    PrintLine(kOutdatedPlan);
  } else {
    PrintText(RewindStepsText(answer, prefix));
    PrintLine(ShownText(answer, request) + ": " + RewindCountsText(answer) +
              (flags.dry_run ? ". This was a dry run; nothing has changed." : "."));
    if (!flags.dry_run && !flags.to.has_value() && answer.restored() + answer.removed() > 0) {
      PrintLine("To undo this: kvfs rewind " + ShellWord(UndoPath(answer, place)) + " --at " +
                FormatExactTime(answer.began()));
    }
  }
  if (!answer.stopped_by().empty()) {
    PrintError("kvfs rewind", place.path + ": " + answer.stopped_by() +
                                  "; to continue, run it again with --at " +
                                  FormatExactTime(request.at()));
  }
  const bool is_whole =
      answer.failed() == 0 && answer.stopped_by().empty() && !answer.is_outdated();
  return is_whole ? kExitOk : kExitProblems;
}

// Prints which steps the daemon has passed over, and fails if it has found no other.
Status CheckStepFound(const HistoryFlags& flags, const MountedPath& place,
                      const admin::HistoryResponse& answer) {
  if (!flags.json) {
    PrintText(PassedOverText(answer, BaseOfSteps(place)));
  }
  if (!answer.steps().empty()) {
    return Status::Ok();
  }
  return Status::NotFound(place.path +
                          ": history has no such change to undo; `kvfs history` lists the steps, "
                          "and --id undoes any of them");
}

}  // namespace

Result<int> RewindCommand(const HistoryFlags& flags) {
  if (!flags.at.has_value() && !flags.id.has_value()) {
    return Status::InvalidArgument("pass --at with a time, or --id with a step of `kvfs history`");
  }
  KVFS_ASSIGN_OR_RETURN(const MountedPath place, LocatePath(flags.path, false));
  KVFS_ASSIGN_OR_RETURN(auto request,
                        HistoryRequestFor(admin::HistoryRequest::REWIND, flags, place));
  if (flags.to.has_value()) {
    if (flags.to->empty()) {
      return Status::InvalidArgument("--to is empty; name the place of the copy");
    }
    const std::string given = ExpandHome(*flags.to);
    std::error_code absent;
    const bool names_file = !given.ends_with('/') && !std::filesystem::is_directory(given, absent);
    const Result<MountedPath> to = LocatePath(given, true);
    if (!to.ok() || to->data_directory != place.data_directory) {
      KVFS_ASSIGN_OR_RETURN(const auto copied, RewindOutward(flags, place, request, names_file));
      return PrintRewound(flags, place, /*prefix=*/"", request.history(), copied);
    }
    request.mutable_history()->set_to(PathInMount(to->path));
    request.mutable_history()->set_to_names_file(names_file);
  }
  const ShowPlan show = [&](const admin::HistoryResponse& plan) -> Result<std::string> {
    if (plan.removed() + plan.replaced() == 0) {
      return std::string();
    }
    PrintLine(ShownText(plan, request.history()) + ":");
    PrintText(PlanText(plan, place.mountpoint));
    return std::string("Rewind this?");
  };
  const bool asks = AsksFirst(flags) && !flags.to.has_value();
  KVFS_ASSIGN_OR_RETURN(const auto answer,
                        asks ? AskAndRestore(request, place, show) : AskToRestore(request, place));
  return PrintRewound(flags, place, place.mountpoint, request.history(), answer);
}

Result<int> UndoCommand(const HistoryFlags& flags) {
  KVFS_ASSIGN_OR_RETURN(const MountedPath place, LocatePath(flags.path, false));
  if (!flags.dry_run) {
    KVFS_RETURN_IF_ERROR(CheckMountIsWritable(place.mountpoint));
  }
  KVFS_ASSIGN_OR_RETURN(const auto request,
                        HistoryRequestFor(admin::HistoryRequest::UNDO, flags, place));
  const ShowPlan show = [&](const admin::HistoryResponse& plan) -> Result<std::string> {
    KVFS_RETURN_IF_ERROR(CheckStepFound(flags, place, plan));
    PrintText(UndoPlanText(plan, place.mountpoint));
    return std::string(plan.restored() + plan.removed() > 0 ? "Undo this?" : "");
  };
  const bool asks = AsksFirst(flags);
  KVFS_ASSIGN_OR_RETURN(const auto answer,
                        asks ? AskAndRestore(request, place, show) : AskToRestore(request, place));
  KVFS_RETURN_IF_ERROR(CheckStepFound(flags, place, answer));
  if (flags.json) {
    PrintJson(UndoJson(answer, place.mountpoint));
  } else if (answer.is_outdated()) {
    PrintLine(kOutdatedPlan);
  } else if (flags.dry_run) {
    PrintText(UndoPlanText(answer, place.mountpoint));
    PrintLine("This was a dry run; nothing has changed.");
  } else {
    PrintText(UndoneText(answer, place.mountpoint, /*was_shown=*/asks));
    if (answer.failed() > 0) {
      PrintLine(
          std::format("To get a copy of a file as it was before this step: kvfs rewind FILE "
                      "--id {} --to COPY",
                      FormatStepId(answer.steps(0).id())));
    }
    if (answer.own_step() != 0) {
      PrintLine("To take this back: " + UndoLine(answer.own_step(), place.mountpoint));
    }
  }
  if (!answer.stopped_by().empty()) {
    PrintError("kvfs undo",
               std::format("{}: {}; to continue, run it again with --id {}", place.path,
                           answer.stopped_by(), FormatStepId(answer.steps(0).id())));
  }
  const bool is_whole =
      answer.failed() == 0 && answer.stopped_by().empty() && !answer.is_outdated();
  return is_whole ? kExitOk : kExitProblems;
}

}  // namespace kvfs::tools
