#include "tools/admin/commands/files/local_commands.h"

#include "kvcore/base/plural.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/render/print.h"
#include "tools/common/cli/exit_code.h"
#include "tools/common/cli/printable.h"
#include "tools/common/cli/size.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/os/mounts.h"

namespace kvfs::tools {
namespace {

Result<MountedPath> LocateOnlyMount() {
  KVFS_ASSIGN_OR_RETURN(const std::string data, LocateStore(""));
  const auto mount = MountOfData(ReadMounts(), data);
  if (!mount.has_value()) {
    return Status::NotFound("no kvfs filesystem is mounted");
  }
  return MountedPath{mount->mountpoint, mount->mountpoint, data};
}

Result<admin::LocalStatus> AskLocal(const MountedPath& place, admin::LocalRequest::Action action,
                                    bool only_stranded) {
  KVFS_ASSIGN_OR_RETURN(const bool is_local_first, IsLocalFirst(place.data_directory));
  if (!is_local_first) {
    return Status::InvalidArgument(
        place.mountpoint +
        " is not a local-first mount, so .kvfsignore has no effect on it; see `kvfs invite`");
  }
  ops::AdminRequest request;
  request.mutable_local()->set_action(action);
  request.mutable_local()->set_path(PathInMount(place.path));
  request.mutable_local()->set_only_stranded(only_stranded);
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
  return {{"entries", entries},
          {"count", local.count()},
          {"list_errors",
           std::vector<std::string>(local.list_errors().begin(), local.list_errors().end())}};
}

}  // namespace

Result<int> LocalCommand(const LocalFlags& flags, bool removes) {
  KVFS_ASSIGN_OR_RETURN(const MountedPath place,
                        removes || !flags.path.empty()
                            ? LocatePath(flags.path, /*follows_link=*/false)
                            : LocateOnlyMount());
  KVFS_ASSIGN_OR_RETURN(
      const admin::LocalStatus local,
      AskLocal(place, removes ? admin::LocalRequest::CLEAN : admin::LocalRequest::LIST,
               flags.only_stranded));
  const int code = removes || local.list_errors().empty() ? kExitOk : kExitProblems;
  if (flags.json) {
    PrintJson(LocalJson(local, place.mountpoint));
    return code;
  }
  for (const admin::LocalEntry& entry : local.entries()) {
    PrintLine(Printable(place.mountpoint + entry.path()) +
              (entry.is_directory() ? "/  " + Plural(entry.files(), "file") + ", " : "  ") +
              FormatSize(entry.bytes()) + (entry.is_stranded() ? "; stranded" : "") +
              (entry.hides_shared() ? "; hides a shared name" : ""));
  }
  PrintLine(Plural(local.count(), "machine-local name") + (removes ? " removed" : ""));
  if (!removes && local.stranded() > 0) {
    PrintLine(
        "A stranded name returns when you create its directory again; `kvfs local clean --stranded "
        "PATH` deletes it.");
  }
  for (const std::string& error : local.list_errors()) {
    PrintError("kvfs local", ".kvfsignore: " + error);
  }
  return code;
}

uint64_t WarnOfLocalNames(const std::string& command, const std::string& path) {
  const auto place = LocatePath(path, /*follows_link=*/true);
  const auto local =
      place.ok() ? AskLocal(*place, admin::LocalRequest::COUNT, false) : place.status();
  const uint64_t count = local.ok() ? local->count() : 0;
  if (count > 0) {
    PrintError(command, Plural(count, "machine-local name is", "machine-local names are") +
                            " left out; see `kvfs local list`");
  }
  return count;
}

}  // namespace kvfs::tools
