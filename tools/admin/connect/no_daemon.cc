#include "tools/admin/connect/no_daemon.h"

#include <unistd.h>

#include <filesystem>
#include <vector>

#include "kvcore/base/protocol.h"
#include "tools/common/log/crash_log.h"
#include "tools/common/os/paths.h"
#include "tools/common/os/process.h"

namespace kvfs::tools {
namespace {

bool HasEntry(const std::string& directory, const char* name) {
  return access((directory + "/" + name).c_str(), F_OK) == 0;
}

bool HoldsStore(const std::string& directory) {
  return HasEntry(directory, "FORMAT") && HasEntry(directory, "CURRENT");
}

}  // namespace

bool IsDataDirectory(const std::string& directory) {
  return HoldsStore(directory) || HasEntry(directory, "kvfs.sock");
}

std::string DeadMountText(const MountEntry& mount) {
  const std::vector<Crash> crashes = RecentCrashes(mount.source);
  // With -o fsname=, only the daemon knows the data directory.
  const std::string log =
      HasEntry(mount.source, "kvfs.log") ? mount.source + "/kvfs.log" : "its log";
  return "the daemon of " + mount.mountpoint + " is not running. " +
         (crashes.empty() ? "" : CrashesText(crashes) + " ") + "If it does not come back, see " +
         log + ", run `kvfs umount " + ShellWord(mount.mountpoint) + "` and mount again.";
}

Status NoDaemonError(const std::string& directory) {
  if (const auto mount = MountOfData(ReadMounts(), directory)) {
    return Status::NotFound(DeadMountText(*mount));
  }
  const std::string no_daemon = "no kvfs daemon is running for " + directory;
  if (HoldsStore(directory)) {
    return Status::NotFound(no_daemon + "; mount it with `kvfs mount --data " +
                            ShellWord(directory) + " MOUNTPOINT`, or start its kvfsd");
  }
  if (HasEntry(directory, "kvfs.log")) {  // of a client of a cluster
    return Status::NotFound(no_daemon + "; repeat the `kvfs mount` command that created it");
  }
  if (const auto standard = DefaultDataDirectory(geteuid());
      standard.ok() && *standard == directory) {
    return Status::NotFound(no_daemon + "; `kvfs mount MOUNTPOINT` creates a filesystem there");
  }
  std::error_code error;
  if (std::filesystem::is_directory(directory, error) &&
      std::filesystem::is_empty(directory, error)) {
    return Status::NotFound(directory + " is not mounted; run `kvfs mount " + ShellWord(directory) +
                            "`, with the options that it needs");
  }
  return Status::NotFound(directory + (access(directory.c_str(), F_OK) == 0
                                           ? " is neither on a kvfs mount nor a data directory"
                                           : " does not exist"));
}

Status OtherVersionError(const std::string& directory, uint32_t version) {
  const auto mount = MountOfData(ReadMounts(), directory);
  const std::string daemon = "the daemon of " + (mount.has_value() ? mount->mountpoint : directory);
  if (version > kProtocolVersion) {
    return Status::Conflict(daemon + " runs a newer kvfs than this command; use that version");
  }
  return Status::Conflict(daemon + " still runs an older kvfs; " +
                          (mount.has_value() ? "run `kvfs umount " + ShellWord(mount->mountpoint) +
                                                   "` and mount it again"
                                             : "restart it"));
}

}  // namespace kvfs::tools
