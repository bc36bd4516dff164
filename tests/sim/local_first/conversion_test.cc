// Stores that get a derived tree. Quorum mounts write them here, and branches hold the unsent work;
// tests/compat has the stores of earlier local-first mounts.
#include "kvcore/model/pk_items.h"
#include "tests/sim/local_first/machines_test_support.h"
#include "tests/support/checked_rules.h"

namespace kvfs::sim {
namespace {

// Three nodes without a journal, and two quorum mounts.
class Conversion : public LocalFirst {
 protected:
  using Findings = testing::CheckedRules::Findings;
  static constexpr size_t kBesideA = kQuorum + 1;

  explicit Conversion(std::shared_ptr<Findings> findings = std::make_shared<Findings>())
      : LocalFirst(
            [findings](node::ClusterNodeOptions* options) {
              options->journal.rules = std::make_shared<testing::CheckedRules>(findings);
            },
            Mounts::kNone),
        findings_(findings) {
    mounts_.emplace_back(NodeWorkloadParts{.cluster = &nodes_}, kBesideA);
    Mount(kQuorum);
    Mount(kBesideA);
  }
  ~Conversion() override { EXPECT_EQ(findings_->first_difference, ""); }

  void SeparateA() {
    (void)bus().Partition({kA + 1, nodes_.ClientId(kBesideA % 2)});
    Sleep(10 * kSecond);
  }
  // Leaves the store as a release does that has a journal and no tree, and starts the node again.
  void RestartWithJournal(size_t machine) {
    replication::LocalStore* const store = nodes_.node(machine)->store();
    std::vector<replication::StoreWrite> writes{replication::WriteOf(
        journal::TablePrefix(journal::Table::kState), Bytes(journal::kCompleteState))};
    ASSERT_TRUE(store->Apply(std::move(writes), {}).ok());
    nodes_.Kill(machine);
    nodes_.Start(machine);
  }
  // Each machine converts what it has, while it reaches no other.
  void ConvertApart() {
    for (const size_t machine : {kA, kB, kC}) {
      Isolate(machine);
      RestartWithJournal(machine);
    }
    for (const size_t machine : {kA, kB, kC}) {
      ASSERT_TRUE(Within(10 * kSecond, [&] { return IsDerived(machine); }));
      Mount(machine);
    }
  }
  void Enable() { ASSERT_TRUE(nodes_.Run(JournalOf(kA).EnableCluster()).ok()); }
  bool IsDerived(size_t machine) {
    return nodes_.node(machine) != nullptr && JournalOf(machine).shared().journal->is_derived();
  }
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
      MakeDirectory(kQuorum, directory);
      for (int f = 0; f < files; ++f) {
        Write(kQuorum, directory + "/" + std::to_string(f) + ".txt", directory + std::to_string(f));
      }
    }
    Sleep(30 * kSecond);
  }

  const std::shared_ptr<Findings> findings_;
};

TEST_F(Conversion, ConvergedClusterKeepsItsTreeAndInodeNumbers) {
  MakeTree(20, 20);
  Write(kQuorum, "large.bin", Chunks("abcdefghijk"));
  Write(kQuorum, "empty.txt", "");
  ASSERT_EQ(Try(kQuorum, &SimFiles::Link, "large.bin", "d1/linked.bin"), 0);
  ASSERT_EQ(Try(kQuorum, &SimFiles::Rename, "d2", "d3/moved"), 0);
  ASSERT_EQ(Try(kQuorum, &SimFiles::Unlink, "d4/0.txt"), 0);
  Sleep(120 * kSecond);
  const Tree before = TreeOf(kQuorum);

  const uint64_t traffic = bus().sent_bytes();
  Enable();
  AwaitCleanUp();
  EXPECT_LT(bus().sent_bytes() - traffic, 50'000U) << "equal bases are not sent";
  for (const size_t machine : {kA, kB, kC}) {
    Mount(machine);
    EXPECT_EQ(TreeOf(machine), before);
    EXPECT_EQ(CountKeys(machine, journal::Table::kBaseItem), 0U);
  }
  Write(kC, "d0/0.txt", "afterwards");
  EXPECT_TRUE(Within(kSecond, [&] { return Read(kA, "d0/0.txt") == "afterwards"; }));
}

TEST_F(Conversion, UnsentWorkAndOpenConflictsSurvive) {
  for (const char* const name : {"both.txt", "deleted.txt", "edited.txt", "late.txt"}) {
    Write(kQuorum, name, "base");
  }
  MakeDirectory(kQuorum, "removed");
  Sleep(30 * kSecond);
  SeparateA();
  Write(kBesideA, "both.txt", "of A");
  Write(kQuorum, "both.txt", "of B");
  ASSERT_EQ(Try(kBesideA, &SimFiles::Unlink, "deleted.txt"), 0);
  ASSERT_EQ(Try(kBesideA, &SimFiles::Unlink, "edited.txt"), 0);
  Write(kQuorum, "edited.txt", "edited");
  Write(kQuorum, "late.txt", "before");
  ASSERT_EQ(Try(kBesideA, &SimFiles::RemoveDirectory, "removed"), 0);
  Write(kQuorum, "removed/new.bin", Chunks("xy"));
  ConvertApart();
  EXPECT_EQ(Read(kA, "both.txt"), "of A");
  const OpenFile late = Open(kA, "late.txt");
  ASSERT_TRUE(nodes_.Run(late.vfs->Write(late.ino, late.handle, 0, "after")).ok());
  ASSERT_TRUE(nodes_.Run(late.vfs->Flush(late.ino, late.handle)).ok());
  ASSERT_TRUE(nodes_.Run(late.vfs->Release(late.ino, late.handle)).ok());

  Heal();
  AwaitCleanUp();
  EXPECT_EQ(ContentsOf(kC),
            (std::multiset<Bytes>{"of A", "of B", "edited", "before", "after", Chunks("xy")}));
  EXPECT_EQ(Read(kA, "removed/new.bin"), Chunks("xy"));
  EXPECT_EQ(TreeOf(kA), TreeOf(kC));
  EXPECT_EQ(TreeOf(kB), TreeOf(kC));
}

TEST_F(Conversion, ConflictThatWasSettledElsewhereIsListedNowhere) {
  const Bytes pk = fs::keys::ConflictsPk({});
  const auto notes_on = [&](size_t machine) {
    return nodes_.Run(mounts_[machine].client->Scan(pk, {}, {}, 10))->items;
  };
  Write(kBesideA, "f.txt", "base");
  SeparateA();
  Write(kBesideA, "f.txt", "of A");
  Write(kQuorum, "f.txt", "of B");
  Heal();
  const std::vector<client::Item> notes = notes_on(kQuorum);
  ASSERT_EQ(notes.size(), 1U);
  SeparateA();
  client::Commit commit;
  commit.txns.push_back({.pk = pk, .writes = {{client::Write::Kind::kErase, notes[0].ck, {}}}});
  ASSERT_TRUE(nodes_.Run(mounts_[kQuorum].client->Submit(commit)).status.ok());
  ConvertApart();
  EXPECT_EQ(notes_on(kA).size(), 1U);
  Heal();
  AwaitCleanUp();
  EXPECT_EQ(notes_on(kA).size(), 0U);
}

TEST_F(Conversion, AppendsThatMeetOnlyAfterwardsAreJoinedIfTheyAreLines) {
  const Bytes start = Bytes(10'000, 'x') + "\n";
  Write(kQuorum, "text.log", start);
  Write(kQuorum, "binary.log", start);
  Sleep(30 * kSecond);
  SeparateA();
  for (const auto& [mount, line] :
       {std::pair(kBesideA, "a\n"), std::pair(size_t{kQuorum}, "b\n")}) {
    ASSERT_EQ(Try(mount, &SimFiles::Append, "text.log", line), 0);
    ASSERT_EQ(Try(mount, &SimFiles::Append, "binary.log", Bytes(1, '\0') + line), 0);
    Sleep(kSecond);
  }
  ConvertApart();
  Heal();
  AwaitCleanUp();
  const Bytes zero(1, '\0');
  EXPECT_EQ(ContentsOf(kC),
            (std::multiset<Bytes>{start + "a\nb\n", start + zero + "a\n", start + zero + "b\n"}));
  EXPECT_EQ(TreeOf(kA), TreeOf(kC));
}

TEST_F(Conversion, MachinesThatNeverMeetGetEachOthersOldWork) {
  Write(kBesideA, "a.txt", "");  // takes inode numbers
  SeparateA();
  Write(kBesideA, "a.txt", "of A");
  Write(kQuorum, "c.txt", "of C");
  ConvertApart();
  bus().MendAll();
  CutBetween(kA, kC);
  Sleep(30 * kSecond);
  for (const size_t machine : {kA, kB, kC}) {
    EXPECT_EQ(ContentsOf(machine), (std::multiset<Bytes>{"of A", "of C"}));
  }
}

TEST_F(Conversion, GoesOnAloneAfterEachKill) {
  MakeTree(2, 1500);
  SeparateA();
  Write(kBesideA, "unsent.txt", "unsent");
  ASSERT_EQ(Try(kBesideA, &SimFiles::Sync), 0);
  const Tree before = TreeOf(kBesideA);
  RestartWithJournal(kA);
  int kills = 0;
  for (size_t converted = 0;; ++kills) {
    const auto has_advanced = [&] {
      return IsDerived(kA) ||
             (nodes_.node(kA) != nullptr && JournalOf(kA).Summarize().conversion.total > 0 &&
              CountKeys(kA, journal::Table::kBaseItem) > converted);
    };
    ASSERT_TRUE(nodes_.world().scheduler().RunUntil(has_advanced, 60 * kSecond));
    if (IsDerived(kA)) {
      break;
    }
    converted = CountKeys(kA, journal::Table::kBaseItem);
    nodes_.Kill(kA);
    nodes_.Start(kA);
  }
  EXPECT_GE(kills, 2);
  Mount(kA);
  EXPECT_EQ(TreeOf(kA), before);
  Heal();
  AwaitCleanUp();
  Mount(kC);
  EXPECT_EQ(TreeOf(kC), before);
}

TEST_F(Conversion, WaitsForSpaceAndSaysSo) {
  MakeTree(1, 500);
  auto& disk = nodes_.world().machine(kC).files();
  const uint64_t capacity = disk.UsedBytes() + (1U << 30);
  disk.SetCapacity(disk.UsedBytes());
  EXPECT_THAT(nodes_.Run(JournalOf(kC).EnableCluster()).message(), HasSubstr("free some space"));
  EXPECT_FALSE(JournalOf(kC).is_enabled());

  Enable();
  Sleep(20 * kSecond);
  EXPECT_FALSE(IsDerived(kC));
  EXPECT_EQ(CountKeys(kC, journal::Table::kBaseItem), 0U);
  const std::vector<env::JobState> stuck = nodes_.node(kC)->jobs()->ListStuck();
  const auto job = std::ranges::find(stuck, journal::kConvertJob.name, &env::JobState::name);
  ASSERT_NE(job, stuck.end());
  EXPECT_THAT(job->last_error.message(), HasSubstr("free some space"));

  disk.SetCapacity(capacity);
  Sleep(kHour);
  Mount(kC);
  EXPECT_EQ(JournalOf(kC).mode(), Mode::kLocal);
  EXPECT_EQ(TreeOf(kC), TreeOf(kQuorum));
}

TEST_F(Conversion, OpenFilesLocksAndStrongDirectoriesCarryOver) {
  MakeDirectory(kQuorum, "strong");
  const fs::Ino strong = Find(kQuorum, "strong");
  fs::Vfs* const vfs = mounts_[kQuorum].vfs;
  ASSERT_TRUE(nodes_.Run(vfs->SetXattr(strong, "user.kvfs.consistency", "strong", 0, false)).ok());
  Write(kQuorum, "db.txt", "old");
  const OpenFile holder = Open(kQuorum, "db.txt");
  Lock(holder);
  ASSERT_TRUE(nodes_.Run(vfs->Write(holder.ino, holder.handle, 0, "new")).ok());
  Mount(kB);
  Mount(kC);
  Sleep(60 * kSecond);
  const OpenFile next = Open(kB, "db.txt");
  EXPECT_EQ(TryLock(next), EAGAIN);
  Unlock(holder);
  Lock(next, std::make_shared<fs::LockWait>());
  EXPECT_EQ(ContentsOf(kB), std::multiset<Bytes>{"new"});

  Isolate(kC);
  Sleep(5 * kSecond);
  EXPECT_EQ(Try(kC, &SimFiles::Write, "strong/f.txt", "offline"), ETIMEDOUT);
}

// Such a drop has waited for a branch, which is a fact now and may still name the chunk.
TEST_F(Conversion, LateDropOfAQuorumClientFreesNothing) {
  Write(kQuorum, "f.txt", Chunks("a"));
  Sleep(5 * kSecond);
  const client::ChunkRef ref{fs::kRootIno, Find(kQuorum, "f.txt"), 0, 0};
  Enable();
  AwaitCleanUp();
  replication::pb::DropChunkRequest drop;
  drop.set_id(Bytes(AsBytes(Sha256(Chunks("a")))));
  *drop.add_refs() = replication::ToProto(ref);
  *drop.mutable_stamp() = replication::ToProto(replication::PkState{.epoch = {.number = 1000}});
  replication::Peers* const peers = JournalOf(kA).shared().peers;
  const auto method = replication::Method::kDropChunk;
  EXPECT_TRUE(nodes_.Run(peers->Call(kB + 1, method, drop.SerializeAsString(), kSecond)).ok());
  EXPECT_EQ(CopiesOf('a'), 3U);
}

TEST_F(Conversion, QuorumMountSurvivesThePowerLossOfItsOnlyMember) {
  Enable();
  AwaitCleanUp();
  SeparateA();
  Write(kBesideA, "f.txt", "x");
  nodes_.CutPower(kA);
  nodes_.Start(kA);
  Heal();
  EXPECT_EQ(Read(kBesideA, "f.txt"), "x");
}

TEST_F(Conversion, QuorumMountWorksThroughIt) {
  Write(kQuorum, "f.txt", "before");
  Enable();
  Write(kQuorum, "g.bin", Chunks("pq"));
  EXPECT_EQ(Read(kQuorum, "f.txt"), "before");
  AwaitCleanUp();
  Mount(kA);
  Write(kA, "f.txt", "after");
  AwaitMerge(kA);
  EXPECT_EQ(Read(kQuorum, "f.txt"), "after");
  EXPECT_EQ(TreeOf(kQuorum), TreeOf(kA));
}

}  // namespace
}  // namespace kvfs::sim
