#include "tools/mount/leave_command.h"

#include <fcntl.h>
#include <sys/xattr.h>

#include <array>
#include <chrono>
#include <filesystem>
#include <thread>

#include "fs/model/xattr_names.h"
#include "kvcore/base/plural.h"
#include "tools/admin/commands/files/sync_command.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/locate.h"
#include "tools/common/cli/size.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/os/durable_files.h"
#include "tools/common/os/mounts.h"
#include "tools/common/os/paths.h"
#include "tools/import/import_command.h"
#include "tools/mount/enable_command.h"
#include "tools/mount/folder/folder_swap.h"
#include "tools/mount/former_store.h"
#include "tools/mount/umount.h"
#include "tools/mount_daemon/options/daemon_options.h"
#include "tools/mount_daemon/options/folder_mark.h"
#include "tools/mount_daemon/options/option_words.h"
#include "tools/mount_daemon/options/store_places.h"

namespace kvfs::tools {
namespace {

// Returns this machine's key if it has to leave a cluster.
Result<std::optional<admin::Key>> OwnKeyAmongOthers(const std::string& data_directory) {
  KVFS_ASSIGN_OR_RETURN(const bool is_local_first, IsLocalFirst(data_directory));
  if (!is_local_first) {
    return std::optional<admin::Key>();
  }
  ops::AdminRequest request;
  request.mutable_report();
  KVFS_ASSIGN_OR_RETURN(const auto own, Ask(data_directory, request));
  request.mutable_keys();
  KVFS_ASSIGN_OR_RETURN(const auto answer, Ask(data_directory, request));
  const auto& keys = answer.keys().keys();
  const auto key = std::ranges::find(keys, own.report().node().node_id(), &admin::Key::node_id);
  const auto nodes = std::ranges::count(keys, "node", &admin::Key::role);
  return key != keys.end() && nodes > 1 ? std::optional(*key) : std::nullopt;
}

Result<admin::CacheStatus> AskForRoles(const std::string& data_directory) {
  ops::AdminRequest request;
  request.mutable_cache()->set_action(admin::CacheRequest::PROGRESS);
  KVFS_ASSIGN_OR_RETURN(const auto answer, Ask(data_directory, request));
  return answer.cache();
}

// Leaves a pause of the user's alone.
Status PauseForCopy(const std::string& data_directory, bool is_paused) {
  ops::AdminRequest request;
  request.mutable_pause()->set_is_paused(is_paused);
  request.mutable_pause()->set_reason("leave");
  return Ask(data_directory, request).status();
}

// The mount does not show them, so the copy would lack them.
Status CheckNothingStranded(const std::string& data_directory) {
  ops::AdminRequest request;
  request.mutable_local();
  const auto answer = Ask(data_directory, request);  // only a local-first mount has any
  return answer.ok() && answer->local().stranded() > 0
             ? Status::InvalidArgument(
                   "removed directories still have machine-local files, which exist nowhere else; "
                   "see `kvfs local list`, or add --force")
             : Status::Ok();
}

// Sends this machine's changes, and returns whether a machine with all content then has them.
Result<bool> TryHandOver(const std::string& data_directory) {
  KVFS_ASSIGN_OR_RETURN(const admin::JournalStatus journal, SendChanges(data_directory));
  KVFS_ASSIGN_OR_RETURN(const admin::CacheStatus cache, AskForRoles(data_directory));
  if (journal.is_paused()) {
    return Status::Unavailable("sync is paused; run `kvfs resume`, or add --force");
  }
  if (cache.full_copies() <= (cache.is_thin() || cache.is_filling() ? 0U : 1U)) {
    return Status::InvalidArgument(
        "no other machine has all content; run `kvfs cache --size all` on one and wait for it, or "
        "add --force");
  }
  return std::ranges::any_of(journal.peers(), [&cache](const admin::JournalPeer& peer) {
    return !peer.is_read_only() && peer.is_reachable() && peer.behind_changes() == 0 &&
           !peer.lacks_content() && !std::ranges::contains(cache.thin_nodes(), peer.node_id());
  });
}

// A machine that has only just reconnected may need a moment to confirm.
Status HandOver(const std::string& data_directory) {
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(5);
  while (true) {
    KVFS_ASSIGN_OR_RETURN(const bool has_heir, TryHandOver(data_directory));
    if (has_heir) {
      return Status::Ok();
    }
    if (std::chrono::steady_clock::now() >= deadline) {
      return Status::Unavailable(
          "no machine with all content has confirmed this one's changes; connect one, or add "
          "--force");
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(100));
  }
}

// Returns the files of which this machine has not all content.
Result<std::set<std::string>> FindUncached(const std::string& mountpoint) {
  std::set<std::string> paths;
  const std::string name(fs::kCachedName);
  KVFS_RETURN_IF_ERROR(ForEachFile(mountpoint, [&](const std::string& path, uint64_t /*size*/) {
    std::array<char, 64> value{};
    lgetxattr((mountpoint + path).c_str(), name.c_str(), value.data(), value.size() - 1);
    if (const std::string_view here = value.data();
        here.starts_with("part") || here.starts_with("none")) {
      paths.insert(path);
    }
    return Status::Ok();
  }));
  return paths;
}

struct Departure {
  MountPlaces hidden;
  std::string copy;  // where the plain files are gathered
  std::vector<std::string> words{};
  uint64_t bytes = 0;
  bool force = false;
  bool was_connected = true;
  bool can_fetch = true;

  // This file exists from the end of the copying until the files are in place.
  std::string Verified() const { return hidden.data_directory + "/leave.verified"; }
  std::string Log() const { return hidden.data_directory + "/leave.log"; }
  bool IsInPlace() const { return PathExists(Verified()) && !PathExists(copy); }

  // The log has the names of the files, and is not encrypted.
  Status RemoveTraces() const {
    KVFS_RETURN_IF_ERROR(RemoveFile(Verified()));
    KVFS_RETURN_IF_ERROR(RemoveTree(copy));
    return RemoveTree(Log());
  }
};

Status CopyOut(const Departure& departure) {
  const MountPlaces& hidden = departure.hidden;
  const std::string& copy = departure.copy;
  ImportJob job{.source = hidden.mountpoint,
                .destination = copy,
                .excluded = EntriesOfKvfs(hidden.mountpoint),
                .meeting = Meeting::kMirror,
                .machine_id = "leave"};
  std::set<std::string> lacking;
  if (!departure.can_fetch) {
    KVFS_ASSIGN_OR_RETURN(lacking, FindUncached(hidden.mountpoint));
    job.excluded.insert(lacking.begin(), lacking.end());
  }
  // Another machine has changed the file since it was copied.
  job.record_conflict = [&copy](const std::string& path,
                                const std::string& /*rival*/) -> Result<std::string> {
    std::error_code error;
    std::filesystem::remove_all(copy + path, error);  // if it stays, the rename reports that
    return path.substr(path.rfind('/') + 1);
  };
  job.report_failure = [](const std::string& path, const std::string& cause) {
    PrintError("kvfs leave", path.substr(1) + ": " + cause);
  };
  const auto sync = [&copy] {
    const env::posix::UniqueFd directory(open(copy.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    return syncfs(directory.get()) == 0 ? Status::Ok() : ErrnoStatus("cannot sync " + copy, errno);
  };
  KVFS_ASSIGN_OR_RETURN(const ImportTotals totals,
                        CopyAndVerify(job, departure.Log(), departure.bytes, sync));
  PrintLine("copied and verified " + Plural(totals.copied + totals.unchanged, "file"));
  for (const std::string& path : lacking) {
    PrintLine("left out, because its content is not on this machine: " + path.substr(1));
  }
  return Status::Ok();
}

// Needs the filesystem at a place where no program can change it.
Status CopyAndResign(const Departure& departure) {
  const MountPlaces& hidden = departure.hidden;
  KVFS_ASSIGN_OR_RETURN(const auto key, OwnKeyAmongOthers(hidden.data_directory));
  if (!key.has_value()) {
    return CopyOut(departure);
  }
  // The others may keep writing. A machine that needs none of their content shuts that out.
  KVFS_ASSIGN_OR_RETURN(const admin::CacheStatus cache, AskForRoles(hidden.data_directory));
  const bool is_paused =
      !cache.is_thin() && !cache.is_filling() && PauseForCopy(hidden.data_directory, true).ok();
  if (departure.can_fetch && !is_paused) {
    AwaitFullMachine(hidden.data_directory);
  }
  const Status copied = CopyOut(departure);
  KVFS_RETURN_IF_ERROR(PauseForCopy(hidden.data_directory, false));
  KVFS_RETURN_IF_ERROR(copied);
  if (key->read_only()) {  // it has nothing to hand over, and may remove nobody
    PrintLine("run `kvfs remove " + key->name() +
              "` on another machine, which otherwise keeps its changes for this one");
    return Status::Ok();
  }
  if (departure.was_connected) {
    AwaitFullMachine(hidden.data_directory);
  }
  const Status handed = HandOver(hidden.data_directory);
  if (!departure.force) {
    KVFS_RETURN_IF_ERROR(handed);
  }
  ops::AdminRequest request;
  request.mutable_keys()->set_action(admin::KeysRequest::REMOVE);
  request.mutable_keys()->set_is_leaving(true);
  request.mutable_keys()->set_force(departure.force);
  *request.mutable_keys()->mutable_key() = *key;
  KVFS_RETURN_IF_ERROR(Ask(hidden.data_directory, request).status());
  PrintLine(handed.ok()
                ? key->name() + " has left; the other machines have its changes"
                : "the other machines may lack changes; if `kvfs machines` there still lists " +
                      key->name() + ", run `kvfs remove " + key->name() + "`");
  return Status::Ok();
}

// Puts the plain files in the mount point's place, and the store out of the way of later mounts.
Status PutInPlace(const std::string& folder, const Departure& departure) {
  if (const Status disabled = Disable(folder); !disabled.ok() &&
                                               disabled.code() != Code::kNotFound &&
                                               disabled.code() != Code::kUnavailable) {
    PrintError("kvfs leave", disabled.message() + "; run `kvfs disable " + folder + "`");
  }
  if (PathExists(departure.copy)) {
    KVFS_RETURN_IF_ERROR(ClearPlace(folder).Annotate("your files are in " + departure.copy));
    KVFS_RETURN_IF_ERROR(MoveFolder(departure.copy, folder));
  }
  KVFS_RETURN_IF_ERROR(ForgetStore(folder));
  KVFS_RETURN_IF_ERROR(ClearPlace(departure.hidden.mountpoint));
  KVFS_RETURN_IF_ERROR(departure.RemoveTraces());
  const std::string& store = departure.hidden.data_directory;
  const std::string left = UnusedPath(store + ".left");
  PrintLine(folder + " now holds plain files");
  PrintLine("the store, with its history and snapshots, is in " +
            (MoveFolder(store, left).ok() ? left : store) +
            "; delete it when you no longer need it");
  return Status::Ok();
}

// Checks that the machine may leave, and unmounts the folder.
Status BeginDeparture(const std::string& folder, Departure* departure) {
  KVFS_ASSIGN_OR_RETURN(departure->hidden.data_directory, LocateStore(folder));
  const std::string& store = departure->hidden.data_directory;
  KVFS_ASSIGN_OR_RETURN(DaemonOptions options, AskForOptions(store));
  if (options.contains("cluster") && (options["local_first"] != "true" || options["key"].empty())) {
    return Status::InvalidArgument(folder +
                                   " belongs to a cluster of servers; copy the files with `cp -a`, "
                                   "and see `kvfs-admin leave --help`");
  }
  KVFS_ASSIGN_OR_RETURN(const auto key, OwnKeyAmongOthers(store));
  KVFS_RETURN_IF_ERROR(CheckNoFileIsOpen(folder));  // or its writer's change would seem stuck
  const bool hands_over = key.has_value() && !key->read_only();
  const Status handed = hands_over ? HandOver(store) : Status::Ok();
  if (!departure->force) {
    KVFS_RETURN_IF_ERROR(handed);
    KVFS_RETURN_IF_ERROR(CheckNothingStranded(store));
  }
  departure->was_connected = handed.ok();
  if (departure->force && !(hands_over && handed.ok())) {
    const Result<bool> reaches = ReachesFullMachine(store);
    departure->can_fetch = reaches.ok() && *reaches;
  }
  KVFS_ASSIGN_OR_RETURN(departure->bytes, CheckRoomFor(folder, departure->copy));
  departure->words = SplitOptionList(options[kGivenOptions]);
  KVFS_RETURN_IF_ERROR(departure->RemoveTraces());
  KVFS_RETURN_IF_ERROR(RememberStore(folder, store));
  KVFS_RETURN_IF_ERROR(MakeHidden(departure->hidden));
  const Status unmounted = Umount(folder, {.is_remount = true});
  if (!unmounted.ok()) {
    KVFS_RETURN_IF_ERROR(ClearPlace(departure->hidden.mountpoint).Annotate(unmounted.message()));
  }
  return unmounted;
}

// Finds the store of an interrupted run. The folder may have got another one since.
Status ResumeDeparture(const std::string& folder, Departure* departure) {
  std::string& store = departure->hidden.data_directory;
  KVFS_ASSIGN_OR_RETURN(store, StoreOfHidden(departure->hidden.mountpoint));
  KVFS_ASSIGN_OR_RETURN(const auto mark, BareFolder(folder).ReadMark());
  if (store.empty() || !HoldsStore(store) || (mark.has_value() && mark->path != store)) {
    return Status::NotFound(folder +
                            " is not the mount point of a kvfs filesystem; mount it first");
  }
  if (const auto mount = MountOfData(ReadMounts(), store);
      mount.has_value() && mount->mountpoint != departure->hidden.mountpoint) {
    return Status::Busy("the store of " + folder + " is now mounted at " + mount->mountpoint +
                        "; run `kvfs leave` on that");
  }
  // A marked folder has been mounted after the copy was made.
  return mark.has_value() ? RemoveFile(departure->Verified()) : Status::Ok();
}

Status MakePlainCopy(const std::string& folder, const Departure& departure) {
  const MountPlaces& hidden = departure.hidden;
  KVFS_RETURN_IF_ERROR(RemoveFile(departure.Verified()));
  // Without the mount point, a program that writes by path gets an error, and not a bare directory.
  Status status = ClearPlace(folder);
  if (status.ok() && !IsMounted(hidden.mountpoint)) {
    status = RunMountCommand(hidden, departure.words);
  }
  status = status.ok() ? CopyAndResign(departure) : status;
  if (IsMounted(hidden.mountpoint)) {
    KVFS_RETURN_IF_ERROR(Umount(hidden.mountpoint, {.force = true, .is_remount = true}));
  }
  return status.ok() ? ReplaceFile(departure.Verified(), "", 0600) : status;
}

Status MountAsBefore(const std::string& folder, const Departure& departure) {
  const std::string& store = departure.hidden.data_directory;
  if (const Status removed = departure.RemoveTraces(); !removed.ok()) {
    PrintError("kvfs leave", removed.message());
  }
  KVFS_RETURN_IF_ERROR(ClearPlace(folder));
  KVFS_RETURN_IF_ERROR(MakeDirectories(folder));
  if (IsTied(store)) {
    KVFS_RETURN_IF_ERROR(TieToStore(folder, store));
  }
  KVFS_RETURN_IF_ERROR(ClearPlace(departure.hidden.mountpoint));
  return RunMountCommand({folder, store}, departure.words);
}

}  // namespace

Status Leave(const LeaveFlags& flags) {
  KVFS_ASSIGN_OR_RETURN(const std::string folder, ResolvedPath(flags.mountpoint));
  Departure departure{.hidden = {.mountpoint = HiddenBeside(folder, "leave")},
                      .copy = HiddenBeside(folder, "plain"),
                      .force = flags.force};
  if (!IsMounted(folder) && !PathExists(departure.hidden.mountpoint)) {
    return Status::NotFound(folder +
                            " is not the mount point of a kvfs filesystem; mount it first");
  }
  KVFS_ASSIGN_OR_RETURN(const auto lock, LockBeside(folder));
  KVFS_RETURN_IF_ERROR(
      TakeAwayDeadMounts(departure.hidden.mountpoint));  // of a run that was killed
  const auto start = IsMounted(folder) ? BeginDeparture : ResumeDeparture;
  KVFS_RETURN_IF_ERROR(start(folder, &departure));
  // A copy that is not in place yet is verified again, because the store may have been used since.
  const Status copied = departure.IsInPlace() ? Status::Ok() : MakePlainCopy(folder, departure);
  if (copied.ok()) {
    return PutInPlace(folder, departure);
  }
  const Status again = MountAsBefore(folder, departure);
  return {copied.code(),
          copied.message() + "\n" +
              (again.ok() ? folder + " is mounted as before."
                          : "Your files are in the store " + departure.hidden.data_directory +
                                ", which could not be mounted again: " + again.message())};
}

}  // namespace kvfs::tools
