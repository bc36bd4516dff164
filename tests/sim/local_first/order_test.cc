// The order in which machines see each other's commits, and conflicts between them.
#include "tests/sim/local_first/machines_test_support.h"

namespace kvfs::sim {
namespace {

// ---- Order ----

TEST_F(LocalFirst, PeerNeverHasWhatTheAuthorLosesInPowerFailure) {
  Write(kA, "f", "sent");
  ASSERT_TRUE(Within(kSecond, [&] { return Read(kB, "f") == "sent"; }));
  nodes_.CutPower(kA);
  Isolate(kA);
  Boot(kA);
  EXPECT_EQ(Read(kA, "f"), "sent");
}

TEST_F(LocalFirst, RecordOnOneDiskIsNotMerged) {
  MakeDirectory(kA, "from");
  MakeDirectory(kA, "to");
  Write(kA, "from/f", "moved");
  Sleep(10 * kSecond);
  bus().SetFilter([](const env::Message& message) {
    return message.from != kA + 1 || message.lane != env::Lane::kBulk;
  });
  EXPECT_EQ(Try(kA, &SimFiles::Rename, "from/f", "to/f"), 0);
  Sleep(10 * kSecond);
  EXPECT_THAT(Names(kQuorum, "from"), ElementsAre("f"));
  nodes_.Kill(kA);
  nodes_.LoseDisk(kA);
  Heal();
  for (const size_t machine : {kB, kC, kQuorum}) {
    EXPECT_THAT(Names(machine, "from"), ElementsAre("f"));
    EXPECT_THAT(Names(machine, "to"), IsEmpty());
  }
}

TEST_F(LocalFirst, PeersFinishRenameAfterAuthorLosesItsDisk) {
  MakeDirectory(kA, "from");
  MakeDirectory(kA, "to");
  Write(kA, "from/f", "moved");
  Sleep(10 * kSecond);
  CutBetween(kA, kC);
  EXPECT_EQ(Try(kA, &SimFiles::Rename, "from/f", "to/f"), 0);
  ASSERT_TRUE(Within(kSecond, [&] { return Read(kB, "to/f") == "moved"; }));
  nodes_.Kill(kA);
  nodes_.LoseDisk(kA);
  Sleep(20 * kSecond);
  EXPECT_FALSE(JournalOf(kC).HasUnmergedRecords());
  for (const size_t machine : {kB, kC, kQuorum}) {
    EXPECT_THAT(Names(machine, "from"), IsEmpty());
    EXPECT_EQ(Read(machine, "to/f"), "moved");
  }
}

TEST_F(LocalFirst, RemovalIsAppliedAfterTheCreationThatItSaw) {
  CutBetween(kA, kC);
  Write(kA, "f", "short-lived");
  ASSERT_TRUE(Within(kSecond, [&] { return Read(kB, "f") == "short-lived"; }));
  EXPECT_EQ(Try(kB, &SimFiles::Unlink, "f"), 0);
  Write(kB, "after", "the removal");
  ASSERT_TRUE(Within(kSecond, [&] { return Read(kC, "after") == "the removal"; }));
  EXPECT_EQ(Read(kC, "f"), no_file_);
  Heal();
  for (const size_t machine : {kA, kB, kC, kQuorum}) {
    EXPECT_THAT(Names(machine), ElementsAre("after"));
  }
}

TEST_F(LocalFirst, MachineShowsNothingThatItsStreamHasNotBrought) {
  MakeDirectory(kA, "objects");
  MakeDirectory(kA, "refs");
  Sleep(10 * kSecond);
  HoldBackStream(kC);
  Write(kA, "objects/1", "object");
  Write(kA, "refs/main", "1");
  AwaitMerge(kA);
  Sleep(20 * kSecond);
  EXPECT_EQ(Read(kQuorum, "refs/main"), "1");
  EXPECT_EQ(Read(kC, "refs/main"), no_file_);
  Heal();
  EXPECT_TRUE(Within(60 * kSecond, [&] { return Read(kC, "refs/main") == "1"; }));
}

// ---- Quorum mounts beside ----

TEST_F(LocalFirst, QuorumReadShowsWhatMajorityHolds) {
  mounts_[kA].local_first_options.sync_majority = true;
  nodes_.Run(mounts_[kA].Stop());
  Mount(kA);
  MakeDirectory(kA, "d");
  Write(kA, "d/f", "just now");
  EXPECT_EQ(Try(kA, &SimFiles::Sync), 0);
  const int64_t began = Now();
  EXPECT_EQ(Read(kQuorum, "d/f"), "just now");
  EXPECT_LT(Now() - began, 100 * kMilli);
}

TEST_F(LocalFirst, WritesOfQuorumMountReachLocalFirstMounts) {
  Write(kA, "f", "first");
  Sleep(kSecond);
  Write(kQuorum, "f", Chunks("q"));
  EXPECT_TRUE(Within(kSecond, [&] { return Read(kB, "f") == Chunks("q"); }));
  EXPECT_EQ(Try(kQuorum, &SimFiles::Unlink, "f"), 0);
  EXPECT_TRUE(Within(kSecond, [&] { return Read(kA, "f") == no_file_; }));
  Write(kA, "f", "again");
  Heal();
  EXPECT_THAT(Names(kQuorum), ElementsAre("f"));
}

TEST_F(LocalFirst, BusyDirectoryStillGivesSpaceBack) {
  Write(kA, "large", Chunks("x"));
  ASSERT_TRUE(Within(kSecond, [&] { return CopiesOf('x') == 3; }));
  Write(kA, "large", Chunks("y"));
  int count = 0;
  EXPECT_TRUE(Within(20 * kSecond, [&] {
    Sleep(20 * kMilli);
    Write(kB, "busy", std::to_string(++count));
    return CopiesOf('x') == 0;
  }));
}

// ---- Conflicts ----

TEST_F(LocalFirst, RemovedDirectoryReturnsForFileMadeInItMeanwhile) {
  MakeDirectory(kA, "d");
  Write(kA, "d/old", "long ago");
  EXPECT_EQ(Try(kA, &SimFiles::Unlink, "d/old"), 0);
  Sleep(10 * kSecond);
  Isolate(kA);
  EXPECT_EQ(Try(kB, &SimFiles::RemoveDirectory, "d"), 0);
  Write(kA, "d/f", "new");
  Sleep(10 * kSecond);
  Heal();
  for (const size_t machine : {kA, kB, kC, kQuorum}) {
    EXPECT_EQ(Read(machine, "d/f"), "new");
  }
}

TEST_F(LocalFirst, ConflictThatTwoMachinesMeetHasOneCopy) {
  Write(kA, "f", "ancestor");
  Sleep(10 * kSecond);
  Isolate(kA);
  Sleep(3 * kSecond);
  Write(kA, "f", "of A");
  Sleep(10 * kMilli);
  Write(kB, "f", "of B");
  SetRoundTrip(40 * kMilli);
  bus().MendAll();
  ASSERT_TRUE(Within(10 * kSecond, [&] {
    return JournalOf(kA).shared().journal->extent().applied ==
           JournalOf(kB).shared().journal->extent().applied;
  }));
  SimFiles on_a = Files(kA);
  SimFiles on_b = Files(kB);
  auto reading = on_a.Read("f");
  EXPECT_EQ(*nodes_.Run(on_b.Read("f")), "of B");
  EXPECT_EQ(*nodes_.Run(std::move(reading)), "of B");
  Heal();
  const std::set<std::string> names = Names(kC);
  ASSERT_THAT(names, ElementsAre("f", StartsWith("f.conflict")));
  EXPECT_EQ(Read(kC, *names.rbegin()), "of A");
}

}  // namespace
}  // namespace kvfs::sim
