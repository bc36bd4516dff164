#include "tools/admin/connect/writable.h"

#include <sys/statvfs.h>

namespace kvfs::tools {

Status CheckMountIsWritable(const std::string& mountpoint) {
  struct statvfs mount{};
  // If the mount does not answer, the command's own request gives the better message.
  if (statvfs(mountpoint.c_str(), &mount) == 0 && (mount.f_flag & ST_RDONLY) != 0) {
    return Status::ReadOnly(mountpoint +
                            " is read-only on this machine, so nothing was changed; run the "
                            "command where the folder is writable");
  }
  return Status::Ok();
}

}  // namespace kvfs::tools
