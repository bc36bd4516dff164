// Space and locks while machines are off or offline.
#include "tests/sim/local_first/machines_test_support.h"

namespace kvfs::sim {
namespace {

TEST_F(LocalFirst, MachinesThatAreNeverOnTogetherDeleteTheirRecords) {
  nodes_.Kill(kB);
  nodes_.Kill(kC);
  std::vector<size_t> records;
  for (int day = 0; day < 8; ++day) {
    const size_t machine = day % 2 == 0 ? kB : kC;
    Boot(machine);
    Write(machine, "day" + std::to_string(day), "work");
    Sleep(20 * kSecond);
    records.push_back(CountKeys(machine, journal::Table::kRecord));
    nodes_.Kill(machine);
  }
  EXPECT_LE(records.back(), records[1]);
  EXPECT_EQ(Names(kA).size(), records.size());
}

TEST_F(LocalFirst, ContentThatNeverLeftIsFreedAtOnce) {
  Write(kA, "f", Chunks("s"));
  Sleep(5 * kSecond);
  Isolate(kA);
  Sleep(5 * kSecond);
  for (const char* const letters : {"a", "s", "b", "c", "b"}) {
    Write(kA, "f", Chunks(letters));
    Sleep(3 * kSecond);
  }
  EXPECT_EQ(CopiesOf('a') + CopiesOf('c'), 0U);
  EXPECT_EQ(CopiesOf('s'), 2U) << "the others keep theirs until they hear of it";
  Heal();
  EXPECT_EQ(Read(kC, "f"), Chunks("b"));
  EXPECT_EQ(CountKeys(kC, journal::Table::kMissing), 0U);
}

TEST_F(LocalFirst, DeletedFileThatNeverLeftIsFreedWhenItIsClosed) {
  Isolate(kA);
  Sleep(5 * kSecond);
  Write(kA, "f", Chunks("abcdefghijklmnopqrstuvwxyz"));
  const OpenFile file = Open(kA, "f");
  ASSERT_TRUE(nodes_.Run(file.vfs->Unlink(fs::kRootIno, "f")).ok());
  Sleep(10 * kSecond);
  EXPECT_EQ(CopiesOf('a'), 1U);
  ASSERT_TRUE(nodes_.Run(file.vfs->Release(file.ino, file.handle)).ok());
  file.vfs->Forget(file.ino, 1000);
  Sleep(10 * kSecond);
  EXPECT_EQ(CopiesOf('a'), 0U);
  Heal();
  Sleep(90 * kSecond);
  for (const size_t machine : {kA, kB, kC}) {
    EXPECT_EQ(CountKeys(machine, journal::Table::kMissing), 0U);
    EXPECT_THAT(nodes_.node(machine)->jobs()->ListStuck(), IsEmpty());
  }
}

class OfflineLocks : public LocalFirst {
 protected:
  OpenFile OpenFileThatBHolds() {
    Write(kB, "f", "x");
    Lock(Open(kB, "f"), nullptr);
    Sleep(kSecond);
    return Open(kA, "f");
  }
};

TEST_F(OfflineLocks, AreGrantedAtOnceWhoeverHadThem) {
  const OpenFile file = OpenFileThatBHolds();
  Isolate(kA);
  Sleep(3 * kSecond);
  EXPECT_LT(Lock(file, nullptr), 50 * kMilli);
}

TEST_F(OfflineLocks, AreGrantedWithinThreeSecondsOfTheCut) {
  const OpenFile file = OpenFileThatBHolds();
  Isolate(kA);
  EXPECT_LE(Lock(file, std::make_shared<fs::LockWait>()), 3 * kSecond);
}

TEST_F(OfflineLocks, FenceTheConnectedHolderOnceTheyWereUsedToWrite) {
  const OpenFile file = OpenFileThatBHolds();
  const OpenFile held = Open(kB, "f");
  Isolate(kA);
  Sleep(3 * kSecond);
  Lock(file, nullptr);
  Write(kA, "f", "offline");
  ASSERT_TRUE(nodes_.Run(file.vfs->Release(file.ino, file.handle)).ok());
  Heal();
  EXPECT_TRUE(held.vfs->IsFenced(held.handle));
}

TEST_F(OfflineLocks, AreNotTakenFromAConnectedHolderAfterARestart) {
  OpenFileThatBHolds();
  nodes_.Kill(kA);
  Boot(kA);
  const OpenFile file = Open(kA, "f");
  EXPECT_EQ(
      nodes_.Run(file.vfs->SetLock(file.ino, file.handle, {.owner = 1, .exclusive = true}, nullptr))
          .value(),
      EAGAIN);
}

TEST_F(OfflineLocks, SucceedWheneverTheLinkDrops) {
  SetRoundTrip(50 * kMilli);
  for (int64_t cut = 0; cut < 400 * kMilli; cut += 25 * kMilli) {
    SCOPED_TRACE(cut);
    const std::string name = std::to_string(cut);
    Write(kA, name, "x");
    const OpenFile file = Open(kA, name);
    bus().SetFilter([this, from = Now() + cut](const env::Message& message) {
      return Now() < from || (message.from == kA + 1) == (message.to == kA + 1);
    });
    EXPECT_LE(Lock(file, std::make_shared<fs::LockWait>()), cut + 3 * kSecond);
    EXPECT_TRUE(nodes_.Run(file.vfs->Release(file.ino, file.handle)).ok());
    Heal();
  }
}

}  // namespace
}  // namespace kvfs::sim
