// What a local-first mount waits for, and what slows it down.
#include "tests/sim/local_first/machines_test_support.h"

namespace kvfs::sim {
namespace {

TEST_F(LocalFirst, OperationsDoNotWaitForTheNetwork) {
  SetRoundTrip(100 * kMilli);
  const int64_t began = Now();
  MakeDirectory(kA, "d");
  Write(kA, "d/f", Chunks("ab"));
  EXPECT_EQ(Try(kA, &SimFiles::Rename, "d/f", "g"), 0);
  EXPECT_EQ(Read(kA, "g"), Chunks("ab"));
  EXPECT_EQ(Try(kA, &SimFiles::RemoveDirectory, "d"), 0);
  EXPECT_EQ(Try(kA, &SimFiles::Sync), 0);
  EXPECT_LT(Now() - began, 50 * kMilli);
}

TEST_F(LocalFirst, ReadingSendsNoMessage) {
  MakeDirectory(kA, "d");
  Write(kA, "d/f", Chunks("ab"));
  Sleep(10 * kSecond);
  const uint64_t sent = bus().sent();
  const int64_t began = Now();
  EXPECT_EQ(Read(kB, "d/f"), Chunks("ab"));
  EXPECT_THAT(Names(kB, "d"), ElementsAre("f"));
  EXPECT_EQ(Read(kB, "d/missing"), no_file_);
  EXPECT_EQ(bus().sent(), sent);
  EXPECT_EQ(Now(), began);
}

TEST_F(LocalFirst, SavedFileShowsElsewhereWithinOneRoundTrip) {
  SetRoundTrip(100 * kMilli);
  Sleep(5 * kSecond);
  Write(kA, "f", Chunks("a"));
  EXPECT_TRUE(Within(100 * kMilli, [&] { return Read(kC, "f") == Chunks("a"); }));
}

// Each outage is too short for the failure detector, and loses one reply of the stream.
TEST_F(LocalFirst, BriefOutagesDoNotAddUp) {
  SetRoundTrip(20 * kMilli);
  for (const char* name : {"1", "2", "3", "4", "5", "6"}) {
    Sleep(kSecond);
    Isolate(kA);
    Write(kA, name, "x");
    Sleep(300 * kMilli);
    bus().MendAll();
    EXPECT_TRUE(Within(6 * kSecond, [&] { return Read(kB, name) == "x"; })) << name;
  }
}

TEST_F(LocalFirst, RenameAfterFsyncTravelsWithTheFile) {
  SetRoundTrip(100 * kMilli);
  Isolate(kC);  // so that it measures the link again
  Sleep(10 * kSecond);
  Heal();
  Write(kA, "new", "saved");
  EXPECT_EQ(Try(kA, &SimFiles::Sync), 0);
  Sleep(kMilli / 2);
  EXPECT_EQ(Try(kA, &SimFiles::Rename, "new", "f"), 0);
  EXPECT_TRUE(Within(100 * kMilli, [&] { return Read(kC, "f") == "saved"; }));
}

TEST_F(LocalFirst, FirstCreateAfterMountingDoesNotWait) {
  SetRoundTrip(100 * kMilli);
  Sleep(15 * kSecond);
  for (const char* name : {"online", "offline"}) {
    nodes_.Run(mounts_[kA].Stop());
    Mount(kA);
    const int64_t began = Now();
    Write(kA, name, "x");
    EXPECT_LT(Now() - began, 50 * kMilli) << name;
    Isolate(kA);
  }
}

TEST_F(LocalFirst, FirstOperationAfterCutDoesNotPause) {
  Isolate(kA);
  const int64_t began = Now();
  Write(kA, "f", "offline");
  EXPECT_EQ(Try(kA, &SimFiles::Sync), 0);
  EXPECT_LT(Now() - began, 50 * kMilli);
}

constexpr uint64_t kSmallBacklog = 100 * journal::Throttle::kRecordWeight;

class LocalFirstWithSmallBacklog : public LocalFirst {
 protected:
  LocalFirstWithSmallBacklog()
      : LocalFirst([](node::ClusterNodeOptions* options) {
          options->journal.max_backlog_bytes = kSmallBacklog;
        }) {}

  // Writes a file as two records, since the backlog counts those.
  void WriteRecords(const std::string& name) {
    Write(kA, name, "x");
    Seal(kA);
    ASSERT_EQ(Try(kA, &SimFiles::Chmod, name, uint32_t{0600}), 0);
    Seal(kA);
  }
  uint64_t Unmerged() {
    const journal::Shared& shared = JournalOf(kA).shared();
    return journal::Distance(shared.journal->extent().applied,
                             shared.progress->Own(Stage::kMerged));
  }
};

TEST_F(LocalFirstWithSmallBacklog, FastWriterIsSlowedDown) {
  SetRoundTrip(20 * kMilli);
  for (int i = 0; i < 300; ++i) {
    WriteRecords(std::to_string(i));
    ASSERT_LE(Unmerged(), 100);
  }
}

TEST_F(LocalFirstWithSmallBacklog, SlowThirdMachineDoesNotSetThePace) {
  HoldBackStream(kC);
  const int64_t began = Now();
  for (int i = 0; i < 300; ++i) {
    WriteRecords(std::to_string(i));
  }
  EXPECT_LT(Now() - began, 10 * kSecond);
  EXPECT_TRUE(Within(5 * kSecond, [&] { return Unmerged() == 0; }));
  EXPECT_THAT(Names(kC), IsEmpty());
}

TEST_F(LocalFirstWithSmallBacklog, OfflineWriterIsNot) {
  Isolate(kA);
  Sleep(3 * kSecond);
  const int64_t began = Now();
  for (int i = 0; i < 300; ++i) {
    WriteRecords(std::to_string(i));
  }
  EXPECT_LT(Now() - began, kSecond);
  EXPECT_GT(Unmerged(), 300);
}

}  // namespace
}  // namespace kvfs::sim
