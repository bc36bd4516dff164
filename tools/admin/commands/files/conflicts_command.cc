#include "tools/admin/commands/files/conflicts_command.h"

#include <cstdio>
#include <filesystem>
#include <map>
#include <vector>

#include "kvcore/base/plural.h"
#include "tools/admin/conflicts/databases.h"
#include "tools/admin/conflicts/sides.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/connect/mount_queries.h"
#include "tools/admin/render/print.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/os/paths.h"
#include "tools/common/os/process.h"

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

// Prints one line for each git repository, and the other conflicts in full. `mountpoint` may be
// empty if it is not known.
void PrintGrouped(const admin::ConflictsResponse& all, const std::string& mountpoint) {
  std::map<std::string, size_t> repositories;
  admin::ConflictsResponse others;
  for (const admin::Conflict& conflict : all.conflicts()) {
    // `resolve --git` cannot read reftables.
    std::error_code unreadable;
    if (conflict.repository().empty() ||
        std::filesystem::exists(mountpoint + conflict.repository() + "/reftable", unreadable)) {
      *others.add_conflicts() = conflict;
      continue;
    }
    const std::string top = TopOfRepository(conflict.repository());
    ++repositories[top.empty() ? "/" : top];
  }
  for (const auto& [top, count] : repositories) {
    PrintLine("git repository: " + top + "  (" + Plural(count, "conflict") +
              "; run `kvfs-admin conflicts resolve --git" +
              (mountpoint.empty() ? "` on it)" : " " + ShellWord(mountpoint + top) + "`)"));
  }
  if (repositories.empty() || !others.conflicts().empty()) {
    PrintText(ToText(others));
  }
}

// Locks each database that has a conflict copy, and the copy.
Status LockDatabases(const admin::ConflictsResponse& found, const std::string& mountpoint,
                     DatabaseLocks* locks) {
  for (const admin::Conflict& conflict : found.conflicts()) {
    for (int i = 1; i < conflict.versions_size(); ++i) {
      if (conflict.versions(i).is_there()) {
        KVFS_RETURN_IF_ERROR(locks->Add(mountpoint + conflict.versions(0).path()));
        KVFS_RETURN_IF_ERROR(locks->Add(mountpoint + conflict.versions(i).path()));
      }
    }
  }
  return Status::Ok();
}

}  // namespace

Status PrintSides(const admin::ConflictsResponse& all, const AdminFlags& mounted,
                  const std::string& mountpoint) {
  const std::vector<std::string> commands = SideCommands(all, mountpoint);
  if (commands.empty() || mountpoint.empty()) {
    return Status::Ok();
  }
  ops::AdminRequest request;
  request.mutable_history()->set_action(admin::HistoryRequest::STATUS);
  KVFS_ASSIGN_OR_RETURN(const auto response, AskOnce(mounted, request));
  const admin::HistoryStatus& history = response.history().status();
  if (history.uses_moments() && history.keep_micros() > 0) {
    PrintLine("If files belong together, get their directory whole, as one machine had it:");
    for (const std::string& command : commands) {
      PrintLine("  " + command);
    }
  }
  return Status::Ok();
}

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
  query.request = OpenConflictsRequest(query.request.conflicts().path());
  KVFS_ASSIGN_OR_RETURN(const auto response, AskOnce(query.mounted, query.request));
  if (flags.json) {
    return Print(flags, response.conflicts());
  }
  PrintGrouped(response.conflicts(), query.mountpoint);
  KVFS_RETURN_IF_ERROR(PrintSides(response.conflicts(), query.mounted, query.mountpoint));
  return kExitOk;
}

Result<Settlement> SettleConflicts(const std::string& path, admin::ConflictsRequest::Action action,
                                   SettleOptions options) {
  KVFS_ASSIGN_OR_RETURN(ConflictQuery query, QueryAbout({}, path));
  const std::string& mountpoint = query.mountpoint;
  admin::ConflictsRequest* const request = query.request.mutable_conflicts();
  KVFS_ASSIGN_OR_RETURN(auto response, AskOnce(query.mounted, query.request));
  if (response.conflicts().conflicts().empty() && options.descends) {
    request->set_descends(true);
    KVFS_ASSIGN_OR_RETURN(response, AskOnce(query.mounted, query.request));
  }
  if (action == admin::ConflictsRequest::LIST || response.conflicts().conflicts().empty()) {
    return Settlement{.before = response.conflicts(), .removed = {}};
  }
  DatabaseLocks locks;
  if (action == admin::ConflictsRequest::NEWEST) {
    KVFS_RETURN_IF_ERROR(LockDatabases(response.conflicts(), mountpoint, &locks));
  }
  request->set_action(action);
  request->set_is_dry_run(options.is_dry_run);
  KVFS_ASSIGN_OR_RETURN(response, AskOnce(query.mounted, query.request));
  // The answer shows the versions as they were before. NEWEST succeeds only if it removes every
  // copy that was there.
  std::vector<std::string> removed;
  for (const auto& conflict : response.conflicts().conflicts()) {
    for (int i = 1; action == admin::ConflictsRequest::NEWEST && i < conflict.versions_size();
         ++i) {
      if (conflict.versions(i).is_there()) {
        removed.push_back(mountpoint + conflict.versions(i).path());
      }
      for (const std::string& companion : conflict.versions(i).companions()) {
        removed.push_back(mountpoint + companion);
      }
    }
  }
  return Settlement{.before = response.conflicts(), .removed = removed};
}

Result<int> ConflictsCommand(const AdminFlags& flags, const std::string& path,
                             admin::ConflictsRequest::Action action) {
  if (action == admin::ConflictsRequest::LIST) {
    KVFS_ASSIGN_OR_RETURN(const std::string canonical, CanonicalPath(path));
    KVFS_RETURN_IF_ERROR(StoreOfFile(canonical).status());
  }
  KVFS_ASSIGN_OR_RETURN(const Settlement settled,
                        SettleConflicts(path, action, {.descends = true}));
  const auto& [before, removed] = settled;
  if (action == admin::ConflictsRequest::LIST) {
    return Print(flags, before);
  }
  if (before.conflicts().empty()) {
    return Status::NotFound(
        path + " has no recorded conflict; `kvfs conflicts` shows the files that have one");
  }
  if (flags.json) {
    json out = ToJson(before);
    out["removed"] = removed;
    PrintJson(out);
    return kExitOk;
  }
  Print(flags, before);
  for (const std::string& copy : removed) {
    PrintLine("removed " + copy);
  }
  if (removed.empty()) {
    std::printf("resolved; no file was removed\n");
  }
  if (before.conflicts_size() >= kConflictsPerReply) {
    PrintLine("there may be more conflicts; run the command again");
  }
  return kExitOk;
}

}  // namespace kvfs::tools
