#include "tools/mount/locked_home.h"

#include <gtest/gtest.h>

namespace kvfs::tools {
namespace {

TEST(LockedHome, OnlyMountsThatALoginUnlocksCount) {
  const auto encryption = [](const char* mountpoint, const char* type, const char* source) {
    return EncryptionOfMount({.mountpoint = mountpoint, .type = type, .source = source});
  };
  EXPECT_EQ(encryption("/home/al", "ecryptfs", "/home/.ecryptfs/al/.Private"), "ecryptfs");
  EXPECT_EQ(encryption("/home/al", "fuse.gocryptfs", "/home/al.cipher"), "fuse.gocryptfs");
  EXPECT_EQ(encryption("/home/al", "btrfs", "/dev/mapper/home-al"), "systemd-homed");
  EXPECT_EQ(encryption("/home", "ext4", "/dev/mapper/home-home"), "");
  EXPECT_EQ(encryption("/", "ext4", "/dev/mapper/luks-1234"), "");
}

}  // namespace
}  // namespace kvfs::tools
