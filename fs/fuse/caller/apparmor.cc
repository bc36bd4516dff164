#include "fs/fuse/caller/apparmor.h"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <fstream>
#include <string_view>

namespace kvfs::fs {

std::string AppArmorAdvice(const std::string& mountpoint) {
  constexpr auto kAllowed =
      std::to_array<std::string_view>({"/home/", "/media/", "/mnt/", "/run/user/", "/tmp/"});
  const std::string profile = "/etc/apparmor.d/fusermount3";
  const std::string directory = mountpoint + "/";
  // Only root may read which profiles are loaded. Root does not mount through fusermount3.
  const bool is_confined = geteuid() != 0 && access(profile.c_str(), F_OK) == 0 &&
                           std::ifstream("/sys/module/apparmor/parameters/enabled").get() == 'Y';
  if (!is_confined || access(mountpoint.c_str(), W_OK) != 0 ||
      std::ranges::any_of(kAllowed, [&](auto prefix) { return directory.starts_with(prefix); })) {
    return "";
  }
  return "\nAppArmor's profile for fusermount3 allows mount points only below your home, /mnt, "
         "/media, /run/user and /tmp. Mount there, or add these lines to "
         "/etc/apparmor.d/local/fusermount3 and run `sudo apparmor_parser -r " +
         profile + "`:\n  mount fstype=fuse.kvfs -> \"" + directory + "\",\n  umount \"" +
         directory + "\",";
}

}  // namespace kvfs::fs
