#include "tools/mount_daemon/options/mount_checks.h"

#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>

#include "tools/common/os/mounts.h"
#include "tools/common/os/paths.h"
#include "tools/common/os/process.h"
#include "tools/mount_daemon/options/folder_mark.h"
#include "tools/mount_daemon/options/option_words.h"
#include "tools/mount_daemon/options/store_places.h"

namespace kvfs::tools {
namespace {

constexpr int kMostDeadMounts = 8;  // on each other

// A daemon that died leaves a mount where everything answers ENOTCONN (or, if it was aborted,
// ECONNABORTED); but stat(2) may still be answered by the kernel from memory, so ask for what it
// does not remember.
bool IsDead(const std::string& mountpoint) {
  struct statfs space {};
  return statfs(mountpoint.c_str(), &space) != 0 && (errno == ENOTCONN || errno == ECONNABORTED);
}

}  // namespace

Status TakeAwayDeadMounts(const std::string& mountpoint) {
  for (int round = 0; IsDead(mountpoint); ++round) {
    auto entry = MountAt(ReadMounts(), mountpoint);
    if (!entry.has_value()) {
      continue;  // somebody else has just taken it away
    }
    if (!entry->is_kvfs()) {
      return Status::Busy(mountpoint + " has a disconnected mount of another filesystem (" +
                          entry->type + "); unmount it first: umount -l " + mountpoint);
    }
    Status status = UnmountLazily(mountpoint);
    if (!status.ok() && round >= kMostDeadMounts) {
      return status;
    }
  }
  return Status::Ok();
}

Status CheckLeftByDeadDaemon(const MountPlaces& places) {
  const auto entry = MountAt(ReadMounts(), places.mountpoint);
  if (!entry.has_value() || !entry->is_kvfs()) {
    return Status(Code::kConflict, places.mountpoint + " was unmounted while the daemon was down");
  }
  if (!IsDead(places.mountpoint)) {
    return Status(Code::kConflict,
                  places.mountpoint + " was mounted again while the daemon was down");
  }
  return Status::Ok();
}

Status KeepOneDeadMount(const MountPlaces& places) {
  for (int round = 0; round < kMostDeadMounts; ++round) {
    KVFS_RETURN_IF_ERROR(CheckLeftByDeadDaemon(places));
    const auto mounts = ReadMounts();
    const auto dead = std::count_if(mounts.begin(), mounts.end(), [&](const MountEntry& entry) {
      return entry.mountpoint == places.mountpoint && entry.is_kvfs();
    });
    if (dead <= 1) {
      break;
    }
    KVFS_RETURN_IF_ERROR(UnmountLazily(places.mountpoint));
  }
  return Status::Ok();
}

Status CheckMountpoint(const MountPlaces& places, bool may_be_nonempty) {
  const std::string& mountpoint = places.mountpoint;
  struct stat attr {};
  if (stat(mountpoint.c_str(), &attr) != 0) {
    if (errno == ENOENT) {
      return Status::NotFound("the mount point " + mountpoint +
                              " does not exist; create it first: mkdir -p " + mountpoint);
    }
    return ErrnoStatus("cannot access the mount point " + mountpoint, errno);
  }
  if (!S_ISDIR(attr.st_mode)) {
    return Status::InvalidArgument("the mount point " + mountpoint + " is not a directory");
  }
  if (auto entry = MountAt(ReadMounts(), mountpoint); entry.has_value() && entry->is_kvfs()) {
    return Status::Busy(mountpoint + " is already in use: " + entry->source +
                        " is mounted there; unmount it first: kvfs umount " + mountpoint);
  }
  if (!may_be_nonempty && !IsMarkedFor(mountpoint, places.data_directory)) {
    KVFS_ASSIGN_OR_RETURN(const auto names, BareFolder(mountpoint).Strays());
    if (!names.empty()) {
      KVFS_RETURN_IF_ERROR(CheckIsNotRemembered(mountpoint).Annotate("the mount point is not empty"));
      return Status::InvalidArgument(
          "the mount point " + mountpoint +
          " is not empty, and the mount would hide its files. To bring them into kvfs, use `kvfs "
          "adopt` or `kvfs join --adopt`; otherwise choose "
          "another directory, or pass -o nonempty");
    }
  }
  return Status::Ok();
}

Status UnmountLazily(const std::string& mountpoint) {
  if (geteuid() == 0) {
    return umount2(mountpoint.c_str(), MNT_DETACH | UMOUNT_NOFOLLOW) == 0
               ? Status::Ok()
               : ErrnoStatus("cannot unmount " + mountpoint, errno);
  }
  const Outcome outcome = RunCommand({"fusermount3", "-u", "-z", "-q", mountpoint});
  return outcome.exit_code == 0
             ? Status::Ok()
             : Status::IoError("cannot unmount " + mountpoint + ": " + outcome.output);
}

Status AnchorPaths(std::vector<std::string>* words) {
  std::erase_if(*words, [](const std::string& word) { return OptionName(word) == "data"; });
  for (std::string& word : *words) {
    const std::string name(OptionName(word));
    if (name == "key" || name == "allow" || name == "encryption_key") {
      KVFS_ASSIGN_OR_RETURN(const std::string path, CanonicalPath(word.substr(name.size() + 1)));
      word = name + "=" + path;
    }
  }
  return Status::Ok();
}

Status CheckApart(const MountPlaces& places) {
  if (IsWithin(places.data_directory, places.mountpoint)) {
    return Status::InvalidArgument(
        "the data directory " + places.data_directory + " is inside the mount point " +
        places.mountpoint +
        ", so the mount would hide its own data; choose another directory with --data");
  }
  if (IsWithin(places.mountpoint, places.data_directory)) {
    return Status::InvalidArgument("the mount point " + places.mountpoint +
                                   " is inside the data directory " + places.data_directory +
                                   ", which is reserved for kvfs's own files; choose another mount "
                                   "point, or another directory with --data");
  }
  return Status::Ok();
}

Status CheckHoldsNoStore(const std::string& directory) {
  std::error_code error;
  if (std::filesystem::exists(directory + "/FORMAT", error)) {
    return Status::InvalidArgument("the directory " + directory +
                                   " holds a store, but a mount with --peers needs a directory of "
                                   "its own for its log; choose another with --data");
  }
  return Status::Ok();
}

Result<MountPlaces> LocateMount(const std::string& mountpoint, const MountOptions& options) {
  MountPlaces places;
  KVFS_ASSIGN_OR_RETURN(places.mountpoint, CanonicalPath(mountpoint));
  KVFS_RETURN_IF_ERROR(TakeAwayDeadMounts(places.mountpoint));
  // The kernel mounts on what a link points to.
  KVFS_ASSIGN_OR_RETURN(places.mountpoint, ResolvedPath(places.mountpoint));
  KVFS_RETURN_IF_ERROR(TakeAwayDeadMounts(places.mountpoint));
  std::string data = options.data;
  if (data.empty() && options.peers.empty()) {
    KVFS_ASSIGN_OR_RETURN(const ChosenStore chosen,
                          ChooseStore(places.mountpoint, options.caller == Caller::kFstab));
    data = chosen.path;
    places.default_owner = chosen.default_owner;
  } else if (data.empty()) {
    KVFS_ASSIGN_OR_RETURN(data, DefaultDataDirectory(geteuid()));
    data += "-mounts/" + EscapedPath(places.mountpoint);
  }
  KVFS_ASSIGN_OR_RETURN(places.data_directory, ResolvedPath(data));
  KVFS_RETURN_IF_ERROR(CheckApart(places));
  if (!options.peers.empty()) {
    KVFS_RETURN_IF_ERROR(CheckHoldsNoStore(places.data_directory));
  }
  return places;
}

Result<MountPlaces> PrepareMount(const std::string& mountpoint, const MountOptions& options) {
  KVFS_ASSIGN_OR_RETURN(MountPlaces places, LocateMount(mountpoint, options));
  KVFS_RETURN_IF_ERROR(CheckMountpoint(places, options.nonempty));
  return places;
}

}  // namespace kvfs::tools
