#include "tools/mount/enable_command.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cstdlib>
#include <fstream>
#include <functional>
#include <vector>

#include "tools/admin/connect/locate.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/os/durable_files.h"
#include "tools/common/os/paths.h"
#include "tools/common/os/process.h"
#include "tools/mount/locked_home.h"
#include "tools/mount/mount_unit.h"
#include "tools/mount/umount.h"
#include "tools/mount_daemon/options/daemon_options.h"
#include "tools/mount_daemon/options/option_words.h"
#include "tools/mount_daemon/options/run_record.h"

namespace kvfs::tools {
namespace {

using UndoSteps = std::vector<std::function<Status()>>;

struct ServiceUnit {
  std::string name;
  std::string directory;     // of the service manager's configuration
  std::string encryption{};  // that hides the directory until login, if any

  std::string DropInDirectory() const { return directory + "/" + name + ".d"; }
  std::string DropIn() const { return DropInDirectory() + "/enable.conf"; }
};

bool IsSystemWide() { return geteuid() == 0; }

Status Systemctl(std::vector<std::string> words) {
  words.insert(words.begin(), {"systemctl", IsSystemWide() ? "--system" : "--user"});
  return RunChecked(words).status();
}

Result<ServiceUnit> FindUnit(const std::string& mountpoint) {
  if (access("/run/systemd/system", F_OK) != 0) {
    return Status::Unavailable(
        "this machine does not run systemd; use /etc/fstab instead (doc/operations/clients.md)");
  }
  ServiceUnit unit{.directory = "/etc/systemd/system"};
  if (!IsSystemWide()) {
    // su and sudo leave this unset, and systemctl needs it.
    setenv("XDG_RUNTIME_DIR", ("/run/user/" + std::to_string(geteuid())).c_str(), /*replace=*/0);
    if (const Status reached = Systemctl({"show-environment"}); !reached.ok()) {
      return Status::Unavailable(reached.message() +
                                 "\nLog in as this user, or run `sudo loginctl enable-linger " +
                                 std::to_string(geteuid()) + "`, and try again.");
    }
    // The manager's environment counts, whose XDG_CONFIG_HOME may differ from the shell's.
    KVFS_ASSIGN_OR_RETURN(unit.directory, RunChecked({"systemd-run", "--user", "--quiet", "--pipe",
                                                      "systemd-path", "user-configuration"}));
    unit.directory += "/systemd/user";
    unit.encryption = EncryptionUntilLogin(unit.directory);
  }
  KVFS_ASSIGN_OR_RETURN(
      unit.name, RunChecked({"systemd-escape", "--path", "--template=kvfs@.service", mountpoint}));
  return unit;
}

Result<MountRecipe> RecipeOf(const std::string& mountpoint) {
  if (!IsMounted(mountpoint)) {
    return Status::NotFound(mountpoint +
                            " is not mounted; run `kvfs mount` with the options to keep first");
  }
  MountRecipe recipe{.program = OwnProgram(), .mountpoint = mountpoint};
  KVFS_ASSIGN_OR_RETURN(recipe.data_directory, LocateStore(mountpoint));
  struct stat record{};
  if (stat(RunRecordPath(recipe.data_directory).c_str(), &record) != 0 ||
      record.st_uid != geteuid()) {
    return Status::InvalidArgument(mountpoint +
                                   " was mounted by another user; run the command as that user");
  }
  KVFS_ASSIGN_OR_RETURN(DaemonOptions options, AskForOptions(recipe.data_directory));
  recipe.peers = options["peers"];
  recipe.words = SplitOptionList(options[kGivenOptions]);
  return recipe;
}

Result<bool> IsLingering() {
  KVFS_ASSIGN_OR_RETURN(
      const std::string lingers,
      RunChecked({"loginctl", "show-user", "--value", "-p", "Linger", std::to_string(geteuid())}));
  return lingers == "yes";
}

// Without lingering, a user's service manager runs only from login to logout.
Status EnableLingering(UndoSteps* undo) {
  const std::string user = std::to_string(geteuid());
  KVFS_ASSIGN_OR_RETURN(const bool lingers, IsLingering());
  if (lingers) {
    return Status::Ok();
  }
  if (const auto enabled = RunChecked({"loginctl", "--no-ask-password", "enable-linger", user});
      !enabled.ok()) {
    return Status::IoError(enabled.status().message() +
                           "\nThe mount would end at logout. Run `sudo loginctl enable-linger " +
                           user + "`, and try again.");
  }
  undo->emplace_back([user] { return RunChecked({"loginctl", "disable-linger", user}).status(); });
  return Status::Ok();
}

Status WriteDropIn(const ServiceUnit& unit, const std::string& text) {
  KVFS_RETURN_IF_ERROR(MakeDirectories(unit.DropInDirectory()));
  KVFS_RETURN_IF_ERROR(ReplaceFile(unit.DropIn(), text, 0644));
  return Systemctl({"daemon-reload"});
}

Status RemoveDropIn(const ServiceUnit& unit) {
  KVFS_RETURN_IF_ERROR(RemoveFile(unit.DropIn()));
  rmdir(unit.DropInDirectory().c_str());  // stays if it has the user's own files
  return Systemctl({"daemon-reload"});
}

// systemd syncs neither its links nor its record of lingering.
Status SyncConfiguration(const ServiceUnit& unit) {
  return RunChecked({"sync", "--file-system", unit.directory, "/var/lib/systemd"}).status();
}

Status InstallUnit(const ServiceUnit& unit, const std::string& text, UndoSteps* undo) {
  if (!IsSystemWide() && unit.encryption.empty()) {
    KVFS_RETURN_IF_ERROR(EnableLingering(undo));
  }
  const Result<std::string> former = ReadWholeFile(unit.DropIn());
  if (!former.ok() && former.status().code() != Code::kNotFound) {
    return former.status();
  }
  undo->emplace_back([=] { return former.ok() ? WriteDropIn(unit, *former) : RemoveDropIn(unit); });
  KVFS_RETURN_IF_ERROR(WriteDropIn(unit, text));
  if (!Systemctl({"is-enabled", unit.name}).ok()) {
    KVFS_RETURN_IF_ERROR(Systemctl({"enable", unit.name}));
    undo->emplace_back([unit] { return Systemctl({"disable", unit.name}); });
  }
  return SyncConfiguration(unit);
}

// A daemon that was started from a shell belongs to the login session, and may end with it.
Status RemountThroughUnit(const ServiceUnit& unit, const MountRecipe& recipe, UndoSteps* undo) {
  undo->emplace_back([recipe] {
    return IsMounted(recipe.mountpoint) ? Status::Ok()
                                        : RunChecked(MountCommandLine(recipe)).status();
  });
  if (const Status unmounted = Umount(recipe.mountpoint, {.is_remount = true}); !unmounted.ok()) {
    return unmounted.Annotate("systemd has to remount the filesystem");
  }
  undo->emplace_back([unit] { return Systemctl({"stop", unit.name}); });
  return Systemctl({"start", unit.name});
}

// Returns `failure`, with a line for each step that could not be undone.
Status RollBack(const Status& failure, UndoSteps undo) {
  std::string message = failure.message();
  for (; !undo.empty(); undo.pop_back()) {
    if (const Status undone = undo.back()(); !undone.ok()) {
      message += "\nA step could not be undone: " + undone.message();
    }
  }
  return {failure.code(), message};
}

// Returns the mount point of the kvfs mount that the canonical `path` lies in, or else `path`.
std::string EnclosingMountPoint(const std::string& path) {
  const std::string mountpoint = MountPointOf(path);
  return IsMounted(mountpoint) ? mountpoint : path;
}

bool IsEnabled(const ServiceUnit& unit) {
  return access(unit.DropIn().c_str(), F_OK) == 0 || Systemctl({"is-enabled", unit.name}).ok();
}

bool IsInFstab(const std::string& mountpoint) {
  return RunCommand({"findmnt", "--fstab", "-t", "kvfs,fuse.kvfs", "-M", mountpoint}).exit_code ==
         0;
}

// The unit would mount in systemd's namespaces. Only root may read their names, so this compares
// what differs between any two: the ids of mounts, and the inodes in /proc/net.
bool SharesNamespacesWithSystemd() {
  const auto identity = [](const std::string& process) {
    std::string first_mount;
    std::ifstream("/proc/" + process + "/mountinfo") >> first_mount;
    struct stat network{};
    stat(("/proc/" + process + "/net/dev").c_str(), &network);
    return std::pair(first_mount, network.st_ino);
  };
  return identity("1") == identity("self");
}

// Says when the unit will mount the filesystem.
Result<std::string> EnabledText(const ServiceUnit& unit, const std::string& mountpoint) {
  if (unit.encryption.empty()) {
    return mountpoint + " now stays mounted after logout, and is mounted at boot";
  }
  const std::string cause = "your home is encrypted (" + unit.encryption + ")";
  KVFS_ASSIGN_OR_RETURN(const bool lingers, IsLingering());
  if (!lingers) {
    return mountpoint + " is now mounted from login to logout; it cannot start at boot, because " +
           cause;
  }
  return mountpoint + " is enabled, but will not be mounted after a reboot: " + cause +
         ", and with lingering systemd looks for your units before it is unlocked. To mount at "
         "login, run `loginctl disable-linger`.";
}

}  // namespace

Status Enable(const std::string& mountpoint) {
  KVFS_ASSIGN_OR_RETURN(const std::string given, ResolvedPath(mountpoint));
  const std::string path = access(given.c_str(), F_OK) == 0 ? EnclosingMountPoint(given) : given;
  KVFS_ASSIGN_OR_RETURN(const MountRecipe recipe, RecipeOf(path));
  KVFS_ASSIGN_OR_RETURN(const std::string text, FormatDropIn(recipe));
  if (IsInFstab(path)) {
    return Status::AlreadyExists("/etc/fstab has a line for " + path +
                                 "; let that line mount it, or remove the line first");
  }
  KVFS_ASSIGN_OR_RETURN(const ServiceUnit unit, FindUnit(path));
  if (!Systemctl({"cat", "kvfs@.service"}).ok()) {
    return Status::NotFound(
        "systemd does not find the unit kvfs@.service; install kvfs as doc/start/install.md "
        "describes");
  }
  KVFS_ASSIGN_OR_RETURN(const std::string outcome, EnabledText(unit, path));
  UndoSteps undo;
  Status status = InstallUnit(unit, text, &undo);
  if (status.ok() && !Systemctl({"is-active", unit.name}).ok()) {
    status = RemountThroughUnit(unit, recipe, &undo);
  }
  if (!status.ok()) {
    return RollBack(status, std::move(undo));
  }
  PrintLine(outcome);
  return Status::Ok();
}

Status Disable(const std::string& mountpoint) {
  KVFS_ASSIGN_OR_RETURN(std::string path, CanonicalPath(mountpoint));
  if (!IsMounted(path)) {  // a mount may not answer
    KVFS_ASSIGN_OR_RETURN(path, ResolvedPath(path));
  }
  KVFS_ASSIGN_OR_RETURN(ServiceUnit unit, FindUnit(path));
  if (!IsEnabled(unit) && access(path.c_str(), F_OK) == 0) {
    path = EnclosingMountPoint(path);
    KVFS_ASSIGN_OR_RETURN(unit, FindUnit(path));
  }
  if (!IsEnabled(unit)) {
    return Status::NotFound(path + " is not enabled for this user");
  }
  KVFS_RETURN_IF_ERROR(Systemctl({"disable", unit.name}));
  if (!Systemctl({"is-active", unit.name}).ok()) {  // it may be waiting to try again
    KVFS_RETURN_IF_ERROR(Systemctl({"stop", unit.name}));
  }
  KVFS_RETURN_IF_ERROR(RemoveDropIn(unit));
  KVFS_RETURN_IF_ERROR(SyncConfiguration(unit));
  PrintLine(path + " is no longer mounted at boot");
  if (!IsSystemWide() && unit.encryption.empty()) {
    PrintLine("if nothing else of yours has to run after logout: loginctl disable-linger");
  }
  return Status::Ok();
}

bool IsStartedAtBoot(const std::string& mountpoint) {
  const Result<ServiceUnit> unit = FindUnit(mountpoint);
  return IsInFstab(mountpoint) || (unit.ok() && IsEnabled(*unit));
}

void EnableIfPossible(const std::string& mountpoint, bool is_wanted) {
  if (IsStartedAtBoot(mountpoint)) {
    return;
  }
  if (is_wanted && access("/run/systemd/system", F_OK) == 0 && SharesNamespacesWithSystemd()) {
    const Status enabled = Enable(mountpoint);
    if (enabled.ok()) {
      return;
    }
    PrintError("kvfs enable", enabled.message());
  }
  PrintLine("after a reboot, run `kvfs mount " + ShellWord(mountpoint) + "`; " +
            EnableAdvice(mountpoint));
}

std::string EnableAdvice(const std::string& mountpoint) {
  return "to keep it mounted after logout and reboot: kvfs enable " + ShellWord(mountpoint);
}

}  // namespace kvfs::tools
