#include "tools/admin/connect/locate.h"

#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <optional>
#include <vector>

#include "tools/admin/connect/no_daemon.h"
#include "tools/common/os/mounts.h"
#include "tools/common/os/paths.h"
#include "tools/common/os/process.h"
#include "tools/common/server/admin_channel.h"

namespace kvfs::tools {
namespace {

// As fs/fuse/kernel/fuse_options.h has it; kvfs-admin does not link FUSE.
constexpr char kDataXattr[] = "user.kvfs.data";
constexpr size_t kMaxPath = 4096;

std::optional<std::string> DataXattr(const std::string& path) {
  std::array<char, kMaxPath> value;
  const ssize_t size = lgetxattr(path.c_str(), kDataXattr, value.data(), value.size());
  return size > 0 ? std::optional(std::string(value.data(), static_cast<size_t>(size)))
                  : std::nullopt;
}

// Returns the kvfs mount that a path lies in as it is written, without touching any mount.
std::optional<MountEntry> KvfsMountOf(const std::vector<MountEntry>& mounts,
                                      const std::string& path) {
  const Result<std::string> absolute = AbsolutePath(path);
  auto mount = absolute.ok() ? MountOf(mounts, *absolute) : std::nullopt;
  return mount.has_value() && mount->is_kvfs() ? mount : std::nullopt;
}

// Replaces the error of an access to `path` if the cause is that its mount's daemon has died.
Status BlameDeadDaemon(const std::string& path, const Status& error) {
  const auto mount = KvfsMountOf(ReadMounts(), path);
  const bool is_dead = mount.has_value() &&
                       lgetxattr(mount->mountpoint.c_str(), kDataXattr, nullptr, 0) < 0 &&
                       (errno == ENOTCONN || errno == ECONNABORTED);
  return is_dead ? Status::IoError(DeadMountText(*mount)) : error;
}

Result<std::string> LocateNamedStore(const std::vector<MountEntry>& mounts,
                                     const std::string& named) {
  const Result<std::string> path = ResolvedPath(named);
  if (!path.ok()) {
    return BlameDeadDaemon(named, path.status());
  }
  const auto mount = KvfsMountOf(mounts, *path);
  // A data directory, such as a checkpoint, can itself lie on a mount.
  if (!mount.has_value() || (mount->mountpoint != *path && IsDataDirectory(*path))) {
    return *path;
  }
  if (access(path->c_str(), F_OK) != 0 && errno == ENOENT) {
    return ErrnoStatus("cannot access " + *path, ENOENT);
  }
  return StoreOfFile(mount->mountpoint);
}

// Returns each filesystem once. A bind mount repeats one, and so does the dead mount that a
// crashed daemon leaves below its successor's.
std::vector<MountEntry> VisibleFilesystems(const std::vector<MountEntry>& mounts) {
  std::vector<MountEntry> visible;
  for (const MountEntry& mount : mounts) {
    if (mount.is_kvfs() && MountAt(mounts, mount.mountpoint)->device_minor == mount.device_minor &&
        std::ranges::count(visible, mount.device_minor, &MountEntry::device_minor) == 0) {
      visible.push_back(mount);
    }
  }
  return visible;
}

}  // namespace

Result<std::string> StoreOfFile(const std::string& path) {
  struct stat attr {};
  if (lstat(path.c_str(), &attr) != 0) {
    return BlameDeadDaemon(path, ErrnoStatus("cannot access " + path, errno));
  }
  if (auto data = DataXattr(path)) {
    return *data;
  }
  // The kernel asks for no user attribute of symbolic links and special files: their directory
  // lies in the same mount.
  const size_t slash = path.find_last_of('/');
  const std::string parent = slash == std::string::npos ? "." : path.substr(0, slash + 1);
  struct stat above {};
  if (!S_ISREG(attr.st_mode) && !S_ISDIR(attr.st_mode) && stat(parent.c_str(), &above) == 0 &&
      above.st_dev == attr.st_dev) {
    if (auto data = DataXattr(parent)) {
      return *data;
    }
  }
  return BlameDeadDaemon(path, Status::InvalidArgument(path + " is not on a kvfs mount"));
}

std::string PathInMount(const std::string& path) {
  const auto mount = MountOf(ReadMounts(), path);
  if (!mount.has_value() || mount->mountpoint == path) {
    return "/";
  }
  return mount->mountpoint == "/" ? path : path.substr(mount->mountpoint.size());
}

std::string MountPointOf(const std::string& path) {
  const auto mount = MountOf(ReadMounts(), path);
  return mount.has_value() ? mount->mountpoint : "/";
}

Result<std::string> LocateStore(const std::string& named) {
  const std::vector<MountEntry> mounts = ReadMounts();
  if (!named.empty()) {
    return LocateNamedStore(mounts, named);
  }
  if (const auto here = KvfsMountOf(mounts, ".")) {
    return StoreOfFile(here->mountpoint);
  }
  const std::vector<MountEntry> ours = VisibleFilesystems(mounts);
  if (ours.size() == 1) {
    return StoreOfFile(ours[0].mountpoint);
  }
  if (ours.size() > 1) {
    std::string list;
    for (const MountEntry& mount : ours) {
      list += "\n  " + mount.mountpoint + " (" + mount.source + ")";
    }
    const std::string how =
        OwnProgram().ends_with("/kvfs-admin") ? "pass --data MOUNTPOINT" : "pass its mount point";
    return Status::InvalidArgument(
        "several kvfs filesystems are mounted; run the command inside one, or " + how + ":" + list);
  }
  // Of /etc/kvfs/kvfsd.toml: where nothing is mounted, the node that runs here is meant.
  constexpr char kNodeDirectory[] = "/var/lib/kvfsd/node";
  if (ConnectInDirectory(kNodeDirectory).ok()) {
    return std::string(kNodeDirectory);
  }
  return DefaultDataDirectory(geteuid());
}

Result<MountedPath> LocateMount(const std::string& named) {
  std::string path = named;
  if (path.empty()) {
    KVFS_RETURN_IF_ERROR(LocateStore("").status());  // it says what to do about several mounts
    const std::vector<MountEntry> mounts = ReadMounts();
    const std::vector<MountEntry> visible = VisibleFilesystems(mounts);
    if (visible.empty()) {
      return Status::NotFound("no kvfs filesystem is mounted");
    }
    path = KvfsMountOf(mounts, ".").value_or(visible.front()).mountpoint;
  }
  KVFS_ASSIGN_OR_RETURN(MountedPath place, LocatePath(path, /*follows_link=*/true));
  place.path = place.mountpoint;
  return place;
}

bool IsOutsideOfSeveralMounts() {
  const std::vector<MountEntry> mounts = ReadMounts();
  return !KvfsMountOf(mounts, ".").has_value() && VisibleFilesystems(mounts).size() > 1;
}

std::vector<std::string> OwnMountPoints() {
  std::vector<std::string> mountpoints;
  for (const MountEntry& mount : VisibleFilesystems(ReadMounts())) {
    if (mount.user == geteuid()) {
      mountpoints.push_back(mount.mountpoint);
    }
  }
  return mountpoints;
}

Result<MountedPath> LocatePath(const std::string& given, bool follows_link) {
  if (given.empty()) {
    return Status::InvalidArgument("the path is empty");
  }
  KVFS_ASSIGN_OR_RETURN(const std::string path, follows_link || given.ends_with('/')
                                                    ? ResolvedPath(given)
                                                    : CanonicalPath(given));
  const std::string mountpoint = MountPointOf(path);
  const Result<std::string> data = StoreOfFile(mountpoint);
  if (data.status().code() == Code::kInvalidArgument) {
    return follows_link ? Status::InvalidArgument(given + " is not on a kvfs mount")
                        : LocatePath(given, true);
  }
  KVFS_RETURN_IF_ERROR(data.status());
  return MountedPath{path, mountpoint, *data};
}

}  // namespace kvfs::tools
