#include "tools/mount/mount_command.h"

#include <signal.h>
#include <spdlog/spdlog.h>
#include <unistd.h>

#include <utility>

#include "tools/common/cli/exit_code.h"
#include "tools/common/log/log.h"
#include "tools/common/log/trouble_log.h"
#include "tools/common/os/paths.h"
#include "tools/mount/launcher.h"
#include "tools/mount/mount_checks.h"
#include "tools/mount/mount_service.h"
#include "tools/mount/own_node.h"
#include "tools/mount/restart_policy.h"
#include "tools/mount/settings.h"

namespace kvfs::tools {
namespace {

void PrepareProcess() {
  InstallCrashTrace();
  RaiseDescriptorLimit();
  signal(SIGPIPE, SIG_IGN);
  sigset_t signals;
  sigemptyset(&signals);
  for (int number : {SIGTERM, SIGINT, SIGHUP}) {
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
    KVFS_RETURN_IF_ERROR(LoadSecurity(options->key_file, options->allow_file).status());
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
  invited.fuse.writeback = false;
  invited.fuse.cache_readdir = false;
  const bool is_invited =
      !options.is_shared() && SettleOptions(places, &invited).ok() && invited.is_shared();
  return is_invited ? invited : options;
}

// Serves until the end, and mounts again when `kvfs invite` asks for that.
Status RunService(std::unique_ptr<MountService> service, const MountPlaces& places,
                  const MountOptions& options, const MountService::Circumstances& circumstances) {
  for (bool is_standalone = !options.is_shared();;) {
    Status status = service->Run();
    if (!status.ok() || !is_standalone || !IsRemountRequested(places.data_directory)) {
      return status;
    }
    service.reset();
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
                             : CheckMountpoint(places.mountpoint, options.nonempty));
  return MountService::Start(places, options,
                             MountService::Circumstances{.log_to_file = true, .again = again});
}

int ServeInBackground(const MountPlaces& places, const MountOptions& given, const std::string& log,
                      ReadyReport* report, bool again) {
  PrepareProcess();
  const MountOptions options = AfterInvitation(places, given);
  auto service = StartService(places, options, again);
  if (!service.ok()) {
    report->Failed(service.error().message());
    if (again || access(log.c_str(), F_OK) == 0) {  // nobody may be waiting for the report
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

}  // namespace

Status Mount(const std::string& mountpoint, const MountOptions& options, bool foreground) {
  KVFS_ASSIGN_OR_RETURN(MountPlaces places, PrepareMount(mountpoint, options));
  MountOptions settled = options;
  KVFS_RETURN_IF_ERROR(SettleOptions(places, &settled));
  settled.data = places.data_directory;
  settled.supervised = !foreground;
  // Here, where a command may ask the user; a daemon that is started again has the key from us.
  KVFS_ASSIGN_OR_RETURN(settled.encryption_key, LoadEncryptionKey(options.encryption));
  KVFS_RETURN_IF_ERROR(MakeDirectories(places.data_directory));
  if (foreground) {
    return ServeInForeground(places, settled);
  }
  const std::string log = places.data_directory + "/kvfs.log";
  return Launch([&](ReadyReport* report,
                    bool again) { return ServeInBackground(places, settled, log, report, again); },
                [&](const std::string& line) { AppendLogLine(log, options.log_format, line); });
}

}  // namespace kvfs::tools
