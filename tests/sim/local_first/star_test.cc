// Machines that reach each other only through a third.
#include "fs/model/keys.h"
#include "kvcore/journal/exact_item.h"
#include "tests/sim/local_first/machines_test_support.h"

namespace kvfs::sim {
namespace {

// B and C reach A, but not each other. Among the directories, each is the primary of some.
class Star : public LocalFirst {
 protected:
  static constexpr int kDirectories = 12;

  void SetUp() override {
    for (int i = 0; i < kDirectories; ++i) {
      MakeDirectory(kA, std::to_string(i));
    }
    Sleep(10 * kSecond);
    CutBetween(kB, kC);
    SetRoundTrip(20 * kMilli);
  }

  void WriteOnQuorumMount() {
    for (int i = 0; i < kDirectories; ++i) {
      Write(kQuorum, std::to_string(i) + "/f", "text");
    }
  }
  bool HasAllFiles(size_t machine) {
    for (int i = 0; i < kDirectories; ++i) {
      if (Find(machine, std::to_string(i) + "/f") == 0) {
        return false;
      }
    }
    return true;
  }
};

TEST_F(Star, CommitsOfAQuorumMountReachBothSpokes) {
  Sleep(10 * kSecond);
  WriteOnQuorumMount();
  Sleep(200 * kMilli);
  EXPECT_TRUE(HasAllFiles(kB));
  EXPECT_TRUE(HasAllFiles(kC));
}

TEST_F(Star, ReturningMachineGetsWhatItHasMissed) {
  Isolate(kC);
  Sleep(10 * kSecond);
  WriteOnQuorumMount();
  Sleep(30 * kSecond);
  bus().MendAll();
  CutBetween(kB, kC);
  ASSERT_TRUE(
      Within(10 * kSecond, [&] { return JournalOf(kC).shared().progress->ReachesMajority(); }));
  Sleep(5 * kSecond);  // anti-entropy would take up to a minute
  EXPECT_TRUE(HasAllFiles(kC));
}

// B and C have reported their link, and A has taken a lock in each directory.
class SettledStar : public Star {
 protected:
  void SetUp() override {
    Star::SetUp();
    Write(kB, "b", "text");
    Write(kC, "c", "text");
    Sleep(20 * kSecond);
    for (int i = 0; i < kDirectories; ++i) {
      Write(kA, std::to_string(i) + "/f", "text");
      Lock(Open(kA, std::to_string(i) + "/f"));
      pks_.push_back(journal::LocksPkOf(fs::keys::DirectoryPk(Find(kA, std::to_string(i)))));
    }
    AwaitMerge(kA);
    ExpectHubIsPrimary();
  }
  void ExpectHubIsPrimary() {
    replication::ReplicaStore& store = nodes_.node(kA)->replica()->store;
    for (const Bytes& pk : pks_) {
      EXPECT_EQ(nodes_.Run(store.Promised(store.PartitionOfKey(pk)))->node, kA + 1);
    }
  }

  std::vector<Bytes> pks_;
};

TEST_F(SettledStar, LockRequestsOfASpokeLeaveTheHubPrimary) {
  for (int i = 0; i < kDirectories; ++i) {
    EXPECT_EQ(TryLock(Open(kB, std::to_string(i) + "/f")), EAGAIN);
  }
  ExpectHubIsPrimary();
}

TEST_F(SettledStar, SpokeGetsTheLockThatTheOtherReleases) {
  for (int i = 0; i < kDirectories; ++i) {
    const std::string path = std::to_string(i) + "/g";
    Write(kB, path, "text");
    const OpenFile holder = Open(kB, path);
    Lock(holder);
    Sleep(kSecond);
    const OpenFile next = Open(kC, path);
    EXPECT_EQ(TryLock(next), EAGAIN);
    Unlock(holder);
    EXPECT_LT(Lock(next, std::make_shared<fs::LockWait>()), 2 * kSecond);
  }
}

// A read that finds differing replicas sends this request to all of them.
TEST_F(SettledStar, ReadRepairLeavesTheHubPrimary) {
  for (const Bytes& pk : pks_) {
    replication::pb::RepairRequest repair;
    repair.set_pk(pk);
    EXPECT_TRUE(nodes_
                    .Run(nodes_.node(kA)->peers()->Call(kB + 1, replication::Method::kRepair,
                                                        repair.SerializeAsString(), 10 * kSecond))
                    .ok());
  }
  ExpectHubIsPrimary();
}

}  // namespace
}  // namespace kvfs::sim
