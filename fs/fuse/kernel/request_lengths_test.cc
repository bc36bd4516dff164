#include "fs/fuse/kernel/request_lengths.h"

#include <gtest/gtest.h>
#include <linux/fuse.h>

namespace kvfs::fs {
namespace {

Bytes RequestOf(uint32_t pid, uint32_t opcode, uint32_t read_bytes = 0) {
  const fuse_in_header header{.opcode = opcode, .pid = pid};
  const fuse_read_in read{.size = read_bytes};
  return Bytes(reinterpret_cast<const char*>(&header), sizeof(header)) +
         Bytes(reinterpret_cast<const char*>(&read), sizeof(read));
}

TEST(RequestLengths, WaitingForTheDiskIsLongOnlyInCompany) {
  RequestLengths lengths;
  for (int i = 0; i < 100; ++i) {
    EXPECT_FALSE(lengths.IsLong(RequestOf(7, FUSE_LOOKUP)));
    EXPECT_FALSE(lengths.IsLong(RequestOf(0, FUSE_RELEASE)));
  }
  EXPECT_FALSE(lengths.IsLong(RequestOf(7, FUSE_FSYNC)));
  EXPECT_FALSE(lengths.IsLong(RequestOf(7, FUSE_READ, 4096)));
  EXPECT_TRUE(lengths.IsLong(RequestOf(7, FUSE_READ, 1u << 20)));
  EXPECT_TRUE(lengths.IsLong(RequestOf(7, FUSE_WRITE) + Bytes(1u << 20, 'x')));

  EXPECT_FALSE(lengths.IsLong(RequestOf(8, FUSE_LOOKUP)));
  EXPECT_TRUE(lengths.IsLong(RequestOf(7, FUSE_FSYNC)));
  EXPECT_TRUE(lengths.IsLong(RequestOf(7, FUSE_READ, 4096)));
}

}  // namespace
}  // namespace kvfs::fs
