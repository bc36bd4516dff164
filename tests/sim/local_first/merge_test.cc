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

// B and C have made the same directories while apart, and all three list them during the merge.
class ListedMerge : public Household {
 protected:
  static constexpr size_t kDirectories = 30;

  void SetUp() override {
    Isolate(kA);
    Isolate(kB);
    Sleep(10 * kSecond);
    for (size_t i = 0; i < kDirectories; ++i) {
      for (const size_t machine : {kB, kC}) {
        MakeDirectory(machine, std::to_string(i));
        Write(machine, std::to_string(i) + "/" + std::to_string(machine), "text");
      }
    }
    SetRoundTrip(30 * kMilli);
    bus().MendAll();
  }

  void ExpectShortWaits() {
    nodes_.Run(ListEverywhere());
    EXPECT_LT(slowest_micros_, 10 * kMilli);
    for (const size_t machine : {kA, kB, kC}) {
      EXPECT_EQ(Names(machine).size(), kDirectories);
      EXPECT_THAT(Names(machine, "0"), ElementsAre("1", "2"));
    }
  }

 private:
  Task<void> KeepListing(SimFiles files) {
    for (const int64_t end = Now() + 20 * kSecond; Now() < end;) {
      const int64_t began = Now();
      const auto names = co_await files.List("");
      EXPECT_TRUE(names.ok());
      slowest_micros_ = std::max(slowest_micros_, Now() - began);
      co_await env::SleepFor(&nodes_.world().scheduler(), 100 * kMilli);
    }
  }
  Task<void> ListEverywhere() {
    std::vector<Task<void>> listers;
    for (const size_t machine : {kA, kB, kC}) {
      listers.push_back(KeepListing(Files(machine)));
    }
    for (Task<void>& lister : listers) {
      co_await lister;
    }
  }

  int64_t slowest_micros_ = 0;
};

TEST_F(ListedMerge, ListingsDoNotWait) { ExpectShortWaits(); }

TEST_F(ListedMerge, ListingsDoNotWaitBehindAHub) {
  CutBetween(kB, kC);
  ExpectShortWaits();
}

TEST_F(ListedMerge, UnionsCountOnce) {
  SetRoundTrip(150 * kMilli);
  Sleep(20 * kSecond);
  for (const size_t machine : {kA, kB, kC}) {
    EXPECT_EQ(Names(machine).size(), kDirectories);
    EXPECT_THAT(Names(machine, "0"), ElementsAre("1", "2"));
    EXPECT_EQ(nodes_.Run(mounts_[machine].vfs->GetAttr(fs::kRootIno))->nlink, 2 + kDirectories);
  }
}

}  // namespace
}  // namespace kvfs::sim
