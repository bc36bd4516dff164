#include "tools/mount/leave_command.h"

#include <fcntl.h>

#include <filesystem>

#include "fs/vfs/tree/trash.h"
#include "kvcore/base/plural.h"
#include "tools/admin/commands/files/sync_command.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/locate.h"
#include "tools/common/cli/size.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/os/durable_files.h"
#include "tools/common/os/paths.h"
#include "tools/mount/enable_command.h"
#include "tools/mount/folder/folder_swap.h"
#include "tools/mount/former_store.h"
#include "tools/mount/options/daemon_options.h"
#include "tools/mount/options/option_words.h"
#include "tools/mount/options/settings.h"
#include "tools/mount/umount.h"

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

// Sends this machine's changes. Fails unless a machine with all content then has them.
Status HandOver(const std::string& data_directory) {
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
  const bool has_heir =
      std::ranges::any_of(journal.peers(), [&cache](const admin::JournalPeer& peer) {
        return peer.is_reachable() && peer.behind_changes() == 0 &&
               std::ranges::count(cache.thin_nodes(), peer.node_id()) == 0;
      });
  return has_heir ? Status::Ok()
                  : Status::Unavailable(
                        "no machine with all content has confirmed this "
                        "one's changes; connect one, or add --force");
}

Status CopyOut(const MountPlaces& hidden, const std::string& copy, uint64_t bytes) {
  ImportJob job{.source = hidden.mountpoint, .destination = copy, .machine_id = "leave"};
  job.excluded = {"/" + Bytes(fs::kSnapshotsName), "/" + Bytes(fs::kTrashName)};
  // Another machine has changed the file since it was copied.
  job.record_conflict = [&copy](const std::string& path,
                                const std::string& /*rival*/) -> Result<std::string> {
    std::error_code error;
    std::filesystem::remove_all(copy + path, error);  // if it stays, the rename reports that
    return path.substr(path.rfind('/') + 1);
  };
  job.report_failure = [](const std::string& message) { PrintError("kvfs leave", message); };
  const auto sync = [&copy] {
    const env::posix::UniqueFd directory(open(copy.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    return syncfs(directory.get()) == 0 ? Status::Ok() : ErrnoStatus("cannot sync " + copy, errno);
  };
  KVFS_ASSIGN_OR_RETURN(const ImportTotals totals,
                        CopyAndVerify(job, hidden.data_directory + "/leave.log", bytes, sync));
  PrintLine("copied and verified " + Plural(totals.copied + totals.unchanged, "file"));
  return Status::Ok();
}

// Needs the filesystem at a place where no program can change it.
Status CopyAndResign(const MountPlaces& hidden, const std::string& copy, uint64_t bytes, bool force,
                     bool was_connected) {
  KVFS_ASSIGN_OR_RETURN(const auto key, OwnKeyAmongOthers(hidden.data_directory));
  if (!key.has_value()) {
    return CopyOut(hidden, copy, bytes);
  }
  // The others may keep writing. A machine that needs none of their content shuts that out.
  KVFS_ASSIGN_OR_RETURN(const admin::CacheStatus cache, AskForRoles(hidden.data_directory));
  const bool is_paused =
      !cache.is_thin() && !cache.is_filling() && PauseForCopy(hidden.data_directory, true).ok();
  if (was_connected && !is_paused) {
    AwaitFullMachine(hidden.data_directory);
  }
  const Status copied = CopyOut(hidden, copy, bytes);
  KVFS_RETURN_IF_ERROR(PauseForCopy(hidden.data_directory, false));
  KVFS_RETURN_IF_ERROR(copied);
  if (was_connected) {
    AwaitFullMachine(hidden.data_directory);
  }
  const Status handed = HandOver(hidden.data_directory);
  KVFS_RETURN_IF_ERROR(force ? Status::Ok() : handed);
  ops::AdminRequest request;
  request.mutable_keys()->set_action(admin::KeysRequest::REMOVE);
  request.mutable_keys()->set_is_leaving(true);
  request.mutable_keys()->set_force(force);
  *request.mutable_keys()->mutable_key() = *key;
  KVFS_RETURN_IF_ERROR(Ask(hidden.data_directory, request).status());
  PrintLine(handed.ok()
                ? key->name() + " has left; the other machines have its changes"
                : "the other machines may lack changes; if `kvfs machines` there still lists " +
                      key->name() + ", run `kvfs remove " + key->name() + "`");
  return Status::Ok();
}

// Puts the plain files in the mount point's place, and the store out of the way of later mounts.
Status PutInPlace(const std::string& folder, const std::string& copy,
                  const std::string& data_directory) {
  if (const Status disabled = Disable(folder); !disabled.ok() &&
                                               disabled.code() != Code::kNotFound &&
                                               disabled.code() != Code::kUnavailable) {
    PrintError("kvfs leave", disabled.message() + "; run `kvfs disable " + folder + "`");
  }
  KVFS_RETURN_IF_ERROR(ClearPlace(folder).Annotate("your files are in " + copy));
  KVFS_RETURN_IF_ERROR(MoveFolder(copy, folder));
  KVFS_RETURN_IF_ERROR(ForgetDataDirectory(folder));
  const std::string left = data_directory + ".left";
  PrintLine(folder + " now holds plain files");
  PrintLine("the store, with its history and snapshots, is in " +
            (MoveFolder(data_directory, left).ok() ? left : data_directory) +
            "; delete it when you no longer need it");
  return Status::Ok();
}

}  // namespace

Status Leave(const LeaveFlags& flags) {
  KVFS_ASSIGN_OR_RETURN(const std::string folder, ResolvedPath(flags.mountpoint));
  MountPlaces hidden{.mountpoint = HiddenBeside(folder, "leave"), .data_directory = {}};
  const std::string copy = HiddenBeside(folder, "plain");
  if (!IsMounted(folder) && !PathExists(hidden.mountpoint)) {
    return Status::NotFound(folder +
                            " is not the mount point of a kvfs filesystem; mount it first");
  }
  KVFS_ASSIGN_OR_RETURN(const auto lock, LockBeside(folder));
  KVFS_RETURN_IF_ERROR(TakeAwayDeadMounts(hidden.mountpoint));  // of a run that was killed
  std::vector<std::string> words;
  uint64_t bytes = 0;
  bool was_connected = true;
  if (IsMounted(folder)) {
    KVFS_ASSIGN_OR_RETURN(hidden.data_directory, LocateStore(folder));
    KVFS_ASSIGN_OR_RETURN(DaemonOptions options, AskForOptions(hidden.data_directory));
    if (options.contains("cluster") &&
        (options["local_first"] != "true" || options["key"].empty())) {
      return Status::InvalidArgument(folder +
                                     " belongs to a cluster of servers; copy the files with `cp "
                                     "-a`, and see `kvfs-admin leave --help`");
    }
    KVFS_ASSIGN_OR_RETURN(const auto key, OwnKeyAmongOthers(hidden.data_directory));
    const Status handed = key.has_value() ? HandOver(hidden.data_directory) : Status::Ok();
    was_connected = handed.ok();
    if (!flags.force) {
      KVFS_RETURN_IF_ERROR(handed);
      KVFS_RETURN_IF_ERROR(CheckNothingStranded(hidden.data_directory));
    }
    KVFS_ASSIGN_OR_RETURN(bytes, CheckRoomFor(folder, copy));
    words = SplitOptionList(options[kGivenOptions]);
    KVFS_RETURN_IF_ERROR(RememberDataDirectory(folder, hidden.data_directory));
    KVFS_RETURN_IF_ERROR(MakeDirectories(hidden.mountpoint));
    if (Status unmounted = Umount(folder, {.is_remount = true}); !unmounted.ok()) {
      rmdir(hidden.mountpoint.c_str());
      return unmounted;
    }
  } else {
    KVFS_ASSIGN_OR_RETURN(hidden.data_directory, IsMounted(hidden.mountpoint)
                                                     ? LocateStore(hidden.mountpoint)
                                                     : RecallDataDirectory(folder));
  }
  // Without the mount point, a program that writes by path gets an error, and not a bare directory.
  Status status = ClearPlace(folder);
  if (status.ok() && !IsMounted(hidden.mountpoint)) {
    status = RunMountCommand(hidden, words);
  }
  status = status.ok() ? CopyAndResign(hidden, copy, bytes, flags.force, was_connected) : status;
  if (IsMounted(hidden.mountpoint)) {
    KVFS_RETURN_IF_ERROR(Umount(hidden.mountpoint, {.force = true, .is_remount = true}));
  }
  if (status.ok()) {
    status = PutInPlace(folder, copy, hidden.data_directory);
  } else {
    std::error_code error;
    std::filesystem::remove_all(copy, error);  // the next run uses what stays
    Status again = ClearPlace(folder);
    again = again.ok() ? MakeDirectories(folder) : again;
    again = again.ok() ? RunMountCommand({folder, hidden.data_directory}, words) : again;
    status = {status.code(), status.message() + "\n" +
                                 (again.ok() ? folder + " is mounted as before."
                                             : "Your files are in the store. Empty " + folder +
                                                   ", and run `kvfs mount` on it.")};
  }
  rmdir(hidden.mountpoint.c_str());
  return status;
}

}  // namespace kvfs::tools
