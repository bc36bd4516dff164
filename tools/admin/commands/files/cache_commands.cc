#include "tools/admin/commands/files/cache_commands.h"

#include <chrono>
#include <thread>

#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/render/print.h"
#include "tools/admin/render/render_cache.h"
#include "tools/common/cli/exit_code.h"
#include "tools/common/cli/printable.h"
#include "tools/common/cli/size.h"
#include "tools/common/cli/terminal.h"

namespace kvfs::tools {
namespace {

using admin::CacheRequest;

Result<admin::CacheStatus> AskCache(const std::string& data_directory, CacheRequest::Action action,
                                    CacheRequest details = {}) {
  ops::AdminRequest request;
  *request.mutable_cache() = std::move(details);
  request.mutable_cache()->set_action(action);
  KVFS_ASSIGN_OR_RETURN(const ops::AdminResponse response, Ask(data_directory, request));
  return response.cache();
}

Status CheckMayCache(const std::string& data_directory) {
  KVFS_ASSIGN_OR_RETURN(const bool is_local_first, IsLocalFirst(data_directory));
  return is_local_first ? Status::Ok()
                        : Status::InvalidArgument(
                              "the filesystem of " + data_directory +
                              " is not local-first, so it has no cache; see `kvfs join --help`");
}

std::string OutcomeText(CacheRequest::Action action, const admin::CacheStatus& status) {
  const admin::Presence& presence = status.presence();
  if (action == CacheRequest::EVICT) {
    return "evicted " + FormatSize(status.evicted_bytes()) +
           "; still here: " + PresenceText(presence);
  }
  if (action == CacheRequest::UNPIN) {
    return "unpinned; the content stays until the cache needs its room";
  }
  return "pinned " + FormatSize(presence.bytes()) +
         (!status.is_thin() ? "; this machine holds all content anyway, until it becomes thin"
          : presence.absent_bytes() > 0 ? "; fetching " + FormatSize(presence.absent_bytes()) +
                                              ", for which `kvfs sync` waits"
                                        : "");
}

}  // namespace

Result<int> CacheCommand(const CacheFlags& flags) {
  KVFS_ASSIGN_OR_RETURN(const std::string data, LocateStore(flags.mountpoint));
  KVFS_RETURN_IF_ERROR(CheckMayCache(data));
  if (flags.limit_bytes.has_value()) {
    CacheRequest resize;
    resize.set_limit_bytes(*flags.limit_bytes);
    KVFS_RETURN_IF_ERROR(AskCache(data, CacheRequest::RESIZE, resize).status());
  }
  KVFS_ASSIGN_OR_RETURN(const admin::CacheStatus status, AskCache(data, CacheRequest::STATUS));
  if (flags.json) {
    PrintJson(CacheJson(status));
    return kExitOk;
  }
  PrintText(CacheText(status));
  if (!status.is_thin() && !status.is_filling()) {
    PrintLine("This machine holds all content.");
  }
  for (const std::string& path : status.pins()) {
    PrintLine("pinned: " + Printable(path));
  }
  return kExitOk;
}

Result<int> MissingCommand(const CacheFlags& flags) {
  KVFS_ASSIGN_OR_RETURN(const std::string data, LocateStore(flags.mountpoint));
  KVFS_ASSIGN_OR_RETURN(const bool is_local_first, IsLocalFirst(data));
  if (!is_local_first) {
    return Status::InvalidArgument("the filesystem of " + data +
                                   " is not local-first; `kvfs-admin fsck` checks its content");
  }
  KVFS_ASSIGN_OR_RETURN(const admin::CacheStatus status, AskCache(data, CacheRequest::MISSING));
  if (flags.json) {
    PrintJson(
        {{"paths", std::vector<std::string>(status.missing().begin(), status.missing().end())},
         {"has_more", status.has_more_missing()}});
  } else {
    for (const std::string& path : status.missing()) {
      PrintLine(Printable(path.starts_with('/') ? path.substr(1) : path));
    }
    if (status.has_more_missing()) {
      PrintError("kvfs missing", "there are more; restore or delete these, and ask again");
    }
    if (status.is_thin()) {
      PrintError(
          "kvfs missing",
          "a thin machine knows only the files that it has failed to read; run this on a full one");
    }
  }
  return status.missing().empty() ? kExitOk : kExitProblems;
}

Result<int> CachePathsCommand(CacheRequest::Action action, const CacheFlags& flags) {
  CacheRequest request;
  std::string data;
  for (const std::string& path : flags.paths) {
    KVFS_ASSIGN_OR_RETURN(const MountedPath place, LocatePath(path, /*follows_link=*/true));
    if (!data.empty() && data != place.data_directory) {
      return Status::InvalidArgument(path + " is on another mount than " + flags.paths[0] +
                                     "; run the command for each mount");
    }
    data = place.data_directory;
    request.add_paths(PathInMount(place.path));
  }
  KVFS_RETURN_IF_ERROR(CheckMayCache(data));
  KVFS_ASSIGN_OR_RETURN(const admin::CacheStatus status, AskCache(data, action, request));
  if (flags.json) {
    PrintJson({{"bytes", status.presence().bytes()},
               {"absent_bytes", status.presence().absent_bytes()},
               {"unsent_bytes", status.presence().unsent_bytes()},
               {"evicted_bytes", status.evicted_bytes()}});
  } else {
    PrintLine(OutcomeText(action, status));
  }
  return kExitOk;
}

Result<std::optional<std::set<uint64_t>>> ThinMembersIfThin(const std::string& data_directory) {
  KVFS_ASSIGN_OR_RETURN(const admin::CacheStatus status,
                        AskCache(data_directory, CacheRequest::PROGRESS));
  std::optional<std::set<uint64_t>> thin;
  if (status.is_thin()) {
    thin.emplace(status.thin_nodes().begin(), status.thin_nodes().end());
  }
  return thin;
}

Result<admin::CacheStatus> AwaitPins(const std::string& data_directory, double timeout_seconds) {
  using std::chrono::steady_clock;
  const auto began = steady_clock::now();
  const Result<admin::CacheStatus> first = AskCache(data_directory, CacheRequest::FETCH);
  KVFS_RETURN_IF_ERROR(first.status());
  admin::CacheStatus status = *first;
  ProgressLine line;
  for (uint64_t total = 0; status.passes() < first->awaited_pass();) {
    const std::chrono::duration<double> took = steady_clock::now() - began;
    if (timeout_seconds > 0 && took.count() >= timeout_seconds) {
      status.set_fetch_error("the time is over");
      break;
    }
    total = std::max(total, status.missing_bytes());
    const uint64_t done = total - status.missing_bytes();
    line.Show(total == 0
                  ? "checking the files"
                  : "fetching pinned files: " + ProgressText(done, total, done, took.count()));
    std::this_thread::sleep_for(std::chrono::milliseconds(20));
    KVFS_ASSIGN_OR_RETURN(status, AskCache(data_directory, CacheRequest::PROGRESS));
  }
  line.Clear();
  status.set_awaited_pass(first->awaited_pass());
  return status;
}

}  // namespace kvfs::tools
