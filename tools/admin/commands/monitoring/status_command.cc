#include "tools/admin/commands/monitoring/status_command.h"

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <memory>
#include <optional>
#include <thread>

#include "kvcore/base/plural.h"
#include "kvcore/ops/findings.h"
#include "tools/admin/commands/cluster/cluster_commands.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/cluster_of.h"
#include "tools/admin/connect/mount_queries.h"
#include "tools/admin/render/overview.h"
#include "tools/admin/render/print.h"
#include "tools/common/os/mounts.h"
#include "tools/common/os/paths.h"
#include "tools/common/os/process.h"
#include "tools/common/server/admin_channel.h"

namespace kvfs::tools {
namespace {

// Names a mount by its data directory, because calls on the mount wait while its nodes are away.
AdminFlags WithoutTouchingMount(AdminFlags flags) {
  const std::vector<MountEntry> mounts = ReadMounts();
  std::optional<MountEntry> mount;
  if (!flags.store.empty()) {
    const Result<std::string> path = CanonicalPath(flags.store);
    mount = path.ok() ? MountAt(mounts, *path) : std::nullopt;
  } else if (std::ranges::count_if(mounts, &MountEntry::is_kvfs) == 1) {
    mount = *std::ranges::find_if(mounts, &MountEntry::is_kvfs);
  }
  if (flags.peer.empty() && mount.has_value() && mount->is_kvfs() &&
      ConnectInDirectory(mount->source).ok()) {
    flags.store = mount->source;
  }
  return flags;
}

// Queries the daemon that the flags name. For a cluster mount, adds the cluster's status.
class StatusSource {
 public:
  static Result<std::unique_ptr<StatusSource>> Open(const AdminFlags& given) {
    const AdminFlags flags = WithoutTouchingMount(given);
    auto source = std::make_unique<StatusSource>();
    KVFS_ASSIGN_OR_RETURN(source->daemon_, Asker::Open(flags));
    if (flags.peer.empty()) {
      const auto cluster = WithCluster(flags);
      source->cluster_flags_ =
          cluster.ok() && !cluster->peer.empty() ? std::optional(*cluster) : std::nullopt;
    }
    return source;
  }

  Result<admin::StatusResponse> Ask() {
    ops::AdminRequest request;
    request.mutable_status();
    KVFS_ASSIGN_OR_RETURN(auto response, daemon_->Ask(request));
    admin::StatusResponse status = std::move(*response.mutable_status());
    if (!cluster_flags_.has_value()) {
      AddMoves(daemon_.get(), &status);
      AddConflicts(&status);
      return status;
    }
    const auto answer = AskCluster(request);
    if (answer.ok()) {
      *status.mutable_cluster() = answer->status().cluster();
      *status.mutable_nodes() = answer->status().nodes();
      AddMoves(cluster_.get(), &status);
      AddConflicts(&status);
      return status;
    }
    admin::Warning* const warning = status.mutable_cluster()->add_warnings();
    warning->set_message("Cannot get the status of cluster " + cluster_flags_->cluster + ": " +
                         answer.error().message() + ".");
    // A cluster that is connected and still fails has refused this key.
    const bool unreachable = cluster_ == nullptr;
    warning->set_kind(unreachable ? "no-answer" : "not-told");
    warning->set_is_note(!unreachable);
    warning->set_advice(unreachable ? "Check that the nodes are running, and check the network."
                                    : "Pass an admin key with --key and --allow.");
    if (!unreachable) {  // otherwise the mount would wait for the cluster
      AddConflicts(&status);
    }
    return status;
  }

 private:
  Result<ops::AdminResponse> AskCluster(const ops::AdminRequest& request) {
    if (cluster_ == nullptr) {  // not connected yet
      KVFS_ASSIGN_OR_RETURN(cluster_, Asker::Open(*cluster_flags_));
    }
    return cluster_->Ask(request);
  }

  static void AddMoves(Asker* asker, admin::StatusResponse* status) {
    ops::AdminRequest request;
    request.mutable_transfers();
    const auto answer = status->has_cluster() ? asker->Ask(request)
                                              : Result<ops::AdminResponse>(Status::NotFound(""));
    if (!answer.ok() || !answer->transfers().in_transition()) {
      return;
    }
    admin::Warning* const note = status->mutable_cluster()->add_warnings();
    note->set_kind("moving");
    note->set_is_note(true);
    note->set_message("The layout is changing: " +
                      Plural(answer->transfers().moving(), "partition") + " left to move.");
    note->set_advice("Wait; `kvfs-admin transfers` shows the progress of each node.");
  }

  // Asks the mount, because the nodes know nothing about files.
  void AddConflicts(admin::StatusResponse* status) {
    if (!status->has_filesystem()) {
      return;
    }
    ops::AdminRequest request;
    request.mutable_conflicts()->set_only_count(true);
    const auto answer = daemon_->Ask(request);
    if (!answer.ok()) {
      return;
    }
    // Only now that the store is known to answer.
    AddStoredFacts(std::bind_front(&Asker::Ask, daemon_.get()), status->mutable_filesystem());
    if (status->has_journal()) {
      NameFilesInTransit(std::bind_front(&Asker::Ask, daemon_.get()), status->mutable_journal());
    }
    const admin::ConflictsResponse& found = answer->conflicts();
    const uint32_t count =
        found.has_count() ? found.count() : static_cast<uint32_t>(found.conflicts_size());
    status->mutable_filesystem()->set_unresolved_conflicts(count);
    status->mutable_filesystem()->set_unresolved_conflicts_is_more(found.count_is_more());
    if (count == 0 || !status->has_cluster()) {
      return;
    }
    admin::Warning* const note = status->mutable_cluster()->add_warnings();
    note->set_kind("conflicts");
    note->set_is_note(true);
    note->set_message((found.count_is_more() ? "More than " : "") +
                      Plural(count, "unresolved conflict") + ". All versions are kept.");
    note->set_advice("Run `kvfs-admin conflicts list " +
                     ShellWord(status->filesystem().mountpoint()) +
                     "`, then see `kvfs-admin conflicts resolve --help`.");
  }

  std::unique_ptr<Asker> daemon_;
  std::optional<AdminFlags> cluster_flags_;  // set for a cluster mount
  std::unique_ptr<Asker> cluster_;
};

// Returns the exit code.
int ShowStatus(const AdminFlags& flags, StatusView view, const admin::StatusResponse& status) {
  if (view == StatusView::kFull) {
    Print(flags, status);
    return ops::HasProblems(status) ? kExitProblems : kExitOk;
  }
  const Overview overview = OverviewOf(status);
  Print(flags, overview);
  return HasProblems(overview) ? kExitProblems : kExitOk;
}

}  // namespace

Result<Overview> AskForOverview(const AdminFlags& flags) {
  KVFS_ASSIGN_OR_RETURN(const auto source, StatusSource::Open(flags));
  KVFS_ASSIGN_OR_RETURN(const admin::StatusResponse status, source->Ask());
  return OverviewOf(status);
}

Result<int> MachinesCommand(const AdminFlags& flags) {
  KVFS_ASSIGN_OR_RETURN(const auto source, StatusSource::Open(flags));
  KVFS_ASSIGN_OR_RETURN(const admin::StatusResponse status, source->Ask());
  const Overview overview = OverviewOf(status);
  if (!flags.json) {
    PrintText(MachinesText(overview));
    return kExitOk;
  }
  const Result<admin::MembersResponse> members = AskForMembers(flags);
  if (!members.ok() && status.has_cluster()) {
    return members.status();
  }
  nlohmann::json out = ToJson(members.ok() ? *members : admin::MembersResponse());
  out["machines"] = ToJson(overview)["machines"];
  PrintJson(out);
  return kExitOk;
}

int WatchStatus(bool is_json, StatusView view, const std::function<Result<int>()>& show) {
  constexpr char kClearScreen[] = "\033[H\033[2J";
  constexpr auto kPause = std::chrono::seconds(2);
  while (true) {
    std::fputs(is_json ? "" : kClearScreen, stdout);
    // Keep watching after an error, so that the user sees the recovery.
    if (const Result<int> shown = show(); !shown.ok()) {
      PrintLine(stdout, "%s status: %s", view == StatusView::kFull ? "kvfs-admin" : "kvfs",
                shown.error().message().c_str());
    }
    if (std::fflush(stdout) != 0) {
      return kExitFailed;  // the reader has gone
    }
    std::this_thread::sleep_for(kPause);
  }
}

Result<int> StatusCommand(const AdminFlags& flags, bool watch, StatusView view) {
  KVFS_ASSIGN_OR_RETURN(const auto source, StatusSource::Open(flags));
  const auto show = [&]() -> Result<int> {
    KVFS_ASSIGN_OR_RETURN(const auto status, source->Ask());
    return ShowStatus(flags, view, status);
  };
  return watch ? WatchStatus(flags.json, view, show) : show();
}

}  // namespace kvfs::tools
