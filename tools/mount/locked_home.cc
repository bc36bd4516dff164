#include "tools/mount/locked_home.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <filesystem>

namespace kvfs::tools {

std::string EncryptionUntilLogin(const std::string& path) {
  std::filesystem::path existing = path;
  struct statx attr{};
  while (statx(AT_FDCWD, existing.c_str(), 0, 0, &attr) != 0 && existing.has_relative_path()) {
    existing = existing.parent_path();
  }
  if ((attr.stx_attributes & STATX_ATTR_ENCRYPTED) != 0) {
    return "fscrypt";
  }
  std::error_code error;  // an empty result is on no mount
  const auto mount = MountOf(ReadMounts(), std::filesystem::canonical(existing, error).string());
  return mount.has_value() ? EncryptionOfMount(*mount) : "";
}

std::string EncryptionOfMount(const MountEntry& mount) {
  for (const char* const type : {"ecryptfs", "fuse.cryfs", "fuse.encfs", "fuse.gocryptfs"}) {
    if (mount.type == type) {
      return type;
    }
  }
  // Most encrypted disks are unlocked at boot. These two tools are known by their device names.
  const std::string user = std::filesystem::path(mount.mountpoint).filename();
  if (mount.source == "/dev/mapper/home-" + user && user != "home") {
    return "systemd-homed";
  }
  return mount.source.starts_with("/dev/mapper/_") ? "pam_mount" : "";
}

}  // namespace kvfs::tools
