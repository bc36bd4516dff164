#include "tools/admin/commands/conflicts_command.h"

#include <cstdio>
#include <vector>

#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/render/print.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/os/paths.h"

namespace kvfs::tools {
namespace {

using nlohmann::json;

// Asks the mount that --data names, or else the only local one.
Result<int> ListConflictsOfDefaultMount(const AdminFlags& flags) {
  if (!flags.peer.empty()) {
    return Status::InvalidArgument(
        "only a mount can list conflicts; pass a mount point instead of --peer");
  }
  ops::AdminRequest request;
  request.mutable_conflicts()->set_action(admin::ConflictsRequest::LIST);
  KVFS_ASSIGN_OR_RETURN(const auto response, AskOnce(flags, request));
  return Print(flags, response.conflicts());
}

}  // namespace

Result<int> ConflictsCommand(const AdminFlags& flags, const std::string& path,
                             admin::ConflictsRequest::Action action) {
  if (path.empty() && action == admin::ConflictsRequest::LIST) {
    return ListConflictsOfDefaultMount(flags);
  }
  // The path may no longer exist.
  KVFS_ASSIGN_OR_RETURN(const std::string canonical, CanonicalPath(path));
  const std::string mountpoint = MountPointOf(canonical);
  auto data = StoreOfFile(canonical);
  if (!data.ok() && action != admin::ConflictsRequest::LIST && StoreOfFile(mountpoint).ok()) {
    data = StoreOfFile(mountpoint);
  }
  KVFS_RETURN_IF_ERROR(data.status());
  const std::string inside = PathInMount(canonical);
  if (inside == "/" && action != admin::ConflictsRequest::LIST) {
    return Status::InvalidArgument(
        path + " is a mount point; name a file that `kvfs-admin conflicts list` shows");
  }
  ops::AdminRequest request;
  request.mutable_conflicts()->set_path(inside == "/" ? "" : inside);
  request.mutable_conflicts()->set_action(action);
  AdminFlags mounted = flags;
  mounted.store = *data;
  mounted.peer.clear();
  KVFS_ASSIGN_OR_RETURN(const auto response, AskOnce(mounted, request));
  if (action == admin::ConflictsRequest::LIST) {
    return Print(flags, response.conflicts());
  }
  if (response.conflicts().conflicts().empty()) {
    return Status::NotFound(
        path +
        " has no recorded conflict; `kvfs-admin conflicts list` shows the files that have one");
  }
  // The answer shows the versions as they were before. NEWEST succeeds only if it removes every
  // copy that was there.
  std::vector<std::string> removed;
  for (const auto& conflict : response.conflicts().conflicts()) {
    for (int i = 1; action == admin::ConflictsRequest::NEWEST && i < conflict.versions_size();
         ++i) {
      if (conflict.versions(i).is_there()) {
        removed.push_back(mountpoint + conflict.versions(i).path());
      }
    }
  }
  if (flags.json) {
    json out = ToJson(response.conflicts());
    out["removed"] = removed;
    PrintJson(out);
    return kExitOk;
  }
  Print(flags, response.conflicts());
  for (const std::string& copy : removed) {
    PrintLine("removed " + copy);
  }
  if (removed.empty()) {
    std::printf("resolved; no file was removed\n");
  }
  return kExitOk;
}

}  // namespace kvfs::tools
