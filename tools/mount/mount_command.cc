#include "tools/mount/mount_command.h"

#include <signal.h>
#include <spdlog/spdlog.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <chrono>
#include <thread>
#include <utility>

#include "tools/admin/connect/locate.h"
#include "tools/common/cli/exit_code.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/log/crash_log.h"
#include "tools/common/log/log.h"
#include "tools/common/log/trouble_log.h"
#include "tools/common/os/paths.h"
#include "tools/mount/daemon/launcher.h"
#include "tools/mount/daemon/mount_service.h"
#include "tools/mount/daemon/own_node.h"
#include "tools/mount/daemon/restart_policy.h"
#include "tools/mount/folder/strays.h"
#include "tools/mount/options/mount_checks.h"
#include "tools/mount/options/option_words.h"
#include "tools/mount/options/run_record.h"
#include "tools/mount/options/settings.h"
#include "tools/mount/umount.h"

namespace kvfs::tools {
namespace {

void PrepareProcess() {
  InstallCrashTrace();
  RaiseDescriptorLimit();
  signal(SIGPIPE, SIG_IGN);
  sigset_t signals;
  sigemptyset(&signals);
  for (int number : {SIGTERM, SIGINT, SIGHUP, kDetachedSignal}) {
    sigaddset(&signals, number);
  }
  sigprocmask(SIG_BLOCK, &signals, nullptr);
  [[maybe_unused]] int result = chdir("/");  // keeps nothing busy
}

// Adds the remembered settings and checks the result.
Status SettleOptions(const MountPlaces& places, MountOptions* options) {
  KVFS_RETURN_IF_ERROR(ApplySettings(places.data_directory, options));
  if (!options->is_shared() &&
      !(options->cluster.empty() && options->key_file.empty() && options->allow_file.empty())) {
    return Status::InvalidArgument(
        "--cluster, --key and --allow apply only to a cluster; add --peers or --listen");
  }
  if (options->is_shared()) {
    if (options->cluster.empty()) {
      options->cluster = kDefaultCluster;
    }
    KVFS_RETURN_IF_ERROR(ClusterIdOf(options->cluster).status());
    // Read anew by the daemon, which has another working directory; what is wrong is said here.
    // A key file of an encrypted store may be sealed, and the user has not been asked yet.
    if (!options->encryption.IsGiven()) {
      KVFS_RETURN_IF_ERROR(LoadSecurity(options->key_file, options->allow_file).status());
    }
  }
  if (!options->key_file.empty()) {
    KVFS_ASSIGN_OR_RETURN(options->key_file, CanonicalPath(options->key_file));
    KVFS_ASSIGN_OR_RETURN(options->allow_file, CanonicalPath(options->allow_file));
  }
  KVFS_RETURN_IF_ERROR(CheckMountOptions(*options));
  return options->listen.empty() ? Status::Ok()
                                 : CheckNodeServiceOptions(OwnNodeOptions(places, *options));
}

// Returns the options of a standalone mount, as `kvfs invite` may have changed them since.
MountOptions AfterInvitation(const MountPlaces& places, const MountOptions& options) {
  MountOptions invited = options;
  const bool is_invited =
      !options.is_shared() && SettleOptions(places, &invited).ok() && invited.is_shared();
  return is_invited ? invited : options;
}

// Serves until the end, and mounts again when `kvfs invite` asks for that.
Status RunService(std::unique_ptr<MountService> service, MountPlaces places,
                  const MountOptions& options, const MountService::Circumstances& circumstances) {
  for (bool is_standalone = !options.is_shared();;) {
    Status status = service->Run();
    if (!status.ok() || !is_standalone || !IsRemountRequested(places.data_directory)) {
      return status;
    }
    service.reset();
    if (const Result<std::string> place = TakeRemountPlace(places.data_directory); place.ok()) {
      places.mountpoint = *place;
    }
    spdlog::info("mounting again as a cluster node, for `kvfs invite`");
    const MountOptions invited = AfterInvitation(places, options);
    auto started = MountService::Start(places, invited, circumstances);
    is_standalone = !started.ok() || !invited.is_shared();
    if (!started.ok()) {
      spdlog::error("cannot listen for other machines: {}", started.status().message());
      started = MountService::Start(places, options, circumstances);
    }
    KVFS_ASSIGN_OR_RETURN(service, std::move(started));
  }
}

Status ServeInForeground(const MountPlaces& places, const MountOptions& options) {
  PrepareProcess();
  LogToStderr(options.log_format);
  KVFS_ASSIGN_OR_RETURN(auto service, MountService::Start(places, options, {}));
  return RunService(std::move(service), places, options, {});
}

Result<std::unique_ptr<MountService>> StartService(const MountPlaces& places,
                                                   const MountOptions& options, bool again) {
  // Where a daemon has died, its mount is still there, and kept until the new one is ready.
  KVFS_RETURN_IF_ERROR(again ? CheckLeftByDeadDaemon(places)
                             : CheckMountpoint(places, options.nonempty));
  return MountService::Start(places, options,
                             MountService::Circumstances{.log_to_file = true, .again = again});
}

int ServeInBackground(const MountPlaces& places, const MountOptions& given, const std::string& log,
                      ReadyReport* report, bool again) {
  PrepareProcess();
  const MountOptions options = AfterInvitation(places, given);
  auto service = StartService(places, options, again);
  if (!service.ok()) {
    report->Failed(service.error());
    // After a crash nobody waits for the report. Retries would fill the log.
    if (again || (options.retry_seconds == 0 && access(log.c_str(), F_OK) == 0)) {
      AppendLogLine(log, options.log_format, service.error().message());
    }
    return MayHeal(service.error().code()) ? kExitFailed : kServerCannotHeal;
  }
  report->Ready();
  const Status status = RunService(std::move(*service), places, options, {.log_to_file = true});
  return status.ok()                           ? kExitOk
         : status.code() == Code::kUnavailable ? kServerStartAgain
                                               : kExitFailed;
}

// Launches the daemon, and does so again for retry= seconds while its nodes do not answer.
Status LaunchDaemon(const MountPlaces& places, const MountOptions& options) {
  const std::string log = places.data_directory + "/kvfs.log";
  const auto serve = [&](ReadyReport* report, bool again) {
    return ServeInBackground(places, options, log, report, again);
  };
  const auto log_line = [&](const std::string& line) {
    AppendLogLine(log, options.log_format, line);
  };
  const auto on_crash = [&](int signal) {
    if (const Status recorded = RecordCrash(places.data_directory, signal); !recorded.ok()) {
      log_line("cannot record the crash for `kvfs status`: " + recorded.message());
    }
  };
  const auto deadline =
      std::chrono::steady_clock::now() + std::chrono::duration<double>(options.retry_seconds);
  for (bool is_first = true;; is_first = false) {
    Status status = Launch(serve, log_line, on_crash);
    if ((status.code() != Code::kUnavailable && status.code() != Code::kOutcomeUnknown) ||
        std::chrono::steady_clock::now() >= deadline) {
      return status;
    }
    if (is_first) {
      PrintError("kvfs mount", status.message() + "\nTrying again.");
    }
    wait(nullptr);  // for the supervisor
    std::this_thread::sleep_for(std::chrono::seconds(1));
  }
}

Result<bool> IsMountedAlready(const MountPlaces& places) {
  if (!IsMounted(places.mountpoint)) {
    return false;
  }
  KVFS_ASSIGN_OR_RETURN(const std::string mounted, LocateStore(places.mountpoint));
  return mounted == places.data_directory;
}

void WarnOfStrays(const MountPlaces& places, const Status& failure) {
  if (!failure.ok()) {
    PrintError("kvfs mount", "what was saved into " + places.mountpoint +
                                 " while it was not mounted stays hidden until the next mount: " +
                                 failure.message());
  }
}

// A daemon that is killed while it uses its own mount can never exit.
void BringInFromChild(const MountPlaces& places, const Strays& strays) {
  const pid_t daemon = getpid();
  const pid_t child = fork();
  if (child != 0) {
    WarnOfStrays(places, child < 0 ? ErrnoStatus("cannot start a process", errno) : Status::Ok());
    return;
  }
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  while (ReadRunRecord(places.data_directory).value_or(RunRecord()).pid != daemon &&
         getppid() == daemon) {
    std::this_thread::sleep_for(std::chrono::milliseconds(20));
  }
  WarnOfStrays(places, strays.BringIn());
  _exit(kExitOk);
}

}  // namespace

Status Mount(const std::string& mountpoint, const MountOptions& options, MountMode mode) {
  KVFS_ASSIGN_OR_RETURN(MountPlaces places, LocateMount(mountpoint, options));
  MountOptions settled = options;
  KVFS_RETURN_IF_ERROR(SettleOptions(places, &settled));
  KVFS_RETURN_IF_ERROR(AnchorPaths(&settled.words));
  if (mode.replace) {
    KVFS_ASSIGN_OR_RETURN(mode.replace, IsMountedAlready(places));
  }
  if (!mode.replace) {
    KVFS_RETURN_IF_ERROR(CheckMountpoint(places, settled.nonempty));
  }
  settled.data = places.data_directory;
  settled.supervised = !mode.foreground;
  // Here, where a command may ask the user; a daemon that is started again has the key from us.
  KVFS_ASSIGN_OR_RETURN(settled.encryption_key, LoadEncryptionKey(options.encryption));
  KVFS_RETURN_IF_ERROR(MakeDirectories(places.data_directory));
  if (!places.default_owner.empty()) {
    PrintError("kvfs mount", "the default store belongs to " + places.default_owner +
                                 ", so this is a new filesystem in " + places.data_directory);
  }
  if (mode.replace) {
    KVFS_RETURN_IF_ERROR(Umount(places.mountpoint, {.is_remount = true}));
    settled.nonempty = true;  // whatever lies there was hidden before
  }
  const Result<std::optional<Strays>> strays = Strays::Find(places);
  WarnOfStrays(places, strays.status());
  const bool has_strays = strays.ok() && strays->has_value();
  if (mode.foreground) {
    if (has_strays) {
      BringInFromChild(places, **strays);
    }
    return ServeInForeground(places, settled);
  }
  KVFS_RETURN_IF_ERROR(LaunchDaemon(places, settled));
  if (has_strays) {
    WarnOfStrays(places, (*strays)->BringIn());
  }
  return Status::Ok();
}

}  // namespace kvfs::tools
