// Space that returns while machines are absent or full.
#include <cstdlib>
#include "fs/gc/reference_sweeper.h"
#include "fs/model/keys.h"
#include "tests/sim/local_first/machines_test_support.h"
#include "tests/sim/thin_members.h"

namespace kvfs::sim {
namespace {

// Machine A is a server. B and C are never on together, and each visit restarts the server too.
class NeverTogether : public Household {
 protected:
  NeverTogether() {
    WriteDocuments();
    Sleep(30 * kSecond);
    SwitchOff(kB);
    SwitchOff(kC);
  }

  void Visit(size_t machine, const std::function<void()>& work = [] {}) {
    SwitchOff(kA);
    Boot(kA);
    Boot(machine);
    Sleep(3 * kSecond);
    work();
    Sleep(kHour / 12);
    SwitchOff(machine);
  }
};

TEST_F(NeverTogether, DeletedFilesGoOnceEachHasVisited) {
  Visit(kB, [&] { Work(kB, 0); });
  Visit(kB, [&] { EXPECT_GT(CountJobs(kA), 4U); });
  for (const size_t machine : {kC, kB, kC}) {
    Visit(machine);
  }
  Visit(kB, [&] {
    Sleep(60 * kSecond);
    EXPECT_EQ(CountJobs(kA) + CountJobs(kB), 0U);
  });
}

TEST_F(NeverTogether, RemovedDirectoryLeavesNothing) {
  std::vector<fs::Ino> removed;
  for (size_t day = 0; day < 12; ++day) {
    const size_t machine = day % 2 == 0 ? kB : kC;
    Visit(machine, [&] {
      MakeDirectory(machine, "d");
      removed.push_back(Find(machine, "d"));
      ASSERT_EQ(Try(machine, &SimFiles::RemoveDirectory, std::string("d")), 0);
      Work(machine, day);
    });
  }
  removed.resize(8);  // the later ones may still wait for a visit
  for (const fs::Ino directory : removed) {
    const Bytes pk = fs::keys::DirectoryPk(directory);
    const Bytes prefix = journal::PkKey(journal::Table::kTreeItem, pk);
    EXPECT_FALSE(nodes_.node(kA)->store()->Scan(prefix, replication::PrefixEnd(prefix))->Valid())
        << directory;
  }
}

TEST_F(NeverTogether, StatusSaysWhatAbsentMachinesHoldBack) {
  Sleep(10 * kSecond);
  EXPECT_LT(JournalOf(kA).Summarize().peers.at(0).held_bytes, kChunkBytes);
  Write(kA, "doc0", "shorter");
  Sleep(60 * kSecond);
  EXPECT_LT(JournalOf(kA).Summarize().peers.at(0).held_bytes, kChunkBytes);
  Boot(kB);
  Boot(kC);
  Sleep(30 * kSecond);
  MakeLastMembersThin(&nodes_, 1);  // it may need the only copy
  SwitchOff(kB);
  SwitchOff(kC);
  Write(kA, "doc1", "shorter");
  Sleep(60 * kSecond);
  EXPECT_GE(JournalOf(kA).Summarize().peers.at(0).held_bytes, kDocumentBytes);
}

TEST_F(NeverTogether, FileRenamedOfflineOutlivesItsDeletion) {
  Visit(kB, [&] { Write(kB, "small", "content"); });
  Visit(kC, [&] {
    Sleep(10 * kSecond);
    Isolate(kC);
    ASSERT_EQ(Try(kC, &SimFiles::Rename, std::string("small"), std::string("kept")), 0);
  });
  bus().MendAll();
  Visit(kB, [&] { Remove(kB, "small"); });
  Visit(kB);
  HoldBackStream(kA);  // C learns of the deletion, and leaves before its rename has arrived
  Visit(kC);
  bus().SetFilter({});
  for (const size_t machine : {kB, kC, kB}) {
    Visit(machine);
  }
  EXPECT_EQ(Read(kA, "kept"), "content");
}

// Two weeks, or a year with KVFS_LONG=1.
TEST_F(NeverTogether, CostsDoNotGrowWithTheDays) {
  const size_t days = std::getenv("KVFS_LONG") != nullptr ? 365 : 14;
  uint64_t first_record = 0;
  int64_t first_start = 0;
  for (size_t day = 0; day < days && !HasFailure(); ++day) {
    SCOPED_TRACE(day);
    for (const size_t machine : {kB, kC, kB, kC}) {
      Visit(machine, [&] {
        const journal::Journal& journal = *JournalOf(machine).shared().journal;
        const uint64_t before = journal.own_bytes();
        MakeDirectory(machine, "probe");
        const uint64_t record = journal.own_bytes() - before;
        first_record = day < 7 ? std::max(first_record, record) : first_record;
        EXPECT_LE(record, first_record + 50);
        EXPECT_LE(journal.extent().applied.unshared_size(), 20U) << "each commit walks these";
        const env::NodeId absent = machine == kB ? kC + 1 : kB + 1;
        EXPECT_LE(JournalOf(machine).shared().progress->ReportFor(absent).actors_size(), 32);
        ASSERT_EQ(Try(machine, &SimFiles::RemoveDirectory, std::string("probe")), 0);
        Work(machine, day);
      });
    }
    Sleep(kDay - kHour / 3);
    const int64_t began = Now();
    Boot(kB);
    first_start = day < 7 ? std::max(first_start, Now() - began) : first_start;
    EXPECT_LE(Now() - began, first_start + 100 * kMilli);
    SwitchOff(kB);
  }
  constexpr uint64_t kLiveBytes = kDocuments * kDocumentBytes;
  for (const size_t machine : {kB, kC}) {
    Visit(machine, [&] {
      Sleep(kHour / 12);
      EXPECT_EQ(Names(machine).size(), kDocuments + 1);
      for (const size_t store : {size_t{kA}, machine}) {
        const uint64_t on_disk = nodes_.world().machine(store).files().UsedBytes();
        EXPECT_LE(StoredBytes(store), kLiveBytes * 13 / 10) << store;
        EXPECT_LE(on_disk, kLiveBytes * 13 / 10 + (16U << 20)) << store;
        RecordProperty("bytes_" + std::to_string(store),
                       std::to_string(StoredBytes(store)) + " of " + std::to_string(on_disk));
      }
    });
  }
}

// C is off, so that A needs B, which has room for 6 MiB more.
class OneDiskFull : public Household {
 protected:
  static constexpr uint64_t kMiB = 1U << 20;

  OneDiskFull()
      : Household(
            [](node::ClusterNodeOptions* options) { options->engine.reserve_bytes = 32 * kMiB; }) {
    Write(kA, "old", RandomBytes(12 * kMiB));
    Write(kA, "video", "");  // a new file would have no name until it has arrived
    Sleep(60 * kSecond);
    SwitchOff(kC);
    auto& disk = nodes_.world().machine(kB).files();
    disk.SetCapacity(disk.UsedBytes() + 38 * kMiB);
    Write(kA, "video", RandomBytes(12 * kMiB));
    Write(kA, "after", after_);
    Sleep(kHour / 12);
    EXPECT_EQ(Read(kB, "after"), no_file_);
  }
  void ExpectSyncAfter(int64_t micros) {
    Sleep(micros);
    EXPECT_THAT(nodes_.node(kB)->jobs()->ListStuck(), IsEmpty());
    Isolate(kB);
    EXPECT_TRUE(Read(kB, "after") == after_);
    EXPECT_TRUE(Read(kB, "video") == Read(kA, "video"));
  }

  const Bytes after_ = RandomBytes(kMiB);
};

TEST_F(OneDiskFull, WriterDeletesTheFile) {
  Remove(kA, "video");
  ExpectSyncAfter(60 * kSecond);
}

TEST_F(OneDiskFull, WriterDeletesAnotherFile) {
  Remove(kA, "old");
  ExpectSyncAfter(60 * kSecond);
}

TEST_F(OneDiskFull, FullMachineDeletesAFile) {
  Remove(kB, "old");
  ExpectSyncAfter(120 * kSecond);
}

TEST_F(OneDiskFull, FullMachineDeletesTheHalfArrivedFile) {
  Remove(kB, "video");
  ExpectSyncAfter(120 * kSecond);
  EXPECT_THAT(Names(kA), ElementsAre("after", "old"));
}

TEST_F(OneDiskFull, WriterDeletesAFileWhoseChunksWentAhead) {
  Remove(kA, "video");
  Sleep(60 * kSecond);
  fs::Vfs* const vfs = mounts_[kA].vfs;
  const auto made = nodes_.Run(vfs->CreateFile(fs::kRootIno, "film", 0644, O_WRONLY, {}));
  ASSERT_TRUE(made.ok());
  for (uint64_t offset = 0; offset < 48 * kMiB; offset += 8 * kMiB) {
    const Bytes bytes = RandomBytes(8 * kMiB);
    ASSERT_TRUE(nodes_.Run(vfs->Write(made->attr.ino, made->open.handle, offset, bytes, {})).ok());
    Sleep(kSecond);
  }
  ASSERT_TRUE(nodes_.Run(vfs->Release(made->attr.ino, made->open.handle)).ok());
  Write(kA, "later", "note");
  Sleep(kHour / 12);
  EXPECT_EQ(Read(kB, "later"), no_file_);
  Remove(kA, "film");
  Sleep(60 * kSecond);
  EXPECT_EQ(Read(kB, "later"), "note");
}

TEST_F(OneDiskFull, WriterLocksAndSendsLittleMeanwhile) {
  EXPECT_LT(TrafficOf([&] { Sleep(kHour); }), kMiB);
  EXPECT_LT(Lock(Open(kA, "after")), kSecond);
}

TEST_F(Household, SweepCollectsTheChunksOfACloneWithoutRecordOnceItsSourceIsGone) {
  Write(kA, "f", Chunks("a"));
  client::Commit clone;
  const client::ChunkId id = Sha256(Chunks("a"));
  const client::ChunkRef ref{.home = fs::kRootIno, .ino = 999};
  clone.chunks.push_back({id, ref, std::nullopt});
  ASSERT_TRUE(nodes_.Run(mounts_[kA].client->Submit(clone)).status.ok());
  const auto sweep = [&] {
    Sleep(kHour / 12);
    fs::ReferenceSweeper sweeper(mounts_[kB].client, mounts_[kB].env);
    return *nodes_.Run(sweeper.SweepPartitions(0, 1U << SimNodes::kPartitionBits));
  };
  EXPECT_EQ(sweep(), 0U);
  Remove(kA, "f");
  EXPECT_EQ(sweep(), 1U);
  Sleep(10 * kSecond);
  EXPECT_EQ(CopiesOf('a'), 0U);
}

}  // namespace
}  // namespace kvfs::sim
