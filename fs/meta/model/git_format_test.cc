#include "fs/meta/model/git_format.h"

#include <gtest/gtest.h>
#include "fs/meta/model/git_format_test_support.h"

namespace kvfs::fs::git {
namespace {

TEST(GitFormat, DigestCoversOnlyWhatIsStaged) {
  const auto digest = DigestOfIndex(TestIndex('a', '0'));
  ASSERT_TRUE(digest.has_value());
  EXPECT_EQ(DigestOfIndex(TestIndex('a', '1')), digest);
  EXPECT_NE(DigestOfIndex(TestIndex('b', '0')), digest);
  const auto extended = [](const Bytes& name) {
    Bytes index = TestIndex('a', '0');
    return DigestOfIndex(index.insert(index.size() - 20, name + Bytes("\0\0\0\1x", 5)));
  };
  EXPECT_EQ(extended("TREE"), digest);
  EXPECT_TRUE(extended("REUC").has_value());
  EXPECT_NE(extended("REUC"), digest);
}

TEST(GitFormat, TruncatedIndexHasNoDigest) {
  const Bytes index = TestIndex('a', '0');
  for (size_t size = 0; size < index.size(); ++size) {
    EXPECT_FALSE(DigestOfIndex(index.substr(0, size)).has_value()) << size;
  }
}

TEST(GitFormat, ReflogBeginsWithTwoObjectIds) {
  EXPECT_TRUE(IsReflog(Bytes(40, '0') + " " + Bytes(40, 'a') + " Name\n"));
  EXPECT_FALSE(IsReflog(Bytes(40, 'a') + "  checksummed-file\n"));
}

}  // namespace
}  // namespace kvfs::fs::git
