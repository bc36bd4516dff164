// History over hours, across partitions and on full disks.
#include "tests/sim/local_first/history_test_support.h"

namespace kvfs::sim {
namespace {

TEST_F(WithHistory, KeepsContentForThePeriodWithoutTrafficAndThenFreesIt) {
  Write(kA, "deleted", Chunks("a"));
  Write(kA, "changed", Chunks("b"));
  Mark();
  Remove(kB, "deleted");
  Write(kC, "changed", "new");
  Sleep(kHour);
  EXPECT_LT(TrafficOf([&] { Sleep(kHour); }), 200'000U);
  EXPECT_EQ(CopiesOf('a') + CopiesOf('b'), 6U);
  Sleep(kHour + kHour / 2);
  EXPECT_EQ(CopiesOf('a') + CopiesOf('b') + CountVersions("/") + CountJobs(kA), 0U);
  EXPECT_EQ(nodes_.Run(HistoryOf(kB).Measure())->bytes, 0U);
}

TEST_F(WithHistory, FileThatTwoMachinesDeleteAndExpireApartGoes) {
  Write(kA, "f", Chunks("a"));
  const int64_t then = Mark();
  Isolate(kB);
  Remove(kA, "f");
  Remove(kB, "f");
  Heal();
  Sleep(kHour);
  EXPECT_TRUE(ReadPast(kC, "/f", then) == Chunks("a"));
  Isolate(kB);
  Sleep(3 * kHour);
  Heal();
  Sleep(kHour);
  EXPECT_EQ(CopiesOf('a') + CountJobs(kA), 0U);
}

TEST_F(WithHistory, OfflineRewindOutlivesAPurgeElsewhere) {
  Write(kA, "f", Chunks("ab"));
  const int64_t then = Mark();
  Remove(kA, "f");
  Mark();
  Isolate(kB);
  EXPECT_EQ(*nodes_.Run(HistoryOf(kA).Purge("/f", {})), 1U);
  EXPECT_EQ(*nodes_.Run(HistoryOf(kC).Purge("/f", {})), 1U);
  Sleep(kHour / 6);
  EXPECT_EQ(CopiesOf('a'), 1U);
  EXPECT_THAT(Rewind(kB, "/f", then), IsEmpty());
  Heal();
  Sleep(kHour / 6);
  Isolate(kA);
  EXPECT_TRUE(Read(kA, "f") == Chunks("ab"));
}

TEST_F(WithHistory, AnotherMachineErasesItOnlyWhenThePeriodIsOver) {
  Write(kA, "f", Chunks("a"));
  const int64_t then = Mark();
  Remove(kB, "f");
  EXPECT_EQ(*nodes_.Run(HistoryOf(kB).Purge("/", {})), 1U);
  EXPECT_TRUE(nodes_.Run(HistoryOf(kB).SetPeriod(0)).ok());
  Sleep(kHour);
  Write(kA, "g", Chunks("b"));
  const int64_t later = Mark();
  Remove(kB, "g");
  Sleep(kHour);
  EXPECT_TRUE(ReadPast(kA, "/f", then) == Chunks("a"));
  EXPECT_TRUE(ReadPast(kA, "/g", later) == Chunks("b"));
  Sleep(2 * kHour);
  EXPECT_EQ(CopiesOf('a') + CopiesOf('b'), 0U);
  EXPECT_EQ((*nodes_.Run(HistoryOf(kA).Reach()))->keep_micros(), 0);
}

TEST_F(WithHistory, PurgeOfAFormerNameSparesWhatHappenedSince) {
  MakeDirectory(kA, "draft");
  Write(kA, "draft/f", Chunks("a"));
  Mark();
  Write(kA, "draft/f", Chunks("b"));
  ASSERT_EQ(Try(kA, &SimFiles::Rename, std::string("draft"), std::string("thesis")), 0);
  const int64_t then = Mark();
  Remove(kA, "thesis/f");
  EXPECT_EQ(CountVersions("/"), 3U);
  for (const size_t machine : {kA, kB, kC}) {
    Sleep(kSecond);
    EXPECT_EQ(*nodes_.Run(HistoryOf(machine).Purge("/draft", {})), 2U);
  }
  Sleep(kHour / 6);
  EXPECT_EQ(CopiesOf('a'), 0U);
  EXPECT_THAT(Rewind(kA, "/thesis", then), IsEmpty());
  EXPECT_TRUE(Read(kA, "thesis/f") == Chunks("b"));
}

TEST_F(WithHistory, FileThatNeverLeftItsMachineIsKeptToo) {
  Isolate(kA);
  Mark();
  Write(kA, "f", Chunks("abc"));
  const int64_t then = Mark();
  Remove(kA, "f");
  Sleep(kHour / 6);
  EXPECT_THAT(Rewind(kA, "/", then), IsEmpty());
  EXPECT_TRUE(Read(kA, "f") == Chunks("abc"));
}

TEST_F(WithHistory, EachSaveStaysForAnHourAndThenOneInTenMinutes) {
  std::vector<int64_t> times;
  for (int i = 0; i < 100; ++i) {
    Write(kA, "f", std::to_string(i));
    Write(kA, "lock", "brief");
    Remove(kA, "lock");
    times.push_back(Mark());
  }
  Remove(kA, "f");
  EXPECT_EQ(CountVersions("/"), 100U);
  for (int i = 0; i < 100; ++i) {
    EXPECT_EQ(ReadPast(kB, "/f", times[i]), std::to_string(i));
  }
  Sleep(kHour + kHour / 2);
  EXPECT_LE(CountVersions("/"), 6U);
  for (int i = 40; i < 100; ++i) {  // there were 40 saves in ten minutes
    const int found = std::stoi(ReadPast(kB, "/f", times[i]));
    EXPECT_TRUE(found <= i && found >= i - 40) << i << " gave " << found;
  }
  EXPECT_EQ(ReadPast(kB, "/f", times.back()), "99");
}

TEST_F(WithHistory, LastVersionStaysForThePeriodHoweverLongItHadRested) {
  Write(kA, "f", Chunks("a"));
  Sleep(4 * kHour);
  const int64_t then = Mark();
  Write(kA, "f", "mistake");
  Sleep(3 * kHour - kHour / 6);
  EXPECT_TRUE(ReadPast(kB, "/f", then) == Chunks("a"));
}

TEST_F(WithHistory, DeletionCountsFromItsArrival) {
  Write(kA, "f", Chunks("a"));
  Mark();
  Isolate(kB);
  Remove(kB, "f");
  Sleep(4 * kHour);
  const int64_t then = Mark();
  Heal();
  Sleep(kHour);
  ASSERT_THAT(Names(kA), IsEmpty());
  EXPECT_THAT(Rewind(kA, "/", then), IsEmpty());
  EXPECT_TRUE(Read(kA, "f") == Chunks("a"));
}

TEST_F(WithHistory, ClockThatJumpsAheadExpiresNothing) {
  Write(kA, "f", Chunks("a"));
  const int64_t then = Mark();
  Remove(kA, "f");
  nodes_.world().machine(kB).clock().JumpWall(30 * kDay * 1000);
  Write(kB, "other", "x");
  Sleep(kHour);
  nodes_.world().machine(kB).clock().JumpWall(-30 * kDay * 1000);
  for (const size_t machine : {kA, kB}) {
    EXPECT_TRUE(ReadPast(machine, "/f", then) == Chunks("a")) << machine;
  }
}

TEST_F(WithHistory, MomentsSurviveARestart) {
  Write(kA, "f", Chunks("a"));
  const int64_t first = Mark();
  Write(kA, "f", Chunks("b"));
  const int64_t second = Mark();
  SwitchOff(kB);
  Write(kA, "f", Chunks("c"));
  const int64_t while_off = Mark();
  Boot(kB);
  Mark();
  EXPECT_TRUE(Read(kB, "f") == Chunks("c"));
  EXPECT_TRUE(ReadPast(kB, "/f", first) == Chunks("a"));
  EXPECT_TRUE(ReadPast(kB, "/f", second) == Chunks("b"));
  EXPECT_TRUE(ReadPast(kB, "/f", while_off) == Chunks("b"));
}

TEST_F(WithHistory, FileThatWasSavedAndRemovedAtOnceStaysAbsentLater) {
  Write(kA, "deleted", "old");
  Write(kA, "moved", "old");
  const int64_t before = Mark();
  for (const char* name : {"deleted", "moved"}) {
    Write(kA, "temporary", "new");
    ASSERT_EQ(Try(kA, &SimFiles::Rename, "temporary", name), 0);
  }
  Remove(kA, "deleted");
  ASSERT_EQ(Try(kA, &SimFiles::Rename, "moved", "elsewhere"), 0);
  const int64_t after = Mark();
  EXPECT_THAT(Rewind(kB, "/", after), IsEmpty());
  EXPECT_THAT(Names(kB), ElementsAre("elsewhere"));
  EXPECT_THAT(Rewind(kB, "/", before), IsEmpty());
  EXPECT_EQ(Read(kB, "deleted") + Read(kB, "moved"), "oldold");
}

TEST_F(WithHistory, LargeFileThatLivedBrieflyReturns) {
  Write(kA, "f", Chunks(std::string(128, 'a')));
  Sleep(kSecond);
  const int64_t then = WallOf(kA);
  Sleep(kSecond);
  Remove(kA, "f");
  EXPECT_THAT(Rewind(kA, "/", then), IsEmpty());
  EXPECT_TRUE(Read(kA, "f") == Chunks(std::string(128, 'a')));
}

TEST_F(WithHistory, InterruptedRewindContinues) {
  for (const char* const name : {"a", "b", "c"}) {
    Write(kA, name, name);
  }
  const int64_t then = Mark();
  for (const char* const name : {"a", "b", "c"}) {
    Remove(kA, name);
  }
  std::atomic<bool> is_cancelled{false};
  const fs::history::RewindRequest request{
      .path = "/",
      .at = then,
      .report = [&](const fs::history::RewindAction& step) { is_cancelled = step.path == "/a"; },
      .is_cancelled = &is_cancelled};
  EXPECT_EQ(nodes_.Run(HistoryOf(kA).Rewind(&request, &rewound_)).value(), EINTR);
  EXPECT_THAT(Names(kA), ElementsAre("a"));
  const fs::Ino restored = Find(kA, "a");
  EXPECT_THAT(Rewind(kA, "/", then), IsEmpty());
  EXPECT_THAT(Names(kA), ElementsAre("a", "b", "c"));
  EXPECT_EQ(Find(kA, "a"), restored);
}

TEST_F(WithHistory, DirectoryGetsItsMtimeBackAfterARefusedChange) {
  MakeDirectory(kA, "d");
  MakeDirectory(kA, "d/full");
  Write(kA, "d/full/f", "f");
  Write(kA, "d/g", "g");
  const auto mtime = [this] { return nodes_.Run(mounts_[kA].vfs->GetAttr(Find(kA, "d")))->mtime; };
  const fs::TimeSpec before = mtime();
  const int64_t then = Mark();
  ASSERT_EQ(Try(kA, &SimFiles::RemoveDirectory, std::string("d/full")), ENOTEMPTY);
  Remove(kA, "d/g");
  EXPECT_THAT(Rewind(kA, "/d", then), IsEmpty());
  EXPECT_EQ(mtime(), before);
}

TEST_F(WithHistory, GivesWayOnlyOnTheMachineWhoseDiskIsFull) {
  Write(kA, "old", RandomBytes(12U << 20));
  const int64_t then = Mark();
  Remove(kA, "old");
  Sleep(kHour / 12);
  SwitchOff(kC);
  auto& disk = nodes_.world().machine(kB).files();
  disk.SetCapacity(disk.UsedBytes() + (38U << 20));
  const Bytes video = RandomBytes(12U << 20);
  Write(kA, "video", video);
  Sleep(kHour / 12);
  Isolate(kB);
  EXPECT_TRUE(Read(kB, "video") == video);
  EXPECT_GT(nodes_.Run(HistoryOf(kB).Reach())->value().since(), then);
  EXPECT_LT(nodes_.Run(HistoryOf(kA).Reach())->value().since(), then);
}

}  // namespace
}  // namespace kvfs::sim
