// Machines that come back from a backup or a removal, and change files that the others have
// forgotten.
#include "kvcore/proto/rpc.pb.h"
#include "tests/sim/local_first/roster_test_support.h"
#include "tests/support/seeds.h"

namespace kvfs::sim {
namespace {

class FromThePast : public FiveMachines {
 protected:
  static constexpr int64_t kUntilForgotten = 300 * kSecond;

  explicit FromThePast(size_t founders = 2, uint64_t seed = 11) : FiveMachines(founders, seed) {}

  // Copies the store to the disk that the machine gets after LoseDisk().
  void BackUp(size_t machine) {
    SwitchOff(machine);
    CopyDisk(machine);
  }
  // The same for a machine that is off, which it starts.
  void CopyDisk(size_t machine) {
    TakeSnapshot(machine);
    Boot(machine);
  }
  // The same at one instant, for a machine that runs on.
  void TakeSnapshot(size_t machine) {
    env::FileSystem* const files = nodes_.world().machine(machine).env().files;
    const std::string from = "/disk" + std::to_string(nodes_.losses(machine));
    const std::string to = "/disk" + std::to_string(nodes_.losses(machine) + 1);
    ASSERT_TRUE(files->CreateDirectory(to).ok());
    const Result<std::vector<std::string>> names = files->List(from);
    for (const std::string& name : *names) {
      const Result<Bytes> content = files->ReadFile(std::string(from).append("/").append(name));
      ASSERT_TRUE(files->WriteFileAtomically(to, name, *content).ok());
    }
  }
  // Leaves the machine cut off.
  void Restore(size_t machine) {
    SwitchOff(machine);
    Isolate(machine);
    nodes_.LoseDisk(machine);
    Boot(machine);
  }
  void Rename(size_t machine, const std::string& from, const std::string& to) {
    ASSERT_EQ(Try(machine, &SimFiles::Rename, from, to), 0) << from;
  }

  // What `kvfs sync` asks for, on each machine.
  bool AreSynced(const Machines& machines) {
    return std::ranges::all_of(machines, [&](size_t machine) {
      const journal::Progress& progress = *JournalOf(machine).shared().progress;
      const auto peers = JournalOf(machine).Summarize().peers;
      return peers.size() + 1 == machines.size() &&
             std::ranges::all_of(peers, [&](const journal::PeerLag& peer) {
               return peer.is_reachable && peer.behind.changes == 0 && peer.ahead == 0 &&
                      !progress.LacksContent(peer.node);
             });
    });
  }
  void Reunite(const Machines& machines) {
    bus().MendAll();
    ASSERT_TRUE(Within(600 * kSecond, [&] { return AreSynced(machines); }));
  }

  void WriteFiles() {
    MakeDirectory(kA, "a");
    MakeDirectory(kA, "a/b");
    Write(kA, "a/b/photo", Chunks("pq"));
    Write(kA, "draft", Chunks("de"));
    Write(kA, "note", "short");
    Write(kA, "untouched", "gone");
    Reunite({kA, kB});
  }
  void DeleteFiles() {
    Write(kA, "draft~", "saved as editors do");
    const fs::Ino replaced = Find(kA, "draft");
    Rename(kA, "draft~", "draft");
    mounts_[kA].vfs->Forget(replaced, 1000);
    for (const char* const path : {"a/b/photo", "note", "untouched"}) {
      Remove(kA, path);
    }
    ASSERT_EQ(Try(kA, &SimFiles::RemoveDirectory, std::string("a/b")), 0);
    ASSERT_EQ(Try(kA, &SimFiles::RemoveDirectory, std::string("a")), 0);
    Sleep(kUntilForgotten);
  }
  void TouchFiles() {
    Rename(kB, "draft", "final");
    Rename(kB, "note", "note2");
    ASSERT_EQ(Try(kB, &SimFiles::Chmod, std::string("a/b/photo"), uint32_t{0600}), 0);
  }
  void ExpectFilesOnEachAlone() {
    for (const int64_t pause : {int64_t{0}, kUntilForgotten}) {  // no late drop takes them either
      Sleep(pause);
      Reunite({kA, kB});
      Isolate(kA);
      for (const size_t machine : {kA, kB}) {
        EXPECT_THAT(Names(machine), ElementsAre("a", "draft", "final", "note2"));
        EXPECT_TRUE(Read(machine, "final") == Chunks("de")) << machine;
        EXPECT_TRUE(Read(machine, "a/b/photo") == Chunks("pq")) << machine;
        EXPECT_EQ(Read(machine, "note2"), "short");
      }
      bus().MendAll();
    }
  }
};

TEST_F(FromThePast, RestoredStoreKeepsTheContentOfWhatItRenames) {
  WriteFiles();
  BackUp(kB);
  DeleteFiles();
  Restore(kB);
  TouchFiles();
  ExpectFilesOnEachAlone();
}

TEST_F(FromThePast, RenamesMayArriveBeforeTheRestoredStoreCopiesTheTree) {
  WriteFiles();
  BackUp(kB);
  DeleteFiles();
  Restore(kB);
  TouchFiles();
  Seal(kB);
  const auto touched = JournalOf(kB).shared().journal->extent().applied;
  DropAlso([](const env::Message& message) {
    node::pb::RpcHeader header;
    return message.from == kB + 1 && header.ParseFromString(message.header) &&
           static_cast<replication::Method>(header.method()) == replication::Method::kJournalFetch;
  });
  bus().MendAll();
  ASSERT_TRUE(
      Within(60 * kSecond, [&] { return JournalOf(kA).shared().journal->HasApplied(touched); }));
  Sleep(kUntilForgotten);
  DropAlso({});
  ExpectFilesOnEachAlone();
}

// Both stores seal the same commits late, so neither can tell that it repeats the other.
TEST_F(FromThePast, StoreThatWasCopiedInABurstLosesNothing) {
  Write(kB, "old", "first");
  Reunite({kA, kB});
  for (const char* const name : {"old", "kept", "edited", "moved", "deleted"}) {
    Write(kB, name, Chunks("b") + name);
  }
  ASSERT_TRUE(JournalOf(kB).shared().journal->has_unsealed());
  nodes_.Kill(kB);
  nodes_.Run(mounts_[kB].Stop());
  nodes_.Bury();
  CopyDisk(kB);
  Reunite({kA, kB});
  Write(kA, "old", "later");
  Write(kA, "edited", "later");
  Rename(kA, "moved", "elsewhere");
  Remove(kA, "deleted");
  Sleep(kUntilForgotten);
  Restore(kB);
  Sleep(kSecond);
  Reunite({kA, kB});
  Sleep(kUntilForgotten);
  Isolate(kA);
  EXPECT_EQ(Names(kA), Names(kB));
  for (const size_t machine : {kA, kB}) {
    EXPECT_EQ(Read(machine, "old"), "later");
    EXPECT_EQ(Read(machine, "edited"), "later");
    EXPECT_TRUE(Read(machine, "kept") == Chunks("b") + "kept");
    EXPECT_TRUE(Read(machine, "elsewhere") == Chunks("b") + "moved");
    for (const std::string& name : Names(machine)) {  // what has come back is whole too
      EXPECT_FALSE(Read(machine, name).starts_with("errno")) << name;
    }
  }
}

// B's disk has a snapshot with a burst, which B has sealed since. A has changed its files.
class SnapshotInBurst : public FromThePast, public ::testing::WithParamInterface<int64_t> {
 protected:
  void SetUp() override {
    FromThePast::SetUp();
    Reunite({kA, kB});
    MakeDirectory(kB, "gone");
    MakeDirectory(kB, "before");
    for (const char* const name : {"kept", "edited", "moved", "deleted", "gone/f", "before/f"}) {
      Write(kB, name, Chunks("b") + name);
    }
    ASSERT_TRUE(JournalOf(kB).shared().journal->has_unsealed());
    TakeSnapshot(kB);
    Write(kB, "after", "the snapshot");
    Reunite({kA, kB});
    Write(kA, "edited", "later");
    Rename(kA, "moved", "elsewhere");
    Rename(kA, "before", "since");
    Remove(kA, "deleted");
    Remove(kA, "gone/f");
    ASSERT_EQ(Try(kA, &SimFiles::RemoveDirectory, std::string("gone")), 0);
    Sleep(GetParam());
    Restore(kB);
    Sleep(kSecond);
    ASSERT_EQ(CountKeys(kB, journal::Table::kLateSeal), 1U);
  }

  // Checks each machine alone, at once and when all that was deleted is forgotten.
  void ExpectOnEach(const std::function<void(size_t)>& check) {
    for (const int64_t pause : {kSecond, kUntilForgotten}) {
      Reunite({kA, kB});
      Sleep(pause);
      Isolate(kA);
      for (const size_t machine : {kA, kB}) {
        SCOPED_TRACE(machine);
        check(machine);
      }
    }
    EXPECT_EQ(CountKeys(kB, journal::Table::kLateSeal), 0U);
  }
};

TEST_P(SnapshotInBurst, RestoreBringsNothingBack) {
  ExpectOnEach([this](size_t machine) {
    EXPECT_THAT(Names(machine), ElementsAre("after", "edited", "elsewhere", "kept", "since"));
    EXPECT_EQ(Read(machine, "edited"), "later");
    EXPECT_TRUE(Read(machine, "kept") == Chunks("b") + "kept");
    EXPECT_TRUE(Read(machine, "elsewhere") == Chunks("b") + "moved");
    EXPECT_TRUE(Read(machine, "since/f") == Chunks("b") + "before/f");
  });
}

TEST_P(SnapshotInBurst, WorkOnTheRepeatedFilesStays) {
  Rename(kB, "deleted", "wanted");
  Write(kB, "gone/new", "offline");
  ExpectOnEach([this](size_t machine) {
    EXPECT_TRUE(Read(machine, "wanted") == Chunks("b") + "deleted");
    EXPECT_EQ(Read(machine, "gone/new"), "offline");
    EXPECT_TRUE(Read(machine, "gone/f").starts_with("errno"));
  });
}

INSTANTIATE_TEST_SUITE_P(BeforeAndAfterForgetting, SnapshotInBurst,
                         ::testing::Values(int64_t{0}, 300 * kSecond));

// B restarts, so it does not know that A has its version without the chunk that A had dropped.
TEST_F(FromThePast, ChunkThatHasSurvivedADropStaysForAnAbsentMachine) {
  const auto overwrite = [this](size_t machine, uint64_t chunk, std::string_view letter) {
    const Bytes data = Chunks(letter);
    ASSERT_EQ(Try(machine, &SimFiles::WriteAt, "f", chunk * data.size(), data), 0);
    Sleep(kUntilForgotten);
  };
  const Bytes first_chunk = replication::ChunkDataKey(Sha256(Chunks("a")));
  Write(kA, "f", Chunks("abcd"));
  Reunite({kA, kB});
  Sleep(kUntilForgotten);
  Isolate(kA);
  overwrite(kA, 0, "x");
  overwrite(kB, 3, "y");
  ASSERT_FALSE(*nodes_.node(kA)->store()->Contains(first_chunk));
  DropAlso([](const env::Message& message) {
    node::pb::RpcHeader header;
    return message.from == kA + 1 && header.ParseFromString(message.header) &&
           static_cast<replication::Method>(header.method()) == replication::Method::kReadChunk;
  });
  bus().MendAll();
  ASSERT_TRUE(Within(60 * kSecond, [&] { return Names(kA).size() == 2 && Names(kB).size() == 2; }));
  Sleep(2 * kSecond);
  ASSERT_FALSE(*nodes_.node(kA)->store()->Contains(first_chunk));
  Isolate(kA);
  SwitchOff(kB);
  Boot(kB);
  Sleep(60 * kSecond);
  Remove(kB, *Names(kB).rbegin());  // the conflict copy, for which it keeps the common ancestor
  overwrite(kB, 0, "z");
  overwrite(kA, 1, "w");
  DropAlso({});
  Reunite({kA, kB});
  Isolate(kA);
  for (const size_t machine : {kA, kB}) {
    EXPECT_TRUE(Read(machine, "f") == Chunks("awcy")) << machine;
  }
}

TEST_F(FromThePast, RemovedMachineKeepsTheContentOfWhatItRenames) {
  WriteFiles();
  LockOut(kA, kB);
  DeleteFiles();
  TouchFiles();
  LetIn(kA, kB);
  ExpectFilesOnEachAlone();
}

// A and B are full, and B comes back from the past. C is thin at odd seeds.
class ReadableModel : public FromThePast, public ::testing::WithParamInterface<uint64_t> {
 protected:
  ReadableModel() : FromThePast(3, GetParam()) {
    if (HasThinMachine()) {
      EXPECT_TRUE(nodes_.Run(ops::SetThin(nodes_.node(kC), true)).ok());
    }
  }

  void RunRound() {
    const uint64_t fault = Below(3);
    if (fault == 0) {
      BackUp(kB);
    } else if (fault == 1) {
      LockOut(kA, kB);
    }
    Change({kA, kC});
    Sleep(Below(2) == 0 ? kUntilForgotten : kSecond);
    if (fault == 0) {
      Restore(kB);
    } else {
      Isolate(kB);
    }
    Change({kA, kB, kB, kC});
    if (fault == 1) {
      LetIn(kA, kB);
    }
    Reunite({kA, kB, kC});
    CheckEachAlone();
  }

 private:
  static bool HasThinMachine() { return GetParam() % 2 == 1; }
  uint64_t Below(uint64_t end) { return nodes_.world().random().Next() % end; }

  void Change(const std::vector<size_t>& machines) {
    for (int step = 0; step < 12; ++step) {
      const size_t machine = machines[Below(machines.size())];
      const std::set<std::string> names = Names(machine);
      const std::string fresh = "f" + std::to_string(++names_used_);
      const uint64_t dice = Below(5);
      if (dice < 2 || names.empty()) {
        Write(machine, fresh, *written_.insert(RandomBytes(dice == 0 ? 100 : 150'000)).first);
        continue;
      }
      const auto index = static_cast<ptrdiff_t>(Below(names.size()));
      const std::string& name = *std::next(names.begin(), index);
      if (dice == 2) {
        Remove(machine, name);
      } else if (dice == 3) {
        Rename(machine, name, fresh);
      } else {
        ASSERT_EQ(Try(machine, &SimFiles::Chmod, name, uint32_t{0600}), 0);
      }
    }
  }

  void CheckEachAlone() {
    CutBetween(kA, kB);
    Isolate(kC);
    for (const size_t machine : HasThinMachine() ? Machines{kA, kB} : Machines{kA, kB, kC}) {
      EXPECT_EQ(Names(machine), Names(kA));
      for (const std::string& name : Names(machine)) {
        const Bytes content = Read(machine, name);
        EXPECT_TRUE(written_.contains(content))
            << name << " on machine " << machine << " has " << content.size() << " bytes";
      }
    }
    Reunite({kA, kB, kC});
  }

  std::set<Bytes> written_;
  int names_used_ = 0;
};

TEST_P(ReadableModel, AnyFullMachineReadsEveryFileOnceAllAreSynced) {
  for (int round = 0; round < 6 && !HasFailure(); ++round) {
    SCOPED_TRACE(round);
    RunRound();
  }
}

INSTANTIATE_TEST_SUITE_P(Seeds, ReadableModel, test::SeedParameters(test::IsLongRun() ? 100 : 4));

}  // namespace
}  // namespace kvfs::sim
