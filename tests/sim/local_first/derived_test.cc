// Machines whose tree is derived: what the journal adds to the rules that tests/derive covers.
#include "kvcore/model/store_items.h"
#include "tests/sim/local_first/machines_test_support.h"
#include "tests/support/checked_rules.h"

namespace kvfs::sim {
namespace {

using Findings = testing::CheckedRules::Findings;

class Derived : public Household {
 protected:
  explicit Derived(std::shared_ptr<Findings> findings = std::make_shared<Findings>())
      : Household([findings](node::ClusterNodeOptions* options) {
          options->journal.rules = std::make_shared<testing::CheckedRules>(findings);
        }),
        findings_(findings) {}
  ~Derived() override {
    EXPECT_EQ(findings_->first_difference, "");
    EXPECT_GT(findings_->records, 0U);
  }

  uint64_t RecordsOf(size_t machine) { return JournalOf(machine).shared().journal->own_records(); }
  std::multiset<Bytes> ContentsIn(size_t machine, const std::string& directory) {
    std::multiset<Bytes> contents;
    for (const std::string& name : Names(machine, directory)) {
      contents.insert(Read(machine, directory + "/" + name));
    }
    return contents;
  }
  std::string CopyIn(size_t machine) {
    const std::set<std::string> names = Names(machine);
    const auto copy = std::ranges::find_if(
        names, [](const std::string& name) { return name.contains(".conflict-"); });
    return copy != names.end() ? *copy : "no copy";
  }
  // Waits until history lets go of what was deleted, and the space is freed.
  void AwaitExpiry() { Sleep(9 * kDay); }
  void AwaitDeletedRecords() {
    ASSERT_TRUE(Within(600 * kSecond, [&] {
      return CountKeys(kA, journal::Table::kRecord) + CountKeys(kB, journal::Table::kRecord) == 0;
    }));
  }

  const std::shared_ptr<Findings> findings_;
};

// With a machine off nothing is settled, so no job has anything to forget.
TEST_F(Derived, MergeTakesARoundTripAndWritesNoRecord) {
  SetRoundTrip(40 * kMilli);
  Write(kA, "f", "base");
  Sleep(kSecond);
  SwitchOff(kC);
  Isolate(kA);
  Sleep(10 * kSecond);
  for (const size_t machine : {kA, kB}) {
    Write(machine, "f", "side " + std::to_string(machine));
    MakeDirectory(machine, "d");
    Write(machine, "d/" + std::to_string(machine), "new");
    Sleep(kSecond);
  }
  Sleep(10 * kSecond);
  const uint64_t written = RecordsOf(kA) + RecordsOf(kB);
  bus().MendAll();
  ASSERT_TRUE(
      Within(60 * kSecond, [&] { return JournalOf(kA).shared().progress->ReachesMajority(); }));
  EXPECT_TRUE(Within(500 * kMilli, [&] {
    return Names(kA) == Names(kB) && Names(kA, "d").size() == 2 && Names(kB, "d").size() == 2;
  }));
  EXPECT_EQ(Read(kB, CopyIn(kB)), "side 0");
  Sleep(60 * kSecond);
  EXPECT_EQ(RecordsOf(kA) + RecordsOf(kB), written);
}

TEST_F(Derived, OrdinaryWorkLeavesNothingInTheTrunk) {
  MakeDirectory(kA, "d");
  Write(kA, "d/f", Chunks("a"));
  Sleep(10 * kSecond);
  EXPECT_EQ(Read(kB, "d/f"), Chunks("a"));
  const Bytes pk = replication::PkOfHome('D', Find(kB, "d"));
  EXPECT_THAT(replication::StoreItems(nodes_.node(kB)->store()).Scan(pk, {}, {}, 10)->items,
              IsEmpty());
}

TEST_F(Derived, EditedFileThatWasDeletedShowsAfterARestartWithoutAMajority) {
  Write(kA, "f", "base");
  Sleep(kSecond);
  SwitchOff(kC);
  Isolate(kA);
  Write(kA, "f", "edited");
  Remove(kB, "f");
  Heal();
  SwitchOff(kA);
  SwitchOff(kB);
  Boot(kB);
  EXPECT_EQ(Read(kB, "f"), "edited");
}

TEST_F(Derived, ReplacedAndDeletedChunksAreFreed) {
  Write(kA, "f", Chunks("abcdefghij"));
  Sleep(kSecond);
  ASSERT_EQ(Try(kB, &SimFiles::WriteAt, "f", uint64_t{0}, Chunks("x")), 0);
  AwaitExpiry();
  EXPECT_EQ(CopiesOf('a'), 0U);
  EXPECT_EQ(CopiesOf('b'), 3U);
  Remove(kC, "f");
  AwaitExpiry();
  EXPECT_EQ(CopiesOf('b') + CopiesOf('x'), 0U);
  EXPECT_EQ(CountKeys(kA, journal::Table::kDrop) + CountKeys(kA, journal::Table::kContentJob), 0U);
}

// Each side drops a chunk that the other side's version still names.
TEST_F(Derived, ConflictKeepsTheChunksOfBothVersionsUntilEachGoes) {
  Write(kA, "f", Chunks("abcdefghij"));
  Sleep(kSecond);
  Isolate(kA);
  ASSERT_EQ(Try(kA, &SimFiles::WriteAt, "f", uint64_t{0}, Chunks("x")), 0);
  Sleep(kSecond);
  ASSERT_EQ(Try(kB, &SimFiles::WriteAt, "f", uint64_t{kChunkBytes}, Chunks("y")), 0);
  AwaitExpiry();
  Heal();
  AwaitExpiry();
  for (const char letter : std::string("abxy")) {
    EXPECT_EQ(CopiesOf(letter), 3U) << letter;
  }
  ASSERT_EQ(Try(kC, &SimFiles::Rename, CopyIn(kC), "kept"), 0);
  Remove(kC, "f");
  AwaitExpiry();
  Isolate(kB);
  EXPECT_TRUE(Read(kB, "kept") == Chunks("xbcdefghij"));
  EXPECT_EQ(CopiesOf('a') + CopiesOf('y'), 0U);
  Heal();
  Remove(kB, "kept");
  AwaitExpiry();
  EXPECT_EQ(CopiesOf('b') + CopiesOf('j') + CopiesOf('x'), 0U);
}

TEST_F(Derived, SweepWritesNoRecordForTheChunksOfAHiddenContent) {
  Write(kA, "f", Chunks("ab"));
  Sleep(kSecond);
  Isolate(kA);
  Write(kA, "f", Chunks("cd"));
  Sleep(kSecond);
  Write(kB, "f", Chunks("ef"));
  Heal();
  AwaitExpiry();
  const uint64_t written = RecordsOf(kA) + RecordsOf(kB) + RecordsOf(kC);
  AwaitExpiry();
  EXPECT_EQ(RecordsOf(kA) + RecordsOf(kB) + RecordsOf(kC), written);
  EXPECT_TRUE(Read(kC, CopyIn(kC)) == Chunks("cd"));
}

TEST_F(Derived, AbsentMachineSuppliesTheChunksOfAFileThatItBringsBack) {
  Write(kA, "f", Chunks("ab"));
  Sleep(kSecond);
  Isolate(kA);
  ASSERT_EQ(Try(kA, &SimFiles::Rename, "f", "g"), 0);
  Remove(kB, "f");
  AwaitExpiry();
  EXPECT_EQ(CopiesOf('a'), 1U);
  Heal();
  EXPECT_EQ(CopiesOf('a'), 3U);
  AwaitExpiry();
  EXPECT_TRUE(Read(kC, "g") == Chunks("ab"));
}

TEST_F(Derived, NewDiskGetsTheTreeAndItsChunksFromOnePeer) {
  MakeDirectory(kA, "d");
  Write(kA, "d/large", Chunks("abcdefghij"));
  Isolate(kA);
  Write(kA, "f", "first");
  Sleep(kSecond);
  Write(kB, "f", "second");
  Heal();
  AwaitDeletedRecords();
  SwitchOff(kC);
  nodes_.LoseDisk(kC);
  Write(kA, "d/later", "later");
  Boot(kC);
  Sleep(30 * kSecond);
  Isolate(kC);
  EXPECT_EQ(Names(kC), Names(kA));
  EXPECT_EQ(Read(kC, CopyIn(kC)), "first");
  EXPECT_TRUE(ContentsIn(kC, "d") == (std::multiset<Bytes>{Chunks("abcdefghij"), "later"}));
  Remove(kC, CopyIn(kC));
  Heal();
  EXPECT_THAT(Names(kB), ElementsAre("d", "f"));
}

TEST_F(Derived, LockExcludesOtherMachinesAndCarriesTheWrites) {
  SetRoundTrip(40 * kMilli);
  Write(kA, "f", "0");
  Sleep(kSecond);
  const OpenFile first = Open(kA, "f");
  const OpenFile second = Open(kB, "f");
  Lock(first);
  EXPECT_EQ(TryLock(second), EAGAIN);
  Write(kA, "f", "1");
  Unlock(first);
  Lock(second, std::make_shared<fs::LockWait>());
  EXPECT_EQ(Read(kB, "f"), "1");
  EXPECT_EQ(TryLock(first), EAGAIN);
}

TEST_F(Derived, LockThatWasGrantedWithoutAMajorityCountsOnceItArrives) {
  Write(kA, "f", "0");
  Sleep(kSecond);
  Isolate(kA);
  Sleep(10 * kSecond);
  const OpenFile alone = Open(kA, "f");
  Lock(alone);
  bus().MendAll();
  ASSERT_TRUE(Within(60 * kSecond, [&] { return !JournalOf(kA).HasUnmergedRecords(); }));
  Sleep(kSecond);
  const OpenFile other = Open(kB, "f");
  EXPECT_EQ(TryLock(other), EAGAIN);
  Unlock(alone);
  Lock(other, std::make_shared<fs::LockWait>());
}

}  // namespace
}  // namespace kvfs::sim
