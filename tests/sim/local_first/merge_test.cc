// What a machine shows while its changes are being merged.
#include "tests/sim/local_first/machines_test_support.h"

namespace kvfs::sim {
namespace {

TEST_F(LocalFirst, OwnFilesStayReachableThroughoutAMerge) {
  for (const char* const name : {"removed", "x", "y"}) {
    MakeDirectory(kA, name);
  }
  Write(kA, "deleted", "base");
  Sleep(5 * kSecond);
  Isolate(kA);
  Sleep(3 * kSecond);
  const std::array paths{"deleted", "removed/f", "y/x/f"};
  ASSERT_EQ(Try(kA, &SimFiles::Rename, "x", "y/x"), 0);
  for (const char* const path : paths) {
    Write(kA, path, "own");
  }
  Sleep(kSecond);
  ASSERT_TRUE(nodes_.Run(mounts_[kB].vfs->Unlink(fs::kRootIno, "deleted")).ok());
  ASSERT_TRUE(nodes_.Run(mounts_[kB].vfs->RemoveDirectory(fs::kRootIno, "removed")).ok());
  ASSERT_EQ(Try(kB, &SimFiles::Rename, "y", "x/y"), 0);
  SetRoundTrip(40 * kMilli);
  bus().MendAll();
  for (const int64_t end = Now() + 10 * kSecond; Now() < end; Sleep(10 * kMilli)) {
    for (const char* const path : paths) {
      ASSERT_EQ(Read(kA, path), "own") << path;
    }
  }
  EXPECT_THAT(Names(kB), ElementsAre("deleted", "removed", "y"));
}

TEST_F(LocalFirst, OwnFileStaysReachableWhenEachSideRemovesOneOfItsNames) {
  Write(kA, "f", "base");
  ASSERT_TRUE(nodes_.Run(mounts_[kA].vfs->Link(Find(kA, "f"), fs::kRootIno, "g")).ok());
  Sleep(5 * kSecond);
  Isolate(kA);
  Sleep(3 * kSecond);
  Write(kA, "f", "own");
  ASSERT_EQ(Try(kA, &SimFiles::Unlink, "g"), 0);
  ASSERT_EQ(Try(kB, &SimFiles::Unlink, "f"), 0);
  SetRoundTrip(40 * kMilli);
  bus().MendAll();
  for (const int64_t end = Now() + 10 * kSecond; Now() < end; Sleep(10 * kMilli)) {
    ASSERT_THAT(Names(kA), ::testing::SizeIs(1));
  }
  EXPECT_EQ(Read(kB, *Names(kA).begin()), "own");
}

TEST_F(LocalFirst, OwnFileStaysReachableWhenMovedIntoADirectoryThatWasRemovedHere) {
  MakeDirectory(kA, "d");
  Write(kA, "f", "base");
  Sleep(5 * kSecond);
  Isolate(kA);
  Sleep(3 * kSecond);
  Write(kA, "f", "own");
  ASSERT_EQ(Try(kA, &SimFiles::RemoveDirectory, "d"), 0);
  ASSERT_EQ(Try(kB, &SimFiles::Rename, "f", "d/f"), 0);
  SetRoundTrip(40 * kMilli);
  bus().MendAll();
  for (const int64_t end = Now() + 10 * kSecond; Now() < end; Sleep(10 * kMilli)) {
    ASSERT_TRUE(Read(kA, "f") == "own" || Read(kA, "d/f") == "own");
  }
}

}  // namespace
}  // namespace kvfs::sim
