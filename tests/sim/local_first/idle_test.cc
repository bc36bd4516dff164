// What machines cost while nothing happens, and how fast they are back.
#include "tests/sim/local_first/machines_test_support.h"

namespace kvfs::sim {
namespace {

class Idle : public Household {
 protected:
  // The limits are for one machine and one hour, as the average of a day.
  void ExpectQuiet(uint64_t messages, uint64_t timers = 300) {
    constexpr uint64_t kMachineHours = uint64_t{3} * 24;
    Sleep(2 * kHour);
    const auto& scheduler = nodes_.world().scheduler();
    const auto& disk = nodes_.world().machine(kA).files();
    const uint64_t sent = bus().sent();
    const uint64_t fired = scheduler.timers_fired();
    const uint64_t writes = disk.OperationCount();
    Sleep(kDay);
    EXPECT_LE((bus().sent() - sent) / kMachineHours, messages);
    EXPECT_LE((scheduler.timers_fired() - fired) / kMachineHours, timers);
    EXPECT_LE(disk.OperationCount() - writes, 10U);
  }
  void MakeAndRemoveTree() {
    for (int i = 0; i < 100; ++i) {
      const std::string directory = std::to_string(i);
      MakeDirectory(kA, directory);
      Write(kA, directory + "/f", i % 10 == 0 ? Chunks("abcdefghijklmnopqrstuvwxyz") : "x");
      Remove(kA, directory + "/f");
      ASSERT_EQ(Try(kA, &SimFiles::RemoveDirectory, directory), 0);
    }
  }
};

TEST_F(Idle, ConnectedMachinesFinishTheirJobsAndRest) {
  MakeAndRemoveTree();
  ExpectQuiet(10);
  EXPECT_EQ(CountJobs(kA) + CopiesOf('a'), 0U);
}

TEST_F(Idle, NothingPollsForAMachineThatIsOff) {
  SwitchOff(kC);
  MakeAndRemoveTree();
  ExpectQuiet(20);
  Boot(kC);
  Sleep(60 * kSecond);
  EXPECT_EQ(CountJobs(kA) + CopiesOf('a'), 0U);
}

TEST_F(Idle, OfflineMachineRestsAndIsBackAtOnce) {
  Isolate(kA);
  MakeAndRemoveTree();
  Write(kA, "f", "offline");
  ExpectQuiet(20);
  bus().MendAll();
  EXPECT_TRUE(Within(2 * kSecond, [&] { return Read(kB, "f") == "offline"; }));
}

TEST_F(Idle, HeldLockCostsNoMessagesAndStillExcludes) {
  Write(kA, "f", "x");
  const OpenFile file = Open(kA, "f");
  Lock(file);
  ExpectQuiet(10, /*timers=*/800);
  const OpenFile other = Open(kB, "f");
  for (int i = 0; i < 3; ++i, Sleep(kHour / 60)) {
    EXPECT_EQ(TryLock(other), EAGAIN);
  }
  EXPECT_FALSE(file.vfs->IsFenced(file.handle));
}

TEST_F(Idle, OpenDeletedFileIsKeptWithoutMessages) {
  Write(kA, "f", Chunks("a"));
  const OpenFile file = Open(kA, "f");
  Remove(kA, "f");
  ExpectQuiet(10);
  EXPECT_EQ(CopiesOf('a'), 3U);
  ASSERT_TRUE(nodes_.Run(file.vfs->Release(file.ino, file.handle)).ok());
  Sleep(120 * kSecond);
  EXPECT_EQ(CopiesOf('a'), 0U);
}

TEST_F(Idle, SaveAfterARestShowsWithinARoundTrip) {
  constexpr int64_t kRoundTrip = 200 * kMilli;
  SetRoundTrip(kRoundTrip);
  for (const int64_t rest : {30 * kSecond, kHour, kDay}) {
    Sleep(rest);
    const std::string name = std::to_string(rest);
    Write(kA, name, "saved");
    EXPECT_TRUE(Within(kRoundTrip, [&] { return Read(kB, name) == "saved"; })) << rest;
  }
}

TEST_F(Idle, LostReplyToAParkedRequestOnlyDelays) {
  Sleep(kHour / 2);
  bus().SetFilter(
      [this, until = Now() + 100 * kMilli](const env::Message&) { return Now() > until; });
  Write(kA, "f", "saved");
  EXPECT_TRUE(Within(3 * kSecond, [&] { return Read(kB, "f") == "saved"; }));
}

}  // namespace
}  // namespace kvfs::sim
