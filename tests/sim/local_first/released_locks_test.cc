// A lock that no program holds is granted without waiting for a lease, whatever came before.
#include "fs/model/keys.h"
#include "tests/sim/local_first/machines_test_support.h"

namespace kvfs::sim {
namespace {

class ReleasedLocks : public Household {
 protected:
  ReleasedLocks() {
    Write(kA, "f", "x");
    Write(kA, "g", "x");
    Sleep(5 * kSecond);
  }

  void RunOnlyAAndB(int64_t round_trip) {
    SwitchOff(kC);
    SetRoundTrip(round_trip);
    Sleep(20 * kSecond);
  }
  void Use(size_t machine, const std::string& name) {
    const OpenFile file = Open(machine, name);
    Lock(file);
    Unlock(file);
  }
  // With a byte of its own, each machine is listed in the lock record, which the others copy.
  int TryOwnByte(const OpenFile& file, size_t machine) {
    const fs::LockRequest byte{.owner = 1, .exclusive = true, .begin = machine, .last = machine};
    return nodes_.Run(file.vfs->SetLock(file.ino, file.handle, byte, nullptr)).value();
  }
  OpenFile HoldOwnByte(size_t machine) {
    const OpenFile file = Open(machine, "f");
    EXPECT_EQ(TryOwnByte(file, machine), 0);
    return file;
  }
  // The two hold a byte each when `leaving` goes offline, and then release it.
  void ReleaseApart(size_t staying, size_t leaving) {
    const OpenFile one = HoldOwnByte(staying);
    const OpenFile other = HoldOwnByte(leaving);
    Isolate(leaving);
    Sleep(10 * kSecond);
    Unlock(one);
    Unlock(other);
    Sleep(300 * kSecond);  // the mounts forget the file
  }
  // Returns as soon as the machines have a majority and each other's changes.
  void Reunite(const std::vector<size_t>& machines) {
    for (const size_t machine : machines) {
      Write(machine, "from" + std::to_string(machine), "x");
    }
    bus().MendAll();
    const auto has_met_all = [&](size_t machine) {
      const journal::Progress& progress = *JournalOf(machine).shared().progress;
      return progress.ReachableMembers().size() == machines.size() &&
             std::ranges::all_of(machines, [&](size_t other) {
               return Find(machine, "from" + std::to_string(other)) != 0;
             });
    };
    ASSERT_TRUE(Within(90 * kSecond, [&] { return std::ranges::all_of(machines, has_met_all); }));
  }
  bool HasLockRecord(size_t machine) {
    const client::ItemKey key(fs::keys::DirectoryPk(fs::kRootIno),
                              fs::keys::Lock(Find(machine, "f")));
    return nodes_.Run(mounts_[machine].client->Get(key))->has_value();
  }
};

TEST_F(ReleasedLocks, AreFreeTheMomentThatTheMachinesMeet) {
  RunOnlyAAndB(20 * kMilli);
  ReleaseApart(kA, kB);
  Reunite({kA, kB});
  EXPECT_EQ(TryLock(Open(kA, "f")), 0);
}

TEST_F(ReleasedLocks, LeaveTheRecordAlthoughAnOfflineMachineHasCopiedThem) {
  ReleaseApart(kA, kC);
  Reunite({kA, kB, kC});
  Sleep(10 * kSecond);
  EXPECT_FALSE(HasLockRecord(kB));
  EXPECT_LT(Lock(Open(kB, "f")), kSecond);
}

TEST_F(ReleasedLocks, AreFreeIfTheirMachineWasOffDuringTheMerge) {
  ReleaseApart(kA, kC);
  SwitchOff(kA);
  Reunite({kB, kC});
  Sleep(10 * kSecond);
  Boot(kA);
  Sleep(10 * kSecond);
  EXPECT_EQ(TryLock(Open(kB, "f")), 0);
}

TEST_F(ReleasedLocks, AreFreeOnceTheirCrashedKeeperIsBack) {
  Use(kA, "f");
  Sleep(kHour);
  nodes_.Kill(kA);
  Sleep(10 * kSecond);
  Use(kB, "g");  // so that the replica on A falls behind
  Boot(kA);
  Sleep(10 * kSecond);
  EXPECT_EQ(TryLock(Open(kB, "f")), 0);
}

TEST_F(ReleasedLocks, DoNotFreeTheLockOfAnotherMachine) {
  const OpenFile released = HoldOwnByte(kA);
  const OpenFile held = HoldOwnByte(kC);
  Isolate(kC);
  Sleep(10 * kSecond);
  Unlock(released);
  Reunite({kA, kB, kC});
  Sleep(10 * kSecond);
  const OpenFile file = Open(kB, "f");
  EXPECT_EQ(TryOwnByte(file, kA), 0);
  EXPECT_EQ(TryOwnByte(file, kC), EAGAIN);
  EXPECT_FALSE(held.vfs->IsFenced(held.handle));
}

// Both machines withdraw at once, and each writes the other's entry back. The parameter is the
// round trip in microseconds, which decides how their writes overlap.
class LocksKeptApart : public ReleasedLocks, public ::testing::WithParamInterface<int64_t> {};

TEST_P(LocksKeptApart, AreFreeOnBothMachinesAfterTheMerge) {
  RunOnlyAAndB(GetParam());
  Use(kA, "f");
  Use(kA, "g");
  Isolate(kB);
  Sleep(10 * kSecond);
  for (const size_t machine : {kA, kB}) {
    Use(machine, "f");
    Use(machine, "g");
  }
  Reunite({kA, kB});
  Sleep(2 * kSecond);
  EXPECT_EQ(TryLock(Open(kA, "f")), 0);
  EXPECT_EQ(TryLock(Open(kB, "g")), 0);
}

INSTANTIATE_TEST_SUITE_P(RoundTrips, LocksKeptApart, ::testing::Values(200, 2'000, 10'000, 50'000));

}  // namespace
}  // namespace kvfs::sim
