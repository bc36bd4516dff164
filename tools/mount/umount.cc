#include "tools/mount/umount.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <climits>
#include <cstdio>
#include <optional>
#include <thread>

#include "fs/fuse/kernel/fuse_options.h"
#include "fs/fuse/kernel/mount_api.h"
#include "kvcore/env/posix/unique_fd.h"
#include "tools/admin/commands/files/sync_command.h"
#include "tools/admin/connect/ask.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/os/holders.h"
#include "tools/common/os/mounts.h"
#include "tools/common/os/paths.h"
#include "tools/common/os/process.h"
#include "tools/mount_daemon/options/mount_checks.h"
#include "tools/mount_daemon/options/run_record.h"

namespace kvfs::tools {
namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

constexpr size_t kNamedHolders = 10;
// The daemon itself uses the mount for a moment to follow a moved directory or raise an event.
constexpr int64_t kBriefUseMillis = 1000;

std::vector<Holder> HoldersAt(const std::string& mountpoint, Namespaces searched) {
  const auto mount = MountAt(ReadMounts(), mountpoint);
  auto holders = mount.has_value() ? FindHolders(*mount, searched) : std::vector<Holder>();
  holders.resize(std::min(holders.size(), kNamedHolders));
  return holders;
}

std::string Busy(const std::string& mountpoint) {
  std::string text = mountpoint + " is in use";
  const auto holders = HoldersAt(mountpoint, Namespaces::kAll);
  if (holders.empty()) {
    return text + " by another user's processes or by a mount inside it";
  }
  text += " by";
  for (const Holder& holder : holders) {
    text += "\n  " + holder.command + " (pid " + std::to_string(holder.pid) + "): " + holder.what;
  }
  return text + (std::ranges::any_of(holders, &Holder::is_working_directory)
                     ? "\nLeave the directory with `cd /`, stop any other programs, and try again."
                     : "\nStop these processes, and try again.");
}

// Adds --force to the advice, unless leaving the directory is enough.
Status WithForceAdvice(const Status& busy, const std::string& mountpoint) {
  const auto holders = HoldersAt(mountpoint, Namespaces::kAll);
  if (!holders.empty() && std::ranges::all_of(holders, &Holder::is_working_directory)) {
    return busy;
  }
  return Status::Busy(busy.message() + "\nTo unmount anyway: kvfs umount --force " +
                      ShellWord(mountpoint));
}

Status UnmountOnce(const std::string& mountpoint) {
  // The kernel minds only this namespace, but the daemon's end would hit the others too.
  if (!HoldersAt(mountpoint, Namespaces::kOthers).empty()) {
    return Status::Busy(Busy(mountpoint));
  }
  if (geteuid() == 0) {
    if (umount2(mountpoint.c_str(), UMOUNT_NOFOLLOW) == 0) {
      return Status::Ok();
    }
    return errno == EBUSY ? Status::Busy(Busy(mountpoint))
                          : ErrnoStatus("cannot unmount " + mountpoint, errno);
  }
  const Outcome outcome = RunCommand({"fusermount3", "-u", mountpoint});
  if (outcome.exit_code == 0) {
    return Status::Ok();
  }
  if (outcome.output.find("busy") != std::string::npos) {
    return Status::Busy(Busy(mountpoint));
  }
  return Status::IoError("cannot unmount " + mountpoint + ": " +
                         (outcome.exit_code < 0
                              ? "cannot run fusermount3; install the package fuse3"
                              : outcome.output));
}

template <typename Condition>
bool WaitUntil(int64_t millis, Condition condition) {
  const auto deadline = steady_clock::now() + milliseconds(millis);
  while (!condition()) {
    if (steady_clock::now() >= deadline) {
      return false;
    }
    std::this_thread::sleep_for(milliseconds(20));
  }
  return true;
}

// A daemon without a supervisor runs in the foreground, and writes no log file.
std::string DaemonLog(const MountEntry& mount, const RunRecord& record) {
  return record.supervisor > 0 ? mount.source + "/kvfs.log" : "the daemon's standard error";
}

// A daemon takes its record away once everything is written back.
Status CheckCleanEnd(const MountEntry& mount, const RunRecord& before) {
  const auto after = ReadRunRecord(mount.source);
  if (after.has_value() && after->pid == before.pid && after->start_ticks == before.start_ticks) {
    return Status::IoError(
        mount.mountpoint +
        " is unmounted, but its daemon exited before it had flushed all data; see " +
        DaemonLog(mount, before));
  }
  return Status::Ok();
}

Status UmountGently(const MountEntry& mount, const std::optional<RunRecord>& record,
                    const UmountOptions& options) {
  const Status detached = Detach(mount.mountpoint);
  if (detached.code() == Code::kBusy && !options.is_remount) {
    return WithForceAdvice(detached, mount.mountpoint);
  }
  KVFS_RETURN_IF_ERROR(detached);
  if (!record.has_value()) {
    return Status::Ok();  // the daemon was dead, or belongs to somebody else
  }
  if (!record->DaemonLives() && record->SupervisorLives()) {
    kill(record->supervisor, SIGTERM);  // it would start another
  }
  // The record has the path of the mount's start, and a directory above it may have been renamed.
  for (const std::string& place : {record->mountpoint, mount.mountpoint}) {
    const auto original = MountAt(ReadMountsOf(record->pid), place);
    if (record->DaemonLives() && original.has_value() && original->device() == mount.device()) {
      PrintError("kvfs umount", "this was a copy of the mount at " + place + ", which stays");
      return Status::Ok();
    }
  }
  TellDetached(*record);
  const auto gone = [&] { return !record->DaemonLives(); };
  if (WaitUntil(3000, gone)) {
    return CheckCleanEnd(mount, *record);
  }
  PrintLine(stderr, "kvfs umount: %s is unmounted; the daemon (pid %d) is still flushing data",
            mount.mountpoint.c_str(), record->pid);
  if (WaitUntil(options.deadline_millis, gone)) {
    return CheckCleanEnd(mount, *record);
  }
  return Status::Busy(
      mount.mountpoint + " is unmounted, but its daemon (pid " + std::to_string(record->pid) +
      ") is still flushing data; wait for it to exit, and see " + DaemonLog(mount, *record));
}

// The file of a connection that ends it. Where nobody has mounted the filesystem of these files,
// root can have it without a place. -1 if there is no such connection any more.
int OpenAbortFile(uint32_t connection) {
  const std::string name = std::to_string(connection) + "/abort";
  const int mounted = open(("/sys/fs/fuse/connections/" + name).c_str(), O_WRONLY | O_CLOEXEC);
  if (mounted >= 0 || geteuid() != 0) {
    return mounted;
  }
  int file = -1;
  const int context = fsopen("fusectl", FSOPEN_CLOEXEC);
  if (context >= 0 && fsconfig(context, FSCONFIG_CMD_CREATE, nullptr, nullptr, 0) == 0) {
    const int mount = fsmount(context, FSMOUNT_CLOEXEC, 0);
    if (mount >= 0) {
      file = openat(mount, name.c_str(), O_WRONLY | O_CLOEXEC);
      close(mount);
    }
  }
  if (context >= 0) {
    close(context);
  }
  return file;
}

// Ends the connection of a mount that was taken away: what still waits in it gets an error. Not if
// it is still mounted elsewhere.
void Abort(const MountEntry& mount, const env::posix::UniqueFd& file) {
  for (const MountEntry& other : ReadMounts()) {
    if (other.device_major == mount.device_major && other.device_minor == mount.device_minor) {
      return;
    }
  }
  if (file.valid()) {
    [[maybe_unused]] ssize_t written = write(file.get(), "1", 1);
  }
}

Status UmountForcibly(const MountEntry& mount, const std::optional<RunRecord>& record,
                      const UmountOptions& options) {
  // Opened first, because a mount in any namespace may get the connection's number afterwards.
  const env::posix::UniqueFd connection(OpenAbortFile(mount.device_minor));
  Status status = UnmountLazily(mount.mountpoint);
  if (!record.has_value()) {
    Abort(mount, connection);
    return status;
  }
  const auto gone = [&] { return !record->DaemonLives(); };
  // The supervisor first, so that it does not start the daemon again; both drain on SIGTERM.
  if (record->SupervisorLives()) {
    kill(record->supervisor, SIGTERM);
  }
  if (!gone()) {
    kill(record->pid, SIGTERM);
  }
  if (!WaitUntil(options.force_deadline_millis, gone)) {
    std::fprintf(stderr, "kvfs umount: the daemon (pid %d) did not exit in time; killing it\n",
                 record->pid);
    Abort(mount, connection);
    if (record->SupervisorLives()) {
      kill(record->supervisor, SIGKILL);
    }
    kill(record->pid, SIGKILL);
    if (!WaitUntil(5000, gone)) {
      return Status::Busy(
          "the daemon (pid " + std::to_string(record->pid) +
          ") did not exit after SIGKILL; it is probably blocked on the disk that holds " +
          mount.source);
    }
  }
  return status;
}

// The source of a mount is its data directory, unless -o fsname= replaced it or the directory has
// moved. Then only the daemon knows the directory, so this may wait for the daemon.
std::string DataDirectoryOf(const MountEntry& mount) {
  if (ReadRunRecord(mount.source).has_value()) {
    return mount.source;
  }
  std::array<char, PATH_MAX> value{};
  const ssize_t size =
      getxattr(mount.mountpoint.c_str(), fs::kDataXattr, value.data(), value.size());
  return size > 0 ? std::string(value.data(), static_cast<size_t>(size)) : mount.source;
}

}  // namespace

Status WriteBack(const std::string& data_directory, const std::string& mountpoint) {
  ops::AdminRequest request;
  request.mutable_write_back();
  const Result<ops::AdminResponse> response = Ask(data_directory, request);
  // A dead daemon has no buffers. One of another protocol cannot be asked, and unmounting is the way
  // to replace it.
  if (const Code code = response.status().code(); code == Code::kNotFound || code == Code::kConflict) {
    return Status::Ok();
  }
  if (!response.ok()) {
    return Status::IoError(mountpoint + " stays mounted, because it may have buffered writes: " +
                           response.error().message() +
                           "\nTry again. To unmount without this check: kvfs umount --force " +
                           ShellWord(mountpoint));
  }
  if (response->write_back().error().empty()) {
    return Status::Ok();
  }
  return Status::IoError(
      mountpoint + " stays mounted, because buffered writes cannot be stored: " +
      response->write_back().error() +
      "\nRemove the cause and try again, or copy the files that were written last elsewhere."
      "\nTo unmount and lose these writes: kvfs umount --force " + ShellWord(mountpoint));
}

Status CheckNoFileIsOpen(const std::string& mountpoint) {
  const auto has_no_open_file = [&] {
    return std::ranges::all_of(HoldersAt(mountpoint, Namespaces::kAll),
                               &Holder::is_working_directory);
  };
  return WaitUntil(kBriefUseMillis, has_no_open_file) ? Status::Ok()
                                                      : Status::Busy(Busy(mountpoint));
}

Status Detach(const std::string& mountpoint) {
  [[maybe_unused]] const int left = chdir("/");
  Status unmounted;
  (void)WaitUntil(kBriefUseMillis, [&] {
    unmounted = UnmountOnce(mountpoint);
    return unmounted.code() != Code::kBusy;
  });
  return unmounted;
}

void TellDetached(const RunRecord& daemon) {
  if (daemon.DaemonLives()) {
    kill(daemon.pid, kDetachedSignal);
  }
}

bool IsMounted(const std::string& mountpoint) {
  const auto mount = MountAt(ReadMounts(), mountpoint);
  return mount.has_value() && mount->is_kvfs();
}

Status Umount(const std::string& mountpoint, const UmountOptions& options) {
  KVFS_ASSIGN_OR_RETURN(std::string path, CanonicalPath(mountpoint));
  const auto mounts = ReadMounts();
  auto mount = MountAt(mounts, path);
  if (!mount.has_value()) {
    // A link to the mount point. Only looked into where the name itself is no mount, since
    // following it touches what it points to.
    KVFS_ASSIGN_OR_RETURN(path, ResolvedPath(path));
    mount = MountAt(mounts, path);
  }
  if (!mount.has_value()) {
    // The path may be that of an inner mount that is gone, so the outer one is only offered.
    if (const auto outer = MountOf(mounts, path); outer.has_value() && outer->is_kvfs()) {
      return Status::NotFound(
          path +
          " is not a mount point; to unmount the filesystem that it is in, run `kvfs umount " +
          ShellWord(outer->mountpoint) + "`");
    }
    return Status::NotFound(path + " is not mounted");
  }
  if (!mount->is_kvfs()) {
    return Status::InvalidArgument(path + " is not a kvfs mount (its type is " + mount->type +
                                   "); use umount(8)");
  }
  const std::string shown_source = mount->source;
  if (!options.force) {
    mount->source = DataDirectoryOf(*mount);
  }
  const auto record = ReadRunRecord(mount->source);
  std::string unsent;
  if (!options.force && record.has_value() && record->DaemonLives()) {
    KVFS_RETURN_IF_ERROR(WriteBack(mount->source, mount->mountpoint));
    unsent = DescribeUnsentChanges(mount->source);
  }
  Status status = options.force ? UmountForcibly(*mount, record, options)
                                : UmountGently(*mount, record, options);
  if (status.ok() && !unsent.empty() && !options.is_remount) {
    PrintError("kvfs umount", unsent);
  }
  // What an earlier daemon left below it (see doc/guides/mounting.md). Its own daemon does this
  // too, if it still can.
  const auto below = MountAt(ReadMounts(), path);
  if (below.has_value() && below->is_kvfs() && below->source == shown_source &&
      below->device_minor != mount->device_minor) {
    (void)TakeAwayDeadMounts(path);
  }
  return status;
}

}  // namespace kvfs::tools
