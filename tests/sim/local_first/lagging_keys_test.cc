// A machine's replica has a quorum transaction in one directory, but not yet in another.
#include "fs/meta/conflict/conflict_resolver.h"
#include "fs/meta/model/keys.h"
#include "kvcore/client/api/forwarding_client.h"
#include "tests/sim/local_first/machines_test_support.h"

namespace kvfs::sim {
namespace {

// A file has two names. C knows from its record that one has changed, and still has the old entry.
class LaggingEntry : public LocalFirst {
 protected:
  void SetUp() override {
    MakeDirectory(kA, "d");
    Write(kA, "f", "text");
    ASSERT_EQ(Try(kA, &SimFiles::Link, "f", "d/old"), 0);
    Sleep(10 * kSecond);
    file_ = {.ino = Find(kC, "f"), .home = fs::kRootIno};
    bus().SetFilter([pk = fs::keys::DirectoryPk(Find(kC, "d"))](const env::Message& message) {
      const auto names_key = [&pk](const Bytes& part) { return part.find(pk) != Bytes::npos; };
      return message.to != kC + 1 ||
             !(names_key(message.header) || std::ranges::any_of(message.data, names_key));
    });
    ASSERT_EQ(Try(kQuorum, &SimFiles::Rename, "d/old", "d/new"), 0);
    Sleep(kSecond);
    ASSERT_THAT(Names(kC, "d"), ElementsAre("old"));
  }

  void ResolveOnC() {
    client::PreferMajorityClient client(mounts_[kC].client);
    fs::ConflictResolver resolver(&client, mounts_[kC].env, nullptr);
    EXPECT_EQ(nodes_.Run(resolver.ResolveInode(file_)).value(), 0);
  }
  uint32_t LinksOn(size_t machine) {
    return nodes_.Run(fs::LoadInode(mounts_[machine].client, file_))->record.nlink();
  }

  fs::InodeRef file_;
};

TEST_F(LaggingEntry, ResolverKeepsTheLink) {
  bus().SetFilter({});
  ResolveOnC();
  EXPECT_EQ(LinksOn(kC), 2U);
}

TEST_F(LaggingEntry, LinkThatWasDroppedOfflineReturns) {
  Isolate(kC);
  Sleep(10 * kSecond);
  ResolveOnC();
  Heal();
  EXPECT_EQ(LinksOn(kA), 2U);
}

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

  void WriteToTrunk() {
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

TEST_F(Star, TransactionsReachTheMachineThatTheirPrimaryDoesNot) {
  Sleep(10 * kSecond);
  WriteToTrunk();
  Sleep(200 * kMilli);
  EXPECT_TRUE(HasAllFiles(kB));
  EXPECT_TRUE(HasAllFiles(kC));
}

TEST_F(Star, ReturningMachineGetsWhatItHasMissed) {
  Isolate(kC);
  Sleep(10 * kSecond);
  WriteToTrunk();
  Sleep(30 * kSecond);
  bus().MendAll();
  CutBetween(kB, kC);
  ASSERT_TRUE(
      Within(10 * kSecond, [&] { return JournalOf(kC).shared().progress->ReachesMajority(); }));
  Sleep(5 * kSecond);  // anti-entropy would take up to a minute
  EXPECT_TRUE(HasAllFiles(kC));
}

// B and C have reported their link, and A has merged a change in each directory.
class SettledStar : public Star {
 protected:
  void SetUp() override {
    Star::SetUp();
    Write(kB, "b", "text");
    Write(kC, "c", "text");
    Sleep(20 * kSecond);
    for (int i = 0; i < kDirectories; ++i) {
      Write(kA, std::to_string(i) + "/f", "text");
      pks_.push_back(fs::keys::DirectoryPk(Find(kA, std::to_string(i))));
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

// Anti-entropy and the fetch of a lagging key use this coordinator.
TEST_F(SettledStar, RequestsOfANodeLeaveTheHubPrimary) {
  for (const Bytes& pk : pks_) {
    EXPECT_TRUE(nodes_.Run(JournalOf(kB).shared().coordinator->Repair(pk, 10 * kSecond)));
  }
  ExpectHubIsPrimary();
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
