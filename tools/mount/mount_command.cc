#include "tools/mount/mount_command.h"

#include <fcntl.h>
#include <signal.h>
#include <spdlog/spdlog.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <chrono>
#include <thread>
#include <utility>

#include "kvcore/env/posix/held_directory.h"
#include "tools/admin/connect/locate.h"
#include "tools/common/cli/exit_code.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/log/crash_log.h"
#include "tools/common/log/log.h"
#include "tools/common/log/trouble_log.h"
#include "tools/common/os/paths.h"
#include "tools/kvfsd/node_options.h"
#include "tools/mount_daemon/launcher.h"
#include "tools/mount_daemon/mount_service.h"
#include "tools/mount_daemon/own_node.h"
#include "tools/mount_daemon/restart_policy.h"
#include "tools/mount/folder/strays.h"
#include "tools/mount_daemon/options/mount_checks.h"
#include "tools/mount_daemon/options/option_words.h"
#include "tools/mount_daemon/options/run_record.h"
#include "tools/mount_daemon/options/settings.h"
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

// The options of a daemon, with the remembered settings as they were at its start, and without.
struct DaemonPlan {
  MountOptions settled;
  MountOptions given;

  // Returns them with the present settings, which `kvfs invite` may have changed.
  MountOptions Now(const MountPlaces& places) const {
    MountOptions options = given;
    options.data = places.data_directory;
    return SettleOptions(places, &options).ok() ? options : settled;
  }
};

// Takes over the settled paths, because the daemon has another working directory.
DaemonPlan PlanDaemon(MountOptions given, const MountOptions& settled) {
  if (!given.key_file.empty()) {
    given.key_file = settled.key_file;
  }
  if (!given.allow_file.empty()) {
    given.allow_file = settled.allow_file;
  }
  given.supervised = settled.supervised;
  given.nonempty = settled.nonempty;
  given.encryption_key = settled.encryption_key;
  return {.settled = settled, .given = std::move(given)};
}

// Serves until the end, also if a directory above the data directory is renamed meanwhile.
Status RunFollowing(std::unique_ptr<MountService> service, MountPlaces* places) {
  const env::posix::HeldDirectory held(
      places->data_directory,
      env::posix::UniqueFd(open(places->data_directory.c_str(), O_PATH | O_CLOEXEC)));
  Status status = service->Run();
  service.reset();
  places->data_directory = env::posix::HeldDirectory::Locate(places->data_directory);
  return status;
}

// Mounts again when `kvfs invite` asks for that. `plan.settled` has the options of `service`.
Status RunService(std::unique_ptr<MountService> service, MountPlaces places, DaemonPlan plan,
                  const MountService::Circumstances& circumstances) {
  for (;;) {
    Status status = RunFollowing(std::move(service), &places);
    if (!status.ok() || !IsRemountRequested(places.data_directory)) {
      return status;
    }
    if (const Result<std::string> place = TakeRemountPlace(places.data_directory); place.ok()) {
      places.mountpoint = *place;
    }
    spdlog::info("mounting again as a cluster node, for `kvfs invite`");
    const MountOptions invited = plan.Now(places);
    auto started = MountService::Start(places, invited, circumstances);
    if (started.ok()) {
      plan.settled = invited;
    } else {
      spdlog::error("cannot listen for other machines: {}", started.status().message());
      started = MountService::Start(places, plan.settled, circumstances);
    }
    KVFS_ASSIGN_OR_RETURN(service, std::move(started));
  }
}

Status ServeInForeground(const MountPlaces& places, const DaemonPlan& plan) {
  PrepareProcess();
  LogToStderr(plan.settled.log_format);
  KVFS_ASSIGN_OR_RETURN(auto service, MountService::Start(places, plan.settled, {}));
  return RunService(std::move(service), places, plan, {});
}

Result<std::unique_ptr<MountService>> StartService(const MountPlaces& places,
                                                   const MountOptions& options, bool again) {
  // Where a daemon has died, its mount is still there, and kept until the new one is ready.
  KVFS_RETURN_IF_ERROR(again ? CheckLeftByDeadDaemon(places)
                             : CheckMountpoint(places, options.nonempty));
  return MountService::Start(places, options,
                             MountService::Circumstances{.log_to_file = true, .again = again});
}

int ServeInBackground(const MountPlaces& places, DaemonPlan plan, const std::string& log,
                      ReadyReport* report, bool again) {
  PrepareProcess();
  plan.settled = plan.Now(places);
  const MountOptions& options = plan.settled;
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
  const Status status = RunService(std::move(*service), places, plan, {.log_to_file = true});
  return status.ok()                           ? kExitOk
         : status.code() == Code::kUnavailable ? kServerStartAgain
                                               : kExitFailed;
}

// Launches the daemon, and does so again for retry= seconds while its nodes do not answer.
Status LaunchDaemon(const MountPlaces& places, const DaemonPlan& plan) {
  const MountOptions& options = plan.settled;
  const std::string log = places.data_directory + "/kvfs.log";
  const auto serve = [&](ReadyReport* report, bool again) {
    return ServeInBackground(places, plan, log, report, again);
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
  MountOptions given = options;
  KVFS_RETURN_IF_ERROR(AnchorPaths(&given.words));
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
  const DaemonPlan plan = PlanDaemon(std::move(given), settled);
  const Result<std::optional<Strays>> strays = Strays::Find(places);
  WarnOfStrays(places, strays.status());
  const bool has_strays = strays.ok() && strays->has_value();
  if (mode.foreground) {
    if (has_strays) {
      BringInFromChild(places, **strays);
    }
    return ServeInForeground(places, plan);
  }
  KVFS_RETURN_IF_ERROR(LaunchDaemon(places, plan));
  if (has_strays) {
    WarnOfStrays(places, (*strays)->BringIn());
  }
  return Status::Ok();
}

}  // namespace kvfs::tools
