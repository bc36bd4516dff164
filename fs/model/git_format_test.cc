#include "fs/model/git_format.h"

#include <gtest/gtest.h>
#include "fs/model/git_format_test_support.h"
#include "kvcore/base/coding.h"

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

TEST(GitFormat, SplitIndexHasTheDigestOfItsEntries) {
  using std::string_literals::operator""s;
  const Bytes none = "\0\0\0\0\0\0\0\0\0\0\0\0"s;
  const Bytes first = "\0\0\0\1\0\0\0\2\0\0\0\2\0\0\0\0\0\0\0\0\0\0\0\1\0\0\0\0"s;
  const auto split = [](Bytes index, const Bytes& bitmaps) {
    Bytes link = "link";
    PutBigEndian32(&link, static_cast<uint32_t>(20 + bitmaps.size()));
    return index.insert(index.size() - 20, link + Bytes(20, '\x11') + bitmaps);
  };
  const Bytes shared = TestIndex('a', '0');
  const Bytes empty = "DIRC\0\0\0\2\0\0\0\0"s + Bytes(20, '0');
  Bytes nameless = TestIndex('b', '1');
  nameless.replace(nameless.size() - 23, 2, 2, '\0');

  EXPECT_EQ(SharedIndexName(shared), std::nullopt);
  EXPECT_EQ(SharedIndexName(split(empty, "")), "sharedindex." + Bytes(40, '1'));
  EXPECT_EQ(DigestOfIndex(split(empty, none + none)), std::nullopt) << "without the shared index";
  EXPECT_EQ(DigestOfIndex(split(empty, none + none), shared), DigestOfIndex(shared));
  EXPECT_EQ(DigestOfIndex(split(empty, first + none), shared), DigestOfIndex(empty));
  EXPECT_EQ(DigestOfIndex(split(empty, none + first), shared), std::nullopt) << "no replacement";
  const auto changed = DigestOfIndex(TestIndex('b', '0'));
  EXPECT_EQ(DigestOfIndex(split(nameless, none + first), shared), changed);
  EXPECT_EQ(DigestOfIndex(split(TestIndex('b', '1'), none + none), shared), changed);
}

TEST(GitFormat, DigestIsTheOneThatEarlierReleasesHaveStored) {
  EXPECT_EQ(ToHex(DigestOfIndex(TestIndex('a', '0')).value_or(Bytes())),
            "0d98c5f58e04d34e790cc25b2ee3ef01d937e9e7c74b9a8b7d9d152728684d5c");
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
