// A machine wakes with buffered writes, under a lock that another machine has taken meanwhile.
#include "tests/sim/local_first/machines_test_support.h"

namespace kvfs::sim {
namespace {

class WakingHolder : public Household, public ::testing::WithParamInterface<std::tuple<int, int>> {
 protected:
  void Overwrite(const OpenFile& file, const Bytes& bytes) {
    ASSERT_TRUE(nodes_.Run(file.vfs->Write(file.ino, file.handle, 0, bytes, {})).ok());
  }
  int Fsync(const OpenFile& file) {
    return nodes_.Run(file.vfs->Fsync(file.ino, file.handle, /*data_only=*/false)).value();
  }

  void LockOnA() {
    SetRoundTrip(60 * kMilli);
    Write(kA, "f", "....");
    Sleep(10 * kSecond);
    old_ = Open(kA, "f");
    Lock(old_);
  }
  void TakeOverWhileASleeps() {
    Sleep(std::get<1>(GetParam()) * kMilli);  // decides which requests are open at the suspend
    Overwrite(old_, "a");
    nodes_.world().machine(kA).Pause();
    const OpenFile next = Open(kB, "f");
    Lock(next, std::make_shared<fs::LockWait>());
    Overwrite(next, "bbbb");
    ASSERT_EQ(Fsync(next), 0);
    Sleep(20 * kSecond);
  }
  // The link returns the first parameter's milliseconds after the machine.
  void ExpectWritesKeptOffTheFileOnWaking() {
    Isolate(kA);
    nodes_.world().machine(kA).Resume();
    Sleep(std::get<0>(GetParam()) * kMilli);
    Heal();
    EXPECT_EQ(Fsync(old_), ESTALE);
    EXPECT_EQ(Read(kA, "f"), "bbbb");
    // They become a conflict copy if the other's write arrives before the revocation does.
    for (const std::string& name : Names(kA)) {
      EXPECT_EQ(Read(kA, name), name == "f" ? "bbbb" : "a...") << name;
    }
  }

  OpenFile old_;
};

TEST_P(WakingHolder, LearnsOfRevocationByMajority) {
  LockOnA();
  TakeOverWhileASleeps();
  ExpectWritesKeptOffTheFileOnWaking();
}

TEST_P(WakingHolder, LearnsOfRevocationByOfflineMachine) {
  SwitchOff(kC);
  LockOnA();
  TakeOverWhileASleeps();
  ExpectWritesKeptOffTheFileOnWaking();
}

TEST_P(WakingHolder, LearnsOfRevocationAfterAnEarlierOutage) {
  LockOnA();
  Isolate(kA);
  Sleep(20 * kSecond);
  Heal();
  TakeOverWhileASleeps();
  ExpectWritesKeptOffTheFileOnWaking();
}

INSTANTIATE_TEST_SUITE_P(LinkDelays, WakingHolder,
                         ::testing::Combine(::testing::Values(0, 10, 300, 1000),
                                            ::testing::Values(0, 700, 1200, 1900)));

}  // namespace
}  // namespace kvfs::sim
