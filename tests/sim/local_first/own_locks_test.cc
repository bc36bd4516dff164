// What locks cost on files that one machine uses, and on slow links.
#include "tests/sim/local_first/machines_test_support.h"

namespace kvfs::sim {
namespace {

class OwnLocks : public Household {
 protected:
  static constexpr int64_t kRoundTrip = 50 * kMilli;

  OpenFile UsedFile(const std::string& name) {
    SetRoundTrip(kRoundTrip);
    Write(kA, name, "x");
    const OpenFile file = Open(kA, name);
    Lock(file);
    Unlock(file);
    Sleep(kHour);
    return file;
  }
};

TEST_F(OwnLocks, FirstLockIsOneCommitAndWaitsForNoTransfer) {
  UsedFile("earlier");
  bus().SetFilter([](const env::Message& message) { return message.lane != env::Lane::kBulk; });
  std::vector<int64_t> trips;
  for (const size_t machine : {kA, kB, kC}) {
    const std::string name = std::to_string(machine);
    Write(machine, name, Chunks("abc"));
    trips.push_back((Lock(Open(machine, name)) + kRoundTrip / 2) / kRoundTrip);
  }
  EXPECT_THAT(trips, ::testing::UnorderedElementsAre(1, 2, 2)) << "one machine is the primary";
}

TEST_F(OwnLocks, LaterLocksWaitForNothing) {
  const OpenFile file = UsedFile("f");
  for (int i = 0; i < 1000; ++i, Sleep(i % 400 == 0 ? kHour : 20 * kMilli)) {
    const int64_t began = Now();
    Lock(file);
    Unlock(file);
    ASSERT_EQ(Now(), began) << i;
  }
}

TEST_F(OwnLocks, AnotherMachineGetsThemAtOnce) {
  const OpenFile file = UsedFile("f");
  EXPECT_LT(Lock(Open(kB, "f")), kSecond);
  EXPECT_EQ(TryLock(file), EAGAIN);
}

TEST_F(OwnLocks, SleepingMachineDoesNotKeepThem) {
  const OpenFile file = UsedFile("f");
  nodes_.world().machine(kA).Pause();
  Isolate(kA);
  EXPECT_LE(Lock(Open(kB, "f")), 3 * kSecond);
  Sleep(kHour);
  bus().MendAll();
  nodes_.world().machine(kA).Resume();
  EXPECT_EQ(TryLock(file), EAGAIN);
}

TEST_F(OwnLocks, LinkThatFailedDuringARestCostsThreeSecondsAtMost) {
  UsedFile("f");
  Isolate(kB);
  EXPECT_LE(Lock(Open(kB, "f")), 3 * kSecond);
}

TEST_F(Household, LocksAndConflictsWorkAtARoundTripOfOneSecond) {
  Write(kA, "f", "0");
  SetRoundTrip(kSecond);
  Sleep(60 * kSecond);
  for (size_t turn = 0; turn < 6; ++turn) {
    const OpenFile file = Open(turn % 3, "f");
    EXPECT_LT(Lock(file, std::make_shared<fs::LockWait>()), 30 * kSecond);
    EXPECT_EQ(Read(turn % 3, "f"), std::to_string(turn));
    EXPECT_EQ(TryLock(Open((turn + 1) % 3, "f")), EAGAIN);
    Write(turn % 3, "f", std::to_string(turn + 1));
    Unlock(file);
  }
  Sleep(60 * kSecond);
  Write(kA, "f", "one");
  Write(kB, "f", "other");
  Sleep(90 * kSecond);
  EXPECT_EQ(Names(kC).size(), 2U);
  Sleep(kHour);
  EXPECT_EQ(CountJobs(kC), 0U);
  EXPECT_TRUE(env::IsIdle(nodes_.node(kA)->jobs()));
}

}  // namespace
}  // namespace kvfs::sim
