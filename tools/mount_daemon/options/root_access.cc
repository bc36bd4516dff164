#include "tools/mount_daemon/options/root_access.h"

#include <unistd.h>

#include <fstream>
#include <string>

#include "tools/common/os/text_input.h"

namespace kvfs::tools {

// Accepts no more than fusermount3 does, which would otherwise refuse the mount.
bool SystemAllowsOthers() {
  std::ifstream file("/etc/fuse.conf");
  // It ignores a last line without a newline.
  for (std::string line; std::getline(file, line) && !file.eof();) {
    if (Trim(std::string_view(line).substr(0, line.find('#'))) == "user_allow_other") {
      return true;
    }
  }
  return false;
}

bool GetsAllowRoot(const MountOptions& options) {
  return geteuid() != 0 && !options.allow_other && !options.keeps_root_out && SystemAllowsOthers();
}

}  // namespace kvfs::tools
