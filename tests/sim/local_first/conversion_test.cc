// Stores of feature level 2 that get a derived tree.
#include "tests/sim/local_first/machines_test_support.h"
#include "tests/support/checked_rules.h"

namespace kvfs::sim {
namespace {

struct Release {
  replication::FeatureLevel max_level = 2;
  std::shared_ptr<testing::CheckedRules::Findings> findings =
      std::make_shared<testing::CheckedRules::Findings>();
};

// Three machines at level 2 that run a release which knows level 3.
class Conversion : public Household {
 protected:
  explicit Conversion(std::shared_ptr<Release> release = std::make_shared<Release>())
      : Household([release](node::ClusterNodeOptions* options) {
          options->features.program.max_level = release->max_level;
          options->journal.rules = std::make_shared<testing::CheckedRules>(release->findings);
        }),
        release_(release) {
    release->max_level = 3;
    for (const size_t machine : {kA, kB, kC}) {
      SwitchOff(machine);
      Boot(machine);
    }
    Sleep(10 * kSecond);
  }
  ~Conversion() override { EXPECT_EQ(release_->findings->first_difference, ""); }

  // The level rises while no record gets through, so each machine converts what it has.
  void UpgradeApart() {
    ASSERT_TRUE(nodes_.Run(nodes_.node(kA)->features()->Upgrade()).ok());
    ASSERT_TRUE(Within(10 * kSecond, [&] { return IsDerived(kA) && IsDerived(kB); }));
  }
  void HoldBackAllRecords() {
    bus().SetFilter([](const env::Message& message) { return message.lane != env::Lane::kBulk; });
  }
  bool IsDerived(size_t machine) { return JournalOf(machine).is_derived(); }
  void AwaitCleanUp() {
    ASSERT_TRUE(Within(120 * kSecond, [&] {
      return std::ranges::all_of(std::array{kA, kB, kC}, [&](size_t machine) {
        return JournalOf(machine).shared().base->is_erased();
      });
    }));
  }

  // Returns the inode number and content of each path. Names with a dot, and errors, are files.
  using Tree = std::map<std::string, std::pair<fs::Ino, Bytes>>;
  Tree TreeOf(size_t machine, const std::string& directory = "") {
    Tree tree;
    for (const std::string& name : Names(machine, directory)) {
      const std::string path = directory.empty() ? name : directory + "/" + name;
      const bool is_file = name.find_first_of(". ") != std::string::npos;
      tree[path] = {Find(machine, path), is_file ? Read(machine, path) : Bytes()};
      tree.merge(is_file ? Tree() : TreeOf(machine, path));
    }
    return tree;
  }
  std::multiset<Bytes> ContentsOf(size_t machine) {
    std::multiset<Bytes> contents;
    for (const auto& [path, file] : TreeOf(machine)) {
      if (!file.second.empty()) {
        contents.insert(file.second);
      }
    }
    return contents;
  }
  void MakeTree(int directories, int files) {
    for (int d = 0; d < directories; ++d) {
      const std::string directory = "d" + std::to_string(d);
      MakeDirectory(kA, directory);
      for (int f = 0; f < files; ++f) {
        Write(kA, directory + "/" + std::to_string(f) + ".txt", directory + std::to_string(f));
      }
    }
    Sleep(30 * kSecond);
  }

  const std::shared_ptr<Release> release_;
};

TEST_F(Conversion, ConvergedClusterKeepsItsTreeAndInodeNumbers) {
  MakeTree(20, 20);
  Write(kB, "large.bin", Chunks("abcdefghijk"));
  Write(kB, "empty.txt", "");
  ASSERT_EQ(Try(kB, &SimFiles::Link, "large.bin", "d1/linked.bin"), 0);
  ASSERT_EQ(Try(kB, &SimFiles::Rename, "d2", "d3/moved"), 0);
  Remove(kB, "d4/0.txt");
  Sleep(30 * kSecond);
  const Tree before = TreeOf(kA);
  ASSERT_FALSE(IsDerived(kA));

  const uint64_t traffic = TrafficOf([&] {
    UpgradeApart();
    AwaitCleanUp();
  });
  EXPECT_LT(traffic, 50'000U) << "equal bases are not sent";
  for (const size_t machine : {kA, kB, kC}) {
    EXPECT_EQ(TreeOf(machine), before);
    EXPECT_EQ(CountKeys(machine, journal::Table::kBaseItem), 0U);
    EXPECT_EQ(CountKeys(machine, journal::Table::kPending), 0U);
  }
  Write(kC, "d0/0.txt", "afterwards");
  EXPECT_TRUE(Within(kSecond, [&] { return Read(kA, "d0/0.txt") == "afterwards"; }));
}

TEST_F(Conversion, UnsentWorkAndOpenConflictsSurvive) {
  for (const char* const name : {"both.txt", "deleted.txt", "edited.txt", "late.txt"}) {
    Write(kA, name, "base");
  }
  MakeDirectory(kA, "removed");
  Sleep(30 * kSecond);
  HoldBackAllRecords();
  Write(kA, "both.txt", "of A");
  Write(kB, "both.txt", "of B");
  Remove(kA, "deleted.txt");
  Remove(kA, "edited.txt");
  Write(kB, "edited.txt", "edited");
  Write(kB, "late.txt", "before");
  ASSERT_EQ(Try(kA, &SimFiles::RemoveDirectory, "removed"), 0);
  Write(kB, "removed/new.bin", Chunks("xy"));
  UpgradeApart();
  EXPECT_EQ(Read(kA, "both.txt"), "of A");
  Write(kA, "late.txt", "after");

  Heal();
  AwaitCleanUp();
  EXPECT_EQ(ContentsOf(kC),
            (std::multiset<Bytes>{"of A", "of B", "edited", "before", "after", Chunks("xy")}));
  EXPECT_EQ(Read(kC, "removed/new.bin"), Chunks("xy"));
  EXPECT_EQ(TreeOf(kA), TreeOf(kC));
  EXPECT_EQ(TreeOf(kB), TreeOf(kC));
}

TEST_F(Conversion, AppendsThatMeetOnlyAfterwardsAreJoinedIfTheyAreLines) {
  const Bytes start = Bytes(10'000, 'x') + "\n";
  Write(kA, "text.log", start);
  Write(kA, "binary.log", start);
  Sleep(30 * kSecond);
  HoldBackAllRecords();
  for (const auto& [machine, line] : {std::pair(kA, "a\n"), std::pair(kB, "b\n")}) {
    ASSERT_EQ(Try(machine, &SimFiles::Append, "text.log", line), 0);
    ASSERT_EQ(Try(machine, &SimFiles::Append, "binary.log", Bytes(1, '\0') + line), 0);
    Sleep(kSecond);
  }
  UpgradeApart();
  Heal();
  AwaitCleanUp();
  const Bytes zero(1, '\0');
  EXPECT_EQ(ContentsOf(kC),
            (std::multiset<Bytes>{start + "a\nb\n", start + zero + "a\n", start + zero + "b\n"}));
  EXPECT_EQ(TreeOf(kA), TreeOf(kC));
}

TEST_F(Conversion, MachinesThatNeverMeetGetEachOthersOldWork) {
  HoldBackAllRecords();
  Write(kA, "a.txt", "of A");
  Write(kC, "c.txt", "of C");
  UpgradeApart();
  SwitchOff(kC);
  Heal();
  Write(kB, "a.txt", "of B, over A's");
  EXPECT_GT(JournalOf(kB).Summarize().peers.back().behind.changes, 0U);
  SwitchOff(kA);
  Boot(kC);
  Sleep(30 * kSecond);
  EXPECT_EQ(ContentsOf(kC), (std::multiset<Bytes>{"of B, over A's", "of C"}));
  EXPECT_FALSE(JournalOf(kB).shared().base->is_retired()) << "A lacks C's base";
  SwitchOff(kC);
  Boot(kA);
  Sleep(30 * kSecond);
  EXPECT_EQ(ContentsOf(kA), (std::multiset<Bytes>{"of B, over A's", "of C"}));
  EXPECT_TRUE(JournalOf(kA).shared().base->is_retired());
}

TEST_F(Conversion, GoesOnAloneAfterEachKill) {
  MakeTree(2, 1500);
  HoldBackAllRecords();
  Write(kC, "unsent.txt", "unsent");
  ASSERT_EQ(Try(kC, &SimFiles::Sync), 0);
  const Tree before = TreeOf(kC);
  nodes_.Run(mounts_[kC].Stop());
  auto upgrading = nodes_.node(kA)->features()->Upgrade();
  auto& scheduler = nodes_.world().scheduler();
  int kills = 0;
  for (size_t converted = 0;; ++kills) {
    ASSERT_TRUE(scheduler.RunUntil(
        [&] {
          return nodes_.node(kC) != nullptr &&
                 (IsDerived(kC) || (JournalOf(kC).Summarize().conversion.total > 0 &&
                                    CountKeys(kC, journal::Table::kBaseItem) > converted));
        },
        60 * kSecond));
    if (IsDerived(kC)) {
      break;
    }
    converted = CountKeys(kC, journal::Table::kBaseItem);
    Isolate(kC);
    nodes_.Kill(kC);
    nodes_.Start(kC);
  }
  EXPECT_GE(kills, 2);
  (void)nodes_.Run(std::move(upgrading)).ok();
  Mount(kC);
  EXPECT_EQ(TreeOf(kC), before);
  Heal();
  AwaitCleanUp();
  EXPECT_EQ(TreeOf(kA), before);
}

TEST_F(Conversion, WaitsForSpaceAndSaysSo) {
  MakeTree(1, 500);
  auto& disk = nodes_.world().machine(kC).files();
  const uint64_t capacity = disk.UsedBytes() + (1U << 30);
  disk.SetCapacity(disk.UsedBytes());
  UpgradeApart();
  Sleep(20 * kSecond);
  EXPECT_FALSE(IsDerived(kC));
  EXPECT_EQ(CountKeys(kC, journal::Table::kBaseItem), 0U);
  const std::vector<env::JobState> stuck = nodes_.node(kC)->jobs()->ListStuck();
  const auto job = std::ranges::find(stuck, journal::kConvertJob.name, &env::JobState::name);
  ASSERT_NE(job, stuck.end());
  EXPECT_THAT(job->last_error.message(), HasSubstr("free some space"));
  EXPECT_EQ(Read(kC, "d0/7.txt"), "d07");

  disk.SetCapacity(capacity);
  Sleep(kHour);
  EXPECT_TRUE(IsDerived(kC));
  EXPECT_EQ(TreeOf(kC), TreeOf(kA));
}

TEST_F(Conversion, OpenFilesLocksAndStrongDirectoriesCarryOver) {
  MakeDirectory(kA, "strong");
  const fs::Ino strong = Find(kA, "strong");
  ASSERT_TRUE(
      nodes_.Run(mounts_[kA].vfs->SetXattr(strong, "user.kvfs.consistency", "strong", 0, false))
          .ok());
  Write(kA, "db.txt", "old");
  Sleep(5 * kSecond);
  const OpenFile holder = Open(kA, "db.txt");
  const OpenFile next = Open(kB, "db.txt");
  Lock(holder);
  ASSERT_TRUE(nodes_.Run(holder.vfs->Write(holder.ino, holder.handle, 0, "new")).ok());
  UpgradeApart();
  Sleep(60 * kSecond);
  EXPECT_EQ(TryLock(next), EAGAIN);
  Unlock(holder);
  Lock(next, std::make_shared<fs::LockWait>());
  EXPECT_EQ(ContentsOf(kB), std::multiset<Bytes>{"new"});

  Isolate(kC);
  Sleep(5 * kSecond);
  EXPECT_EQ(Try(kC, &SimFiles::Write, "strong/f.txt", "offline"), ETIMEDOUT);
}

TEST_F(Conversion, QuorumMountWorksThroughIt) {
  Mount(kQuorum);
  Write(kQuorum, "f.txt", "before");
  UpgradeApart();
  Write(kQuorum, "g.bin", Chunks("pq"));
  EXPECT_EQ(Read(kQuorum, "f.txt"), "before");
  AwaitCleanUp();
  Write(kA, "f.txt", "after");
  AwaitMerge(kA);
  EXPECT_EQ(Read(kQuorum, "f.txt"), "after");
  EXPECT_EQ(TreeOf(kQuorum), TreeOf(kB));
}

}  // namespace
}  // namespace kvfs::sim
