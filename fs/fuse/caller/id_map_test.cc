#include "fs/fuse/caller/id_map.h"

#include <gtest/gtest.h>

namespace kvfs::fs {
namespace {

TEST(IdMapTest, EveryIdComesBack) {
  for (const IdPair pair : {IdPair{1001, 1000}, IdPair{0, 1000}, IdPair{1000, 0}, IdPair{7, 7}}) {
    for (const uint32_t id : {0U, 7U, 1000U, 1001U, 65'534U, kUnusedId}) {
      EXPECT_EQ(pair.ToLocal(pair.ToStored(id)), id);
    }
    EXPECT_EQ(pair.ToStored(pair.local), pair.stored);
    EXPECT_EQ(pair.ToStored(33), 33);
  }
}

TEST(IdMapTest, BystanderDoesNotBecomeRoot) {
  const IdPair root_joined{.local = 0, .stored = 1000};
  EXPECT_EQ(root_joined.ToStored(1000), kUnusedId);
  EXPECT_EQ(root_joined.ToLocal(0), kUnusedId);
}

TEST(IdMapTest, ParsesWhatItFormatsAndNothingElse) {
  const IdMap map{.user = {1001, 0}, .group = {100, 1000}};
  EXPECT_EQ(FormatIdMap(map), "1001:100/0:1000");
  EXPECT_EQ(ParseIdMap(FormatIdMap(map)), map);
  EXPECT_EQ(ParseIdMap(FormatIdMap({})), IdMap());
  for (const char* text : {"", "1:2", "1:2/3", "1:2/3:4:5", "-1:2/3:4", "bob:2/3:4",
                           "4294967294:2/3:4", "1:2/3:4294967296"}) {
    EXPECT_FALSE(ParseIdMap(text).has_value()) << text;
  }
}

}  // namespace
}  // namespace kvfs::fs
