#include "tools/admin/commands/files/local_commands.h"

#include <unistd.h>

#include <cstring>
#include <optional>

#include "kvcore/base/plural.h"
#include "tools/admin/commands/files/vault_visit.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/render/print.h"
#include "tools/common/cli/confirm.h"
#include "tools/common/cli/exit_code.h"
#include "tools/common/cli/printable.h"
#include "tools/common/cli/size.h"
#include "tools/common/cli/terminal.h"

namespace kvfs::tools {
namespace {

Result<MountedPath> LocateOnlyMount() {
  KVFS_ASSIGN_OR_RETURN(const std::string data, LocateStore(""));
  // The mount table has the path that the data directory had at the start, so the daemon is asked.
  ops::AdminRequest request;
  request.mutable_status();
  const auto answer = Ask(data, request);
  if (!answer.ok() || !answer->status().has_filesystem()) {
    return Status::NotFound("no kvfs filesystem is mounted");
  }
  const std::string& mountpoint = answer->status().filesystem().mountpoint();
  return MountedPath{mountpoint, mountpoint, data};
}

Result<admin::LocalStatus> AskLocal(const MountedPath& place, admin::LocalRequest::Action action,
                                    const LocalFlags& flags,
                                    std::optional<uint64_t> confirmed_count = std::nullopt) {
  KVFS_ASSIGN_OR_RETURN(const bool is_local_first, IsLocalFirst(place.data_directory));
  if (!is_local_first) {
    return Status::InvalidArgument(
        place.mountpoint +
        " is not a local-first mount, so .kvfsignore has no effect on it; see `kvfs invite`");
  }
  ops::AdminRequest request;
  request.mutable_local()->set_action(action);
  request.mutable_local()->set_path(PathInMount(place.path));
  request.mutable_local()->set_only_stranded(flags.only_stranded);
  request.mutable_local()->set_is_dry_run(flags.dry_run);
  if (confirmed_count.has_value()) {
    request.mutable_local()->set_confirmed_count(*confirmed_count);
  }
  KVFS_ASSIGN_OR_RETURN(const ops::AdminResponse response, Ask(place.data_directory, request));
  return response.local();
}

nlohmann::json LocalJson(const admin::LocalStatus& local, const std::string& mountpoint) {
  nlohmann::json entries = nlohmann::json::array();
  for (const admin::LocalEntry& entry : local.entries()) {
    entries.push_back({{"path", mountpoint + entry.path()},
                       {"is_directory", entry.is_directory()},
                       {"files", entry.files()},
                       {"bytes", entry.bytes()},
                       {"is_stranded", entry.is_stranded()},
                       {"hides_shared", entry.hides_shared()}});
  }
  nlohmann::json matches = nlohmann::json::array();
  for (const std::string& path : local.shared_matches()) {
    matches.push_back(mountpoint + path);
  }
  return {{"entries", entries},
          {"shared_matches", matches},
          {"has_more_shared_matches", local.has_more_shared_matches() || local.is_searching()},
          {"count", local.count()},
          {"own_list_error", local.own_list_error()},
          {"list_errors",
           std::vector<std::string>(local.list_errors().begin(), local.list_errors().end())}};
}

void PrintLocalMove(const std::string& path, const admin::LocalMove& move, bool takes,
                    bool dry_run) {
  if (!move.is_needed()) {
    PrintLine(path + (takes ? " is machine-local already." : " is shared already."));
    return;
  }
  const std::string verb = dry_run ? "would" : "will";
  const std::string amount = Plural(move.files(), "file") + ", " + FormatSize(move.bytes());
  PrintLine(path + (dry_run ? " would become " : " is now ") +
            (takes ? "machine-local." : "shared."));
  if (takes) {
    PrintLine("The other machines " + verb + " lose it: " + amount + ".");
    PrintLine("A local file has one copy. `kvfs local share` moves it back.");
    return;
  }
  PrintLine("The other machines " + verb + " get it, and lose nothing: " + amount + ".");
  if (move.kept_files() > 0) {
    PrintLine(Plural(move.kept_files(), "file in it matches an ignore list and stays",
                     "files in it match an ignore list and stay") +
              " local.");
  }
}

Status ConfirmTake(const MountedPath& place) {
  KVFS_ASSIGN_OR_RETURN(const admin::LocalStatus trial,
                        AskLocal(place, admin::LocalRequest::TAKE, {.path = {}, .dry_run = true}));
  const admin::LocalMove& move = trial.move();
  const std::string question = "Delete " + Printable(place.path) + " (" +
                               Plural(move.files(), "file") + ", " + FormatSize(move.bytes()) +
                               ") on the other machines, and keep it only here?";
  return !move.is_needed() || Confirm(question, /*default_answer=*/false)
             ? Status::Ok()
             : Status::InvalidArgument("you have declined; nothing was changed");
}

void PrintLocalEntries(const admin::LocalStatus& local, const std::string& mountpoint) {
  for (const admin::LocalEntry& entry : local.entries()) {
    PrintLine(Printable(mountpoint + entry.path()) +
              (entry.is_directory() ? "/  " + Plural(entry.files(), "file") + ", " : "  ") +
              FormatSize(entry.bytes()) + (entry.is_stranded() ? "; stranded" : "") +
              (entry.hides_shared() ? "; hides a shared name" : ""));
  }
}

}  // namespace

Result<int> LocalCleanCommand(const LocalFlags& flags) {
  KVFS_ASSIGN_OR_RETURN(const MountedPath place, LocatePath(flags.path, /*follows_link=*/false));
  const bool asks = !flags.dry_run && !flags.yes && !flags.json && CanAsk();
  admin::LocalStatus local;
  if (asks || flags.dry_run) {
    KVFS_ASSIGN_OR_RETURN(local, AskLocal(place, admin::LocalRequest::LIST, flags));
  }
  if (asks && local.count() > 0) {
    PrintLocalEntries(local, place.mountpoint);
    if (!Confirm("Delete " + Plural(local.count(), "machine-local name") +
                     " and their history? No other machine has a copy.",
                 /*default_answer=*/false)) {
      return Status::InvalidArgument("you have declined; nothing was changed");
    }
  }
  if (!flags.dry_run) {
    const auto confirmed = asks ? std::optional(local.count()) : std::nullopt;
    KVFS_ASSIGN_OR_RETURN(local, AskLocal(place, admin::LocalRequest::CLEAN, flags, confirmed));
  }
  if (flags.json) {
    PrintJson(LocalJson(local, place.mountpoint));
    return kExitOk;
  }
  if (!asks) {
    PrintLocalEntries(local, place.mountpoint);
  }
  PrintLine(
      Plural(local.count(), "machine-local name") +
      (flags.dry_run ? " would be removed. This was a dry run; nothing has changed." : " removed"));
  return kExitOk;
}

Result<int> LocalMoveCommand(const LocalFlags& flags, bool takes) {
  KVFS_ASSIGN_OR_RETURN(const MountedPath place, LocatePath(flags.path, /*follows_link=*/false));
  const std::string what = (takes ? "cannot take " : "cannot share ") + place.path;
  // The daemon moves the files itself, so the kernel does not enforce modes or `ro`.
  const std::string parent = place.path.substr(0, place.path.rfind('/') + 1);
  if (place.path != place.mountpoint && access(parent.c_str(), W_OK) != 0) {
    return Status::InvalidArgument(what + ": " + std::strerror(errno));
  }
  if (takes && !flags.dry_run && !flags.yes && CanAsk()) {
    KVFS_RETURN_IF_ERROR(ConfirmTake(place).Annotate(what));
  }
  const auto local =
      AskLocal(place, takes ? admin::LocalRequest::TAKE : admin::LocalRequest::SHARE, flags);
  if (!local.ok()) {
    return local.error().Annotate(what);
  }
  const admin::LocalMove& move = local->move();
  if (flags.json) {
    PrintJson({{"path", place.path},
               {"is_moved", move.is_needed() && !flags.dry_run},
               {"files", move.files()},
               {"bytes", move.bytes()},
               {"kept_files", move.kept_files()}});
  } else {
    PrintLocalMove(place.path, move, takes, flags.dry_run);
  }
  if (takes && move.is_needed()) {
    MentionKeptStates(place.data_directory);
  }
  return kExitOk;
}

Result<int> LocalListCommand(const LocalFlags& flags) {
  KVFS_ASSIGN_OR_RETURN(
      const MountedPath place,
      !flags.path.empty() ? LocatePath(flags.path, /*follows_link=*/false) : LocateOnlyMount());
  KVFS_ASSIGN_OR_RETURN(const admin::LocalStatus local,
                        AskLocal(place, admin::LocalRequest::LIST, flags));
  const bool are_lists_good = local.list_errors().empty() && local.own_list_error().empty();
  const int code = are_lists_good ? kExitOk : kExitProblems;
  if (flags.json) {
    PrintJson(LocalJson(local, place.mountpoint));
    return code;
  }
  PrintLocalEntries(local, place.mountpoint);
  PrintLine(Plural(local.count(), "machine-local name"));
  if (local.stranded() > 0) {
    PrintLine(
        "A stranded name returns when you create its directory again; `kvfs local clean --stranded "
        "PATH` deletes it.");
  }
  for (const std::string& path : local.shared_matches()) {
    PrintLine("Shared, although .kvfsignore matches it: " + place.mountpoint + path);
  }
  if (local.has_more_shared_matches() || local.is_searching()) {
    PrintLine(local.is_searching() ? "The search for shared paths that .kvfsignore matches goes on."
                                   : "There are more such paths.");
  }
  for (const std::string& error : local.list_errors()) {
    PrintError("kvfs local", ".kvfsignore: " + error);
  }
  if (!local.own_list_error().empty()) {
    PrintError("kvfs local", local.own_list_error());
  }
  return code;
}

uint64_t CountLocalNames(const std::string& path) {
  const auto place = LocatePath(path, /*follows_link=*/true);
  const auto local = place.ok() ? AskLocal(*place, admin::LocalRequest::COUNT, {}) : place.status();
  return local.ok() ? local->count() : 0;
}

void WarnOfLocalNames(const std::string& command, uint64_t count) {
  if (count > 0) {
    PrintError(command, Plural(count, "machine-local name is", "machine-local names are") +
                            " left out; see `kvfs local list`");
  }
}

}  // namespace kvfs::tools
