// Which store a command of kvfs-admin is about.
#pragma once

#include <string>
#include <vector>

#include "kvcore/base/status.h"

namespace kvfs::tools {

// What the user named, as a data directory: that of the mount in which `named` lies, or `named`
// itself. Nothing named: the mount of the working directory, else the only kvfs mount there is,
// else the default directory.
Result<std::string> LocateStore(const std::string& named);

// Whether naming nothing would leave a choice.
bool IsOutsideOfSeveralMounts();
// The mount points of the filesystems that this user has mounted, each once.
std::vector<std::string> OwnMountPoints();

// The data directory behind a file of a mount. InvalidArgument if the path is in no kvfs mount.
Result<std::string> StoreOfFile(const std::string& path);

// "/a/b" of a canonical path below a mount point; "/" of one itself.
std::string PathInMount(const std::string& path);
// The mount point that a canonical path lies below.
std::string MountPointOf(const std::string& path);

// A path on a mount, which need not exist.
struct MountedPath {
  std::string path;
  std::string mountpoint;
  std::string data_directory;
};
// A final symbolic link is followed if `follows_link`, or if it lies outside all mounts.
Result<MountedPath> LocatePath(const std::string& given, bool follows_link);
// Returns the root of the mount in which `named` lies; if that is empty, of the current or only one.
Result<MountedPath> LocateMount(const std::string& named);

}  // namespace kvfs::tools
