// Bursts of commits and their seals: their cost and delay, crashes, chunks and full disks.
#include "fs/cache/on_demand.h"
#include "tests/sim/local_first/machines_test_support.h"
#include "tests/sim/thin_members.h"

namespace kvfs::sim {
namespace {

class Sealing : public Household {
 protected:
  static constexpr uint64_t kReserveBytes = 32U << 20;

  Sealing()
      : Household([](node::ClusterNodeOptions* node) {
          node->engine.reserve_bytes = kReserveBytes;
          node->journal.cache_bytes = 8 * kChunkBytes;
        }) {
    Sleep(10 * kSecond);
  }

  bool HasBurst(size_t machine) { return JournalOf(machine).shared().journal->has_unsealed(); }
  void WriteNumbers(size_t machine, int count) {
    for (int i = 0; i < count; ++i) {
      Write(machine, std::to_string(i), "number " + std::to_string(i));
    }
  }
  void ExpectNumbers(size_t machine, int count) {
    for (int i = 0; i < count; ++i) {
      ASSERT_EQ(Read(machine, std::to_string(i)), "number " + std::to_string(i)) << machine;
    }
  }
  void Overwrite(const char* letters) {
    ASSERT_EQ(Try(kA, &SimFiles::WriteAt, "f", 0U, Chunks(letters)), 0);
  }
  void KillInBurst(size_t machine) {
    ASSERT_TRUE(HasBurst(machine));
    nodes_.Kill(machine);
    Boot(machine);
  }
};

TEST_F(Sealing, ManyFilesAreAFewRecords) {
  WriteNumbers(kA, 300);
  AwaitMerge(kA);
  EXPECT_LE(JournalOf(kA).shared().journal->own_records(), 10U);
  EXPECT_EQ(CountKeys(kA, journal::Table::kUnsealed), 0U);
  Sleep(kSecond);
  ExpectNumbers(kC, 300);
}

TEST_F(Sealing, KillKeepsEveryClosedFileAndThePeersGetThem) {
  WriteNumbers(kA, 20);
  Write(kA, "large", Chunks("ab"));
  KillInBurst(kA);
  ExpectNumbers(kA, 20);
  Heal();
  Isolate(kB);
  ExpectNumbers(kB, 20);
  EXPECT_TRUE(Read(kB, "large") == Chunks("ab"));
  EXPECT_EQ(Names(kB).size(), 21U);
}

TEST_F(Sealing, PowerCutKeepsEverySyncedFile) {
  Isolate(kA);
  WriteNumbers(kA, 20);
  Write(kA, "large", Chunks("ab"));
  ASSERT_EQ(Try(kA, &SimFiles::Sync), 0);
  Write(kA, "unsynced", "may be lost");
  ASSERT_TRUE(HasBurst(kA));
  nodes_.CutPower(kA);
  Boot(kA);
  ExpectNumbers(kA, 20);
  Heal();
  ExpectNumbers(kB, 20);
  EXPECT_TRUE(Read(kB, "large") == Chunks("ab"));
}

TEST_F(Sealing, IdleSaveShowsWithinARoundTripAnd50Milliseconds) {
  SetRoundTrip(40 * kMilli);
  for (const char* const content : {"created", "overwritten"}) {
    Sleep(60 * kSecond);
    Write(kA, "f", content);
    EXPECT_TRUE(Within(90 * kMilli, [&] { return Read(kB, "f") == content; })) << content;
  }
}

TEST_F(Sealing, SaveShowsWithinASecondWhileBothMachinesWrite) {
  SetRoundTrip(40 * kMilli);
  MakeDirectory(kA, "a");
  MakeDirectory(kB, "b");
  std::vector<int64_t> written;
  size_t checked = 0;
  for (const int64_t end = Now() + 2 * kSecond; Now() < end; Sleep(3 * kMilli)) {
    const std::string name = std::to_string(written.size());
    written.push_back(Now());
    Write(kA, "a/" + name, name);
    Write(kB, "b/" + name, name);
    // Just before each file is a second old.
    for (; Now() - written[checked] > 990 * kMilli; ++checked) {
      const std::string due = std::to_string(checked);
      ASSERT_EQ(Read(kB, "a/" + due), due);
      ASSERT_EQ(Read(kA, "b/" + due), due);
    }
  }
  EXPECT_GT(checked, 100U);
}

TEST_F(Sealing, QueuedDropSparesAChunkThatTheBurstPutsAgain) {
  Overwrite("x");
  Sleep(10 * kSecond);
  // The drop becomes due at some time in the burst.
  for (int64_t pause = 10 * kMilli; pause < kSecond; pause += 150 * kMilli) {
    Overwrite("y");
    Sleep(pause);
    Overwrite("x");
    for (int i = 0; i < 50; ++i, Sleep(3 * kMilli)) {
      ASSERT_EQ(Try(kA, &SimFiles::Append, "busy", Bytes("+")), 0);
      ASSERT_TRUE(
          *nodes_.node(kA)->store()->Contains(replication::ChunkDataKey(Sha256(Chunks("x")))));
    }
    Sleep(20 * kSecond);
    ASSERT_EQ(CopiesOf('x'), 3U) << pause;
    ASSERT_EQ(CopiesOf('y'), 0U) << pause;
  }
}

TEST_F(Sealing, ChunksThatComeAndGoAreFreedAndNeverSent) {
  const Bytes passing = RandomBytes(kChunkBytes);
  const Bytes key = replication::ChunkDataKey(Sha256(passing));
  const uint64_t records = JournalOf(kA).shared().journal->own_records();
  const uint64_t traffic = TrafficOf([&] {
    ASSERT_EQ(Try(kA, &SimFiles::WriteAt, "f", 0U, passing), 0);
    ASSERT_TRUE(*nodes_.node(kA)->store()->Contains(key));
    Overwrite("z");
    ASSERT_EQ(JournalOf(kA).shared().journal->own_records(), records);
    Sleep(10 * kSecond);
  });
  EXPECT_LT(traffic, kChunkBytes);
  for (const size_t machine : {kA, kB, kC}) {
    EXPECT_FALSE(*nodes_.node(machine)->store()->Contains(key)) << machine;
  }
  EXPECT_EQ(CopiesOf('z'), 3U);
}

TEST_F(Sealing, ThinMachineCanEvictWhatItWroteJustBeforeAKill) {
  MakeLastMembersThin(&nodes_, 1);
  Sleep(10 * kSecond);
  Write(kC, "f", Chunks("ab"));
  KillInBurst(kC);
  Heal();
  EXPECT_EQ(nodes_.Run(JournalOf(kC).cache()->Measure())->unsent_bytes, 0U);
  EXPECT_TRUE(nodes_.Run(mounts_[kC].vfs->on_demand()->Evict({{fs::kRootIno, fs::kRootIno}})).ok());
  EXPECT_FALSE(mounts_[kC].client->local_replica()->HasChunk(Sha256(Chunks("a"))));
  EXPECT_TRUE(Read(kC, "f") == Chunks("ab"));
}

TEST_F(Sealing, SealUsesTheReserveOfAFullDisk) {
  WriteNumbers(kA, 100);
  ASSERT_TRUE(HasBurst(kA));
  auto& disk = nodes_.world().machine(kA).files();
  disk.SetCapacity(disk.UsedBytes() + kReserveBytes / 2);
  EXPECT_TRUE(Within(kSecond, [&] { return !HasBurst(kA); }));
  Sleep(10 * kSecond);
  ExpectNumbers(kA, 100);
  ExpectNumbers(kB, 100);
}

TEST_F(Sealing, StatusCountsUnsealedChanges) {
  ASSERT_EQ(JournalOf(kA).Summarize().unmerged, 0U);
  Write(kA, "f", "x");
  ASSERT_TRUE(HasBurst(kA));
  const auto summary = JournalOf(kA).Summarize();
  EXPECT_GT(summary.unmerged, 0U);
  EXPECT_GT(summary.peers.at(0).behind.changes, 0U);
  EXPECT_TRUE(JournalOf(kA).HasUnmergedRecords());
  Sleep(5 * kSecond);
  EXPECT_EQ(JournalOf(kA).Summarize().unmerged, 0U);
}

}  // namespace
}  // namespace kvfs::sim
