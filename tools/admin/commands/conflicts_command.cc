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

constexpr int kConflictsPerReply = 1000;

// A request about a path, and the mount to send it to.
struct ConflictQuery {
  AdminFlags mounted;
  std::string mountpoint;
  ops::AdminRequest request;
};

Result<ConflictQuery> QueryAbout(const AdminFlags& flags, const std::string& path) {
  // The path may no longer exist.
  KVFS_ASSIGN_OR_RETURN(const std::string canonical, CanonicalPath(path));
  ConflictQuery query{.mounted = flags, .mountpoint = MountPointOf(canonical)};
  auto data = StoreOfFile(canonical);
  if (!data.ok() && StoreOfFile(query.mountpoint).ok()) {
    data = StoreOfFile(query.mountpoint);
  }
  KVFS_ASSIGN_OR_RETURN(query.mounted.store, data);
  query.mounted.peer.clear();
  const std::string inside = PathInMount(canonical);
  query.request.mutable_conflicts()->set_path(inside == "/" ? "" : inside);
  return query;
}

}  // namespace

Result<int> ListConflictsCommand(const AdminFlags& flags, const std::string& path) {
  ConflictQuery query{.mounted = flags};
  if (!path.empty()) {
    KVFS_ASSIGN_OR_RETURN(const std::string canonical, CanonicalPath(path));
    KVFS_RETURN_IF_ERROR(StoreOfFile(canonical).status());  // a typo must not say "no conflicts"
    KVFS_ASSIGN_OR_RETURN(query, QueryAbout(flags, path));
  } else if (!flags.peer.empty()) {
    return Status::InvalidArgument(
        "only a mount can list conflicts; pass a mount point instead of --peer");
  }
  query.request.mutable_conflicts()->set_descends(true);
  query.request.mutable_conflicts()->set_skips_settled(true);
  KVFS_ASSIGN_OR_RETURN(const auto response, AskOnce(query.mounted, query.request));
  return Print(flags, response.conflicts());
}

Result<int> ConflictsCommand(const AdminFlags& flags, const std::string& path,
                             admin::ConflictsRequest::Action action) {
  KVFS_ASSIGN_OR_RETURN(ConflictQuery query, QueryAbout(flags, path));
  const std::string& mountpoint = query.mountpoint;
  admin::ConflictsRequest* const request = query.request.mutable_conflicts();
  if (action == admin::ConflictsRequest::LIST) {
    KVFS_ASSIGN_OR_RETURN(const std::string canonical, CanonicalPath(path));
    KVFS_RETURN_IF_ERROR(StoreOfFile(canonical).status());
  }
  request->set_action(action);
  KVFS_ASSIGN_OR_RETURN(auto response, AskOnce(query.mounted, query.request));
  if (response.conflicts().conflicts().empty()) {
    request->set_descends(true);
    KVFS_ASSIGN_OR_RETURN(response, AskOnce(query.mounted, query.request));
  }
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
  if (response.conflicts().conflicts_size() >= kConflictsPerReply) {
    PrintLine("there may be more conflicts; run the command again");
  }
  return kExitOk;
}

}  // namespace kvfs::tools
