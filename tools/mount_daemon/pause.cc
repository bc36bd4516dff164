#include "tools/mount_daemon/pause.h"

#include <spdlog/spdlog.h>
#include <unistd.h>
#include "kvcore/env/posix/held_directory.h"
#include "kvcore/node/cluster_node.h"
#include "kvcore/ops/journal_status.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/render/render.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/os/durable_files.h"
#include "tools/mount_daemon/options/daemon_options.h"

namespace kvfs::tools {
namespace {

std::string MarkerIn(const std::string& data_directory) {
  return env::posix::HeldDirectory::Locate(data_directory) + "/paused";
}

}  // namespace

bool IsPaused(const std::string& data_directory) {
  return access(MarkerIn(data_directory).c_str(), F_OK) == 0;
}

Status PauseAdmin::SetPaused(bool is_paused, const std::string& reason) {
  if (is_paused && node_->cluster_node()->journal()->mode() != journal::Mode::kLocal) {
    return Status::InvalidArgument(
        "this machine does not have all files yet, so its mount needs the others; wait until `kvfs "
        "status` shows that it has copied them, or unmount it");
  }
  const std::lock_guard lock(mutex_);
  const std::string marker = MarkerIn(data_directory_);
  if (const Result<std::string> present = ReadWholeFile(marker);
      !reason.empty() && present.ok() && *present != reason) {
    return Status::Ok();  // the pause is somebody else's
  }
  KVFS_RETURN_IF_ERROR(is_paused ? ReplaceFile(marker, reason, 0600) : RemoveFile(marker));
  node_->SetPaused(is_paused);
  spdlog::info(is_paused ? "sync is paused" : "sync has resumed");
  return Status::Ok();
}

Task<ops::AdminResponse> PauseAdmin::Handle(ops::AdminRequest request) {
  if (const Status set = SetPaused(request.pause().is_paused(), request.pause().reason());
      !set.ok()) {
    co_return ops::ErrorResponse(set);
  }
  ops::AdminResponse response;
  *response.mutable_journal() = ops::DescribeJournal(node_->cluster_node());
  co_return response;
}

Status PauseCommand(const std::string& mountpoint, bool is_paused, const std::string& reason) {
  KVFS_ASSIGN_OR_RETURN(const std::string data_directory, LocateStore(mountpoint));
  KVFS_ASSIGN_OR_RETURN(DaemonOptions options, AskForOptions(data_directory));
  if (options["local_first"] != "true") {
    return Status::InvalidArgument("the filesystem of " + data_directory +
                                   (options.contains("cluster")
                                        ? " is not mounted with -o local_first, so it needs its "
                                          "nodes; unmount it to stop its traffic"
                                        : " is not shared, so it causes no traffic"));
  }
  ops::AdminRequest request;
  request.mutable_pause()->set_is_paused(is_paused);
  request.mutable_pause()->set_reason(reason);
  KVFS_ASSIGN_OR_RETURN(const ops::AdminResponse response, Ask(data_directory, request));
  PrintLine(response.journal().is_paused()
                ? "Sync is paused until `kvfs resume`. The files stay usable."
                : "Sync has resumed.");
  return Status::Ok();
}

}  // namespace kvfs::tools
