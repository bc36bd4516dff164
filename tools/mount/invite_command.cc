#include "tools/mount/invite_command.h"

#include <algorithm>
#include <chrono>
#include <thread>

#include "fs/history/restore/history.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/locate.h"
#include "tools/cluster/connection.h"
#include "tools/cluster/token.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/cli/time_input.h"
#include "tools/common/os/paths.h"
#include "tools/common/os/process.h"
#include "tools/mount/enable_command.h"
#include "tools/mount/folder_keys.h"
#include "tools/mount/umount.h"
#include "tools/mount_daemon/options/daemon_options.h"
#include "tools/mount_daemon/options/option_words.h"
#include "tools/mount_daemon/options/run_record.h"
#include "tools/mount_daemon/options/settings.h"
#include "tools/mount_daemon/options/store_places.h"

namespace kvfs::tools {
namespace {

// Waits until the daemon serves a mount again, and returns its options. The conversion of a large
// store takes its time, so only the daemon's end is a failure.
Result<DaemonOptions> AwaitRemount(const std::string& data_directory, const RunRecord& daemon) {
  while (daemon.DaemonLives()) {
    // The daemon replaces its record after it has mounted and opened its socket.
    if (const auto record = ReadRunRecord(data_directory);
        record.has_value() && IsMounted(daemon.mountpoint)) {
      if (auto options = AskForOptions(data_directory); options.ok()) {
        return options;
      }
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(20));
  }
  return Status::Unavailable(
      daemon.mountpoint +
      " was unmounted, but its daemon did not mount it again; run `kvfs mount --data " +
      data_directory + " " + daemon.mountpoint + "`, and then repeat this command");
}

// The record has the path of the mount's start, and a directory above it may have been renamed.
std::string PresentMountPoint(const std::string& data_directory, const RunRecord& daemon) {
  const auto has_store = [&data_directory](const std::string& mountpoint) {
    const Result<std::string> store = StoreOfFile(mountpoint);
    return store.ok() && *store == data_directory;
  };
  if (has_store(daemon.mountpoint)) {
    return daemon.mountpoint;
  }
  const std::vector<std::string> own = OwnMountPoints();
  const auto found = std::ranges::find_if(own, has_store);
  return found == own.end() ? daemon.mountpoint : *found;
}

// Makes the daemon mount again with the settings. Requires the lock of RequestRemount().
Status DetachForRemount(const std::string& data_directory, RunRecord* daemon) {
  daemon->mountpoint = PresentMountPoint(data_directory, *daemon);
  KVFS_RETURN_IF_ERROR(WriteBack(data_directory, daemon->mountpoint));
  KVFS_RETURN_IF_ERROR(SetRemountPlace(data_directory, daemon->mountpoint));
  KVFS_RETURN_IF_ERROR(
      Detach(daemon->mountpoint)
          .Annotate("the first invitation or vault has to remount the filesystem"));
  TellDetached(*daemon);
  return Status::Ok();
}

Status StartListening(const InviteFlags& flags, const std::string& data_directory,
                      const std::string& program) {
  KVFS_ASSIGN_OR_RETURN(const auto lock, RequestRemount(data_directory));
  std::optional<RunRecord> daemon = ReadRunRecord(data_directory);
  KVFS_ASSIGN_OR_RETURN(DaemonOptions options, AskForOptions(data_directory));
  if (!daemon.has_value() || options.contains("cluster")) {
    return Status::Busy("the mount of " + data_directory + " is changing; try again");
  }
  KVFS_ASSIGN_OR_RETURN(Settings settings, FounderSettings(flags, data_directory));
  settings.options = SplitOptionList(options[kGivenOptions]);
  KVFS_RETURN_IF_ERROR(SaveSettings(data_directory, settings));
  if (Status detached = DetachForRemount(data_directory, &*daemon); !detached.ok()) {
    RemoveSettings(data_directory);
    return detached;
  }
  KVFS_ASSIGN_OR_RETURN(options, AwaitRemount(data_directory, *daemon));
  if (!options.contains("cluster")) {
    RemoveSettings(data_directory);
    return Status::Unavailable(
        "the daemon could not start to listen, and is standalone again; see its log, by default " +
        data_directory + "/kvfs.log");
  }
  if (const Status kept = RememberStore(daemon->mountpoint, data_directory); !kept.ok()) {
    PrintError(program, kept.message() + "; pass --data to later mounts");
  }
  PrintError(program, daemon->mountpoint + " is now local-first, and listens on port " +
                          transport::PortOf(settings.listen) + " as " + settings.nodes[0].name);
  const Result<std::string> history = TurnHistoryOn(data_directory);
  PrintError(program,
             (history.ok() ? *history : "history is off (" + history.status().message() + ")") +
                 "; see `kvfs history --help`");
  if (!IsStartedAtBoot(daemon->mountpoint)) {
    PrintError(program, EnableAdvice(daemon->mountpoint));
  }
  return Status::Ok();
}

// What the options of a first invitation set.
struct Founder {
  node::Grant self;
  std::string listen;
  std::string advertise;

  Status Save(const std::string& data_directory) const {
    KVFS_RETURN_IF_ERROR(SaveNodes(data_directory, {self}));
    KVFS_RETURN_IF_ERROR(ChangeSetting(data_directory, "listen", listen));
    return ChangeSetting(data_directory, "advertise", advertise);
  }
};

// Fails if another machine, or a token, knows the present name and addresses.
Result<Founder> UnknownFounder(const std::string& data_directory) {
  KVFS_ASSIGN_OR_RETURN(const auto saved, SavedNodes(data_directory));
  KVFS_ASSIGN_OR_RETURN(const FolderKeys members, AskForKeys(data_directory));
  bool is_known =
      saved.size() != 1 || members.keys.keys_size() != 1 || members.keys.removed_size() > 0;
  if (!is_known) {
    ops::AdminRequest request;
    request.mutable_tokens();
    KVFS_ASSIGN_OR_RETURN(const ops::AdminResponse valid, Ask(data_directory, request));
    is_known = valid.tokens().tokens_size() > 0;
  }
  if (is_known) {
    return Status::InvalidArgument(
        "--name, --listen and --advertise apply only to the first invitation of a folder; pass "
        "addresses to `kvfs mount` instead");
  }
  KVFS_ASSIGN_OR_RETURN(DaemonOptions options, AskForOptions(data_directory));
  return Founder{saved.front(), options["listen"], options["advertise"]};
}

Result<Founder> WithFlags(Founder founder, const InviteFlags& flags) {
  if (!flags.name.empty()) {
    KVFS_ASSIGN_OR_RETURN(founder.self.name, ChooseMachineName(flags.name));
  }
  if (!flags.listen.empty()) {
    KVFS_RETURN_IF_ERROR(CheckAddress(flags.listen));
    // The daemon's own port cannot be tried out.
    if (transport::PortOf(flags.listen) != transport::PortOf(founder.listen)) {
      KVFS_RETURN_IF_ERROR(ChooseListenAddress(flags.listen).status());
    }
    founder.listen = flags.listen;
  }
  if (!flags.advertise.empty()) {
    KVFS_RETURN_IF_ERROR(CheckAdvertisedAddress(flags.advertise));
    founder.advertise = flags.advertise;
  }
  return founder;
}

Status RemountAs(const Founder& founder, const std::string& data_directory) {
  std::optional<RunRecord> daemon = ReadRunRecord(data_directory);
  if (!daemon.has_value()) {
    return Status::Busy("the mount of " + data_directory + " is changing; try again");
  }
  KVFS_RETURN_IF_ERROR(founder.Save(data_directory));
  KVFS_RETURN_IF_ERROR(DetachForRemount(data_directory, &*daemon));
  KVFS_ASSIGN_OR_RETURN(DaemonOptions options, AwaitRemount(data_directory, *daemon));
  if (options["listen"] != founder.listen || options["advertise"] != founder.advertise) {
    return Status::Unavailable(
        "the daemon has kept its former addresses; see its mount options and its log, by default " +
        data_directory + "/kvfs.log");
  }
  PrintError("kvfs invite", daemon->mountpoint + " now listens on port " +
                                transport::PortOf(founder.listen) + " as " + founder.self.name);
  return Status::Ok();
}

// A folder with an ignore list is local-first before its first invitation, with the default name
// and addresses.
Status ChangeFounder(const InviteFlags& flags, const std::string& data_directory) {
  KVFS_ASSIGN_OR_RETURN(const auto lock, RequestRemount(data_directory));
  KVFS_ASSIGN_OR_RETURN(const Founder before, UnknownFounder(data_directory));
  KVFS_ASSIGN_OR_RETURN(const Founder after, WithFlags(before, flags));
  Status status = RemountAs(after, data_directory);
  if (!status.ok()) {
    KVFS_RETURN_IF_ERROR(before.Save(data_directory).Annotate(status.message()));
  }
  return status;
}

// A token gives the whole filesystem, so the user has to name that.
Status CheckIsWholeFolder(const std::string& named) {
  if (named.empty()) {
    return Status::Ok();
  }
  KVFS_ASSIGN_OR_RETURN(const std::string path, ResolvedPath(named));
  const std::string mountpoint = MountPointOf(path);
  if (path == mountpoint || !IsMounted(mountpoint)) {
    return Status::Ok();
  }
  return Status::InvalidArgument(
      path + " is inside " + mountpoint +
      ", and a token would share all of that. To share only this part, move it out of the mount, "
      "and run `kvfs adopt` and `kvfs invite` on it. To share everything, run `kvfs invite " +
      ShellWord(mountpoint) + "`");
}

}  // namespace

Status MakeLocalFirst(const std::string& data_directory, const std::string& program) {
  return StartListening({}, data_directory, program);
}

Result<Settings> FounderSettings(const InviteFlags& flags, const std::string& data_directory) {
  Settings settings;
  settings.keys = transport::NewKeyPair();
  settings.cluster = kDefaultCluster;
  node::Grant& self = settings.nodes.emplace_back();
  self.key = settings.keys.public_key;
  self.node = 1;
  KVFS_ASSIGN_OR_RETURN(self.name, ChooseMachineName(flags.name));
  KVFS_ASSIGN_OR_RETURN(settings.listen, ChooseListenAddress(flags.listen, data_directory));
  if (!flags.advertise.empty()) {
    KVFS_RETURN_IF_ERROR(CheckAdvertisedAddress(flags.advertise));
  }
  settings.advertise = flags.advertise;
  return settings;
}

// Sync carries a mistake to every machine.
Result<std::string> TurnHistoryOn(const std::string& data_directory) {
  ops::AdminRequest request;
  admin::HistoryRequest* const history = request.mutable_history();
  KVFS_ASSIGN_OR_RETURN(ops::AdminResponse response, Ask(data_directory, request));
  if (!response.history().has_status()) {
    history->set_action(admin::HistoryRequest::KEEP);
    history->set_keep_micros(fs::history::kDefaultPeriodMicros);
    KVFS_ASSIGN_OR_RETURN(response, Ask(data_directory, request));
  }
  const int64_t period = response.history().status().keep_micros();
  return period == 0 ? "history stays off"
                     : "history is on: `kvfs rewind` undoes changes for " + FormatPeriod(period);
}

Result<std::string> Invite(const InviteFlags& flags) {
  KVFS_ASSIGN_OR_RETURN(const std::string data_directory, LocateStore(flags.mountpoint));
  KVFS_RETURN_IF_ERROR(CheckIsWholeFolder(flags.mountpoint));
  KVFS_ASSIGN_OR_RETURN(DaemonOptions options, AskForOptions(data_directory));
  if (!options["peers"].empty()) {
    return Status::InvalidArgument(
        "this mount is only a client of its cluster; run the command on a machine that stores the "
        "data");
  }
  if (!options.contains("cluster")) {
    KVFS_RETURN_IF_ERROR(StartListening(flags, data_directory, "kvfs invite"));
  } else if (!flags.name.empty() || !flags.listen.empty() || !flags.advertise.empty()) {
    KVFS_RETURN_IF_ERROR(ChangeFounder(flags, data_directory));
  }
  ops::AdminRequest request;
  request.mutable_invite()->set_lifetime_seconds(flags.lifetime_seconds);
  request.mutable_invite()->set_is_read_only(flags.is_read_only);
  KVFS_ASSIGN_OR_RETURN(const ops::AdminResponse response, Ask(data_directory, request));
  std::string token = EncodeToken(response.invite());
  KVFS_RETURN_IF_ERROR(DecodeToken(token).status());
  return token;
}

}  // namespace kvfs::tools
