// What stays exact on local-first mounts: locks, strong directories and change notices.
#include "fs/files/content_reader.h"
#include "tests/sim/local_first/machines_test_support.h"

namespace kvfs::sim {
namespace {

class LockHandOver : public LocalFirst {
 protected:
  // Returns what B reads under the lock after A has written under it, while the records to `slow`
  // machines are held back for `micros`.
  Bytes ReadAfterHandOver(const std::set<env::NodeId>& slow, int64_t micros) {
    Write(kA, "db", "old");
    Sleep(5 * kSecond);
    const OpenFile first = Open(kA, "db");
    const OpenFile next = Open(kB, "db");
    const fs::LockRequest lock{.owner = 1, .exclusive = true};
    EXPECT_TRUE(nodes_.Run(first.vfs->SetLock(first.ino, first.handle, lock, nullptr)).ok());
    bus().SetFilter([this, slow, until = Now() + micros](const env::Message& message) {
      return message.lane != env::Lane::kBulk || !slow.contains(message.to) || Now() >= until;
    });
    EXPECT_TRUE(nodes_.Run(first.vfs->Write(first.ino, first.handle, 0, "new")).ok());
    auto unlocking = first.vfs->ClearLock(first.ino, first.handle, lock);
    EXPECT_TRUE(
        nodes_.Run(next.vfs->SetLock(next.ino, next.handle, lock, std::make_shared<fs::LockWait>()))
            .ok());
    Bytes read = fs::JoinPieces(*nodes_.Run(next.vfs->Read(next.ino, next.handle, 0, 10)));
    EXPECT_TRUE(nodes_.Run(std::move(unlocking)).ok());
    return read;
  }
};

TEST_F(LockHandOver, TakerCatchesUpFirst) {
  EXPECT_EQ(ReadAfterHandOver({kB + 1}, 3 * kSecond), "new");
}

TEST_F(LockHandOver, HolderKeepsLockUntilMajorityHasItsWritesEvenBeyondTheLease) {
  EXPECT_EQ(ReadAfterHandOver({kB + 1, kC + 1}, 2 * fs::LockOptions().lease_micros), "new");
}

TEST_F(LockHandOver, WorksOverSatelliteLink) {
  SetRoundTrip(600 * kMilli);
  EXPECT_EQ(ReadAfterHandOver({}, 0), "new");
}

TEST_F(LocalFirst, ConflictIsResolvedOverSatelliteLink) {
  SetRoundTrip(600 * kMilli);
  Write(kA, "f", "one");
  Write(kB, "f", "two");
  Sleep(60 * kSecond);
  EXPECT_THAT(Names(kQuorum), ElementsAre("f", StartsWith("f.conflict-")));
  EXPECT_THAT(Names(kC), ElementsAre("f", StartsWith("f.conflict-")));
  EXPECT_FALSE(JournalOf(kC).HasUnmergedRecords());
}

TEST_F(LocalFirst, FilesSyncAtOneSecondRoundTrip) {
  SetRoundTrip(kSecond);
  for (const char* const letters : {"ab", "cd", "ef"}) {
    Sleep(20 * kSecond);
    Write(kA, "f", Chunks(letters));
    EXPECT_TRUE(Within(10 * kSecond, [&] { return Read(kC, "f") == Chunks(letters); }));
  }
}

TEST_F(LocalFirst, LockExcludesOtherMountsOfBothKinds) {
  Write(kA, "f", "not merged yet");
  const OpenFile held = Open(kA, "f");
  const fs::LockRequest lock{.owner = 1, .exclusive = true};
  ASSERT_TRUE(nodes_.Run(held.vfs->SetLock(held.ino, held.handle, lock, nullptr)).ok());
  Sleep(50 * kMilli);
  for (const size_t machine : {kB, kQuorum}) {
    const OpenFile file = Open(machine, "f");
    EXPECT_EQ(nodes_.Run(file.vfs->SetLock(file.ino, file.handle, lock, nullptr)).value(), EAGAIN);
  }
}

TEST_F(LocalFirst, LocksWorkOffline) {
  Write(kA, "f", "x");
  Isolate(kA);
  Sleep(3 * kSecond);
  const OpenFile file = Open(kA, "f");
  const int64_t began = Now();
  const fs::LockRequest lock{.owner = 1, .exclusive = true};
  EXPECT_TRUE(nodes_.Run(file.vfs->SetLock(file.ino, file.handle, lock, nullptr)).ok());
  EXPECT_LT(Now() - began, 50 * kMilli);
}

TEST_F(LocalFirst, StrongDirectoryIsExact) {
  MakeDirectory(kA, "strong");
  ASSERT_TRUE(nodes_
                  .Run(mounts_[kA].vfs->SetXattr(Find(kA, "strong"), "user.kvfs.consistency",
                                                 "strong", 0, false))
                  .ok());
  SetRoundTrip(20 * kMilli);
  MakeDirectory(kA, "strong/once");
  EXPECT_EQ(Try(kB, &SimFiles::MakeDirectory, "strong/once"), EEXIST);
  Write(kB, "strong/f", "at once");
  EXPECT_EQ(Read(kC, "strong/f"), "at once");
  Isolate(kA);
  SimFiles on_a = Files(kA);
  auto reading = on_a.Read("strong/f");
  Sleep(4 * kSecond);
  Heal();
  EXPECT_TRUE(nodes_.Run(std::move(reading)).ok()) << "a short outage is waited out";
  Isolate(kA);
  Sleep(3 * kSecond);
  EXPECT_EQ(Try(kA, &SimFiles::Write, "strong/f", "offline"), ETIMEDOUT);
}

TEST_F(LocalFirst, NoticeFollowsTheChangeOfTheLocalReplica) {
  Write(kA, "f", "old");
  Sleep(5 * kSecond);
  const OpenFile file = Open(kC, "f");
  const auto read = [&] {
    return fs::JoinPieces(*nodes_.Run(file.vfs->Read(file.ino, file.handle, 0, 10)));
  };
  EXPECT_EQ(read(), "old");
  HoldBackStream(kC);
  Write(kA, "f", "new");
  AwaitMerge(kA);
  Sleep(10 * kSecond);
  EXPECT_EQ(read(), "old");
  Heal();
  EXPECT_EQ(read(), "new");
}

}  // namespace
}  // namespace kvfs::sim
