#include <gtest/gtest.h>

#include "fs/model/conflict.h"

namespace kvfs::fs {
namespace {

TEST(ConflictMark, HasTheMachineOrElseAnId) {
  VersionStamp stamp;
  stamp.dot.epoch = 0xabc;
  EXPECT_EQ(ConflictName("a.txt", stamp, 1, 255),
            "a.conflict-00000abc-19700101T000000Z-00000001.txt");
  EXPECT_EQ(ConflictName("a.txt", stamp, 1, 255, "my-pc.lan/ $"),
            "a.conflict-my-pc_lan___-19700101T000000Z-00000001.txt");
}

TEST(ConflictMark, IsFoundWhateverTheMachineIsCalled) {
  for (const ByteView machine : {"", "x", "-20260131T235959Z-00000000-and-more"}) {
    const Bytes name = ConflictName("a.txt", {}, 1, 255, machine);
    EXPECT_EQ(LeadingConflictMark(ByteView(name).substr(1)), name.substr(1, name.size() - 5));
  }
  EXPECT_FALSE(LeadingConflictMark(".conflict-notes").has_value());
}

}  // namespace
}  // namespace kvfs::fs
