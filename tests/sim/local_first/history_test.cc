// History over hours, across partitions and on full disks.
#include "fs/vfs/history/history.h"
#include "tests/sim/local_first/machines_test_support.h"

namespace kvfs::sim {
namespace {

using fs::history::RewindStep;

class WithHistory : public Household {
 protected:
  WithHistory()
      : Household(
            [](node::ClusterNodeOptions* options) { options->engine.reserve_bytes = 32U << 20; }) {
    EXPECT_TRUE(nodes_.Run(HistoryOf(kA).SetPeriod(kHour * 3)).ok());
    Sleep(kSecond);
  }

  fs::history::History& HistoryOf(size_t machine) { return *mounts_[machine].vfs->history(); }
  // Returns a time at which all that exists is old enough to be kept.
  int64_t Mark() {
    Sleep(12 * kSecond);
    const int64_t now = fs::history::WallMicros(mounts_[kA].env.clock);
    Sleep(3 * kSecond);
    return now;
  }
  // Returns the paths that failed, or that came back from another time.
  std::vector<Bytes> Rewind(size_t machine, const Bytes& path, int64_t at) {
    std::vector<Bytes> notable;
    const fs::history::RewindRequest request{
        .path = path, .at = at, .report = [&](const RewindStep& step) {
          if (!step.error.ok() || (step.version != nullptr && !step.version->is_exact)) {
            notable.push_back((step.error.ok() ? "near " : "failed ") + step.path);
          }
        }};
    EXPECT_EQ(nodes_.Run(HistoryOf(machine).Rewind(&request, &began_)).value(), 0);
    return notable;
  }
  uint64_t CountVersions(const Bytes& path) {
    const auto listing = nodes_.Run(HistoryOf(kA).List(path, {}, 1));
    return listing.ok() ? listing->count : 0;
  }

  int64_t began_ = 0;
};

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
  EXPECT_TRUE(nodes_.Run(HistoryOf(kC).Read("/f", {}, then, 0))->bytes == Chunks("a"));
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
  Sleep(kHour / 6);
  EXPECT_EQ(CopiesOf('a'), 1U);
  EXPECT_THAT(Rewind(kB, "/f", then), IsEmpty());
  Heal();
  Sleep(kHour / 6);
  Isolate(kA);
  EXPECT_TRUE(Read(kA, "f") == Chunks("ab"));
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
  EXPECT_EQ(*nodes_.Run(HistoryOf(kA).Purge("/draft", {})), 2U);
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

TEST_F(WithHistory, RapidRewritesAreThinnedOutButTheirEndsAreKept) {
  Write(kA, "f", "first");
  const int64_t first = Mark();
  int64_t middle = 0;
  for (int i = 0; i < 30; ++i) {
    Write(kA, "f", std::to_string(i));
    Write(kA, "lock", "brief");
    Remove(kA, "lock");
    const int64_t now = Mark();
    middle = i == 20 ? now : middle;
  }
  const int64_t last = Mark();
  Remove(kA, "f");
  EXPECT_EQ(CountVersions("/"), 9U);
  EXPECT_THAT(Rewind(kA, "/f", middle), ElementsAre("near /f"));
  EXPECT_EQ(Read(kA, "f"), "6");
  for (const auto& [at, content] : {std::pair(first, "first"), {last, "29"}}) {
    EXPECT_THAT(Rewind(kA, "/f", at), IsEmpty());
    EXPECT_EQ(Read(kA, "f"), content);
  }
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

TEST_F(WithHistory, ReportsALargeFileThatLivedTooBriefly) {
  Write(kA, "f", Chunks(std::string(128, 'a')));
  Sleep(kSecond);
  const int64_t then = fs::history::WallMicros(mounts_[kA].env.clock);
  Sleep(kSecond);
  Remove(kA, "f");
  EXPECT_THAT(Rewind(kA, "/", then), ElementsAre("failed /f"));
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
      .report = [&](const RewindStep& step) { is_cancelled = step.path == "/a"; },
      .is_cancelled = &is_cancelled};
  EXPECT_EQ(nodes_.Run(HistoryOf(kA).Rewind(&request, &began_)).value(), EINTR);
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

TEST_F(WithHistory, GivesWayToTheFullDiskOfAnotherMachine) {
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
  EXPECT_GT(nodes_.Run(HistoryOf(kA).Reach())->value().since(), then);
}

}  // namespace
}  // namespace kvfs::sim
