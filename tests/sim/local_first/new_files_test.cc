// A new file has no name on other machines until its writer has finished.
#include "fs/gc/reference_sweeper.h"
#include "kvcore/journal/log/held_files.h"
#include "tests/sim/local_first/machines_test_support.h"
#include "tests/sim/thin_members.h"

namespace kvfs::sim {
namespace {

class NewFiles : public Household {
 protected:
  static constexpr size_t kCacheBytes = 32 * kChunkBytes;

  NewFiles()
      : Household([](node::ClusterNodeOptions* node) { node->journal.cache_bytes = kCacheBytes; }) {
    Sleep(10 * kSecond);
  }

  void Create(size_t machine = kA, fs::Ino directory = fs::kRootIno, int flags = O_WRONLY) {
    fs::Vfs* const vfs = mounts_[machine].vfs;
    const auto made = nodes_.Run(vfs->CreateFile(directory, "f", 0644, flags, {}));
    ASSERT_TRUE(made.ok());
    file_ = {vfs, made->attr.ino, made->open.handle};
  }
  void Add(const Bytes& bytes) {
    ASSERT_TRUE(
        nodes_.Run(file_.vfs->Write(file_.ino, file_.handle, written_.size(), bytes, {})).ok());
    written_ += bytes;
  }
  // Commits the writes, as the close of a child's descriptor does.
  void Commit() { ASSERT_TRUE(nodes_.Run(file_.vfs->Flush(file_.ino, file_.handle, 7)).ok()); }
  void KeepWriting(int seconds) {
    for (int i = 0; i < seconds; ++i) {
      Add(RandomBytes(4 * kChunkBytes));
      Commit();
      Sleep(kSecond);
    }
  }
  void Close() {
    ASSERT_TRUE(nodes_.Run(file_.vfs->Flush(file_.ino, file_.handle)).ok());
    ASSERT_TRUE(nodes_.Run(file_.vfs->Release(file_.ino, file_.handle)).ok());
  }
  void ExpectEverywhere(int64_t micros, const std::string& path = "f") {
    for (const size_t machine : {kA, kB, kC}) {
      Sleep(std::exchange(micros, 0));
      EXPECT_TRUE(Read(machine, path) == written_) << machine;
      for (const auto table :
           {journal::Table::kHeldFile, journal::Table::kHeldPut, journal::Table::kHeldDrop}) {
        EXPECT_EQ(CountKeys(machine, table), 0U) << machine;
      }
    }
  }
  std::set<Bytes> ContentsOn(size_t machine) {
    std::set<Bytes> contents;
    for (const std::string& name : Names(machine)) {
      contents.insert(Read(machine, name));
    }
    return contents;
  }
  uint64_t Sweep(size_t machine) {
    fs::ReferenceSweeper sweeper(mounts_[machine].client, mounts_[machine].env);
    return *nodes_.Run(sweeper.SweepPartitions(0, 1U << SimNodes::kPartitionBits));
  }

  OpenFile file_;
  Bytes written_;
};

TEST_F(NewFiles, HasNoNameElsewhereUntilTheClose) {
  Create();
  KeepWriting(12);
  EXPECT_THAT(Names(kB), IsEmpty());
  EXPECT_THAT(Names(kA), ElementsAre("f"));
  EXPECT_TRUE(Read(kA, "f") == written_);
  // Its chunks have gone ahead.
  EXPECT_LT(TrafficOf([&] {
              Close();
              Sleep(kSecond);
            }),
            kChunkBytes);
  ExpectEverywhere(0);
}

TEST_F(NewFiles, NoteOvertakesItOnASlowLink) {
  bus().SetDefaultLink({.bytes_per_second = 1 << 20});
  Create();
  Add(RandomBytes(100 * kChunkBytes));
  Commit();
  Sleep(2 * kSecond);
  Write(kA, "note", "short");
  EXPECT_TRUE(Within(kSecond, [&] { return Read(kB, "note") == "short"; }));
  Close();
  Write(kA, "done", "");
  ASSERT_TRUE(Within(60 * kSecond, [&] { return Names(kB).contains("done"); }));
  EXPECT_TRUE(Read(kB, "f") == written_);
}

TEST_F(NewFiles, SlowLogShowsWhileItIsOpen) {
  Create();
  for (int i = 0; i < 7; ++i) {
    Add("line\n");
    Sleep(kSecond);
  }
  EXPECT_THAT(Read(kB, "f"), StartsWith("line\n"));
  Close();
}

TEST_F(NewFiles, FileForAppendingShowsAtOnce) {
  Create(kA, fs::kRootIno, O_WRONLY | O_APPEND);
  ExpectEverywhere(100 * kMilli);
  Close();
}

TEST_F(NewFiles, LockShowsIt) {
  Create();
  Add("pid");
  Lock(file_);
  ExpectEverywhere(100 * kMilli);
  EXPECT_EQ(TryLock(Open(kB, "f")), EAGAIN);
  Close();
}

TEST_F(NewFiles, KillKeepsWhatWasCommitted) {
  Create();
  KeepWriting(3);
  Add("in the burst");
  Commit();
  nodes_.Kill(kA);
  nodes_.Run(mounts_[kA].Stop());
  nodes_.Bury();
  Boot(kA);
  ExpectEverywhere(60 * kSecond);
}

TEST_F(NewFiles, DeletionLeavesNothing) {
  Create();
  Add(Chunks("a"));
  Commit();
  Sleep(kSecond);
  ASSERT_EQ(CopiesOf('a'), 3U);
  Remove(kA, "f");
  Close();
  Sleep(2 * kDay);
  EXPECT_THAT(Names(kB), IsEmpty());
  EXPECT_EQ(CopiesOf('a'), 0U);
}

TEST_F(NewFiles, ChunkThatIsReplacedWithinTheHoldIsFreed) {
  Create();
  Add(Chunks("a"));
  Commit();
  Sleep(kSecond);
  written_.clear();
  Add(Chunks("b"));
  Close();
  ExpectEverywhere(2 * kDay);
  EXPECT_EQ(CopiesOf('a'), 0U);
}

TEST_F(NewFiles, VersionThatIsOverwrittenOfflineIsNotSent) {
  Isolate(kA);
  for (const int flags : {O_WRONLY, O_WRONLY | O_TRUNC}) {
    written_.clear();
    Create(kA, fs::kRootIno, flags);
    Sleep(100 * kMilli);
    Add(RandomBytes(16 * kChunkBytes));
    Commit();
    Sleep(100 * kMilli);
    Close();
    Sleep(2 * kSecond);
  }
  EXPECT_LT(TrafficOf([&] { Heal(); }), 40 * kChunkBytes);  // one version for each peer
  ExpectEverywhere(0);
}

TEST_F(NewFiles, PredecessorLosesTheNameMeanwhile) {
  Write(kA, "f", "old");
  Sleep(kSecond);
  Write(kA, "other", "keeps the next changes in one burst");
  Remove(kA, "f");
  Create();
  KeepWriting(2);
  EXPECT_THAT(Names(kB), ElementsAre("other"));
  Close();
  ExpectEverywhere(kSecond);
  EXPECT_THAT(Names(kB), ElementsAre("f", "other"));
}

TEST_F(NewFiles, NamesakeOfAnotherMachineIsKeptToo) {
  Create();
  KeepWriting(2);
  Write(kB, "f", "other");
  Sleep(kSecond);
  KeepWriting(1);
  Close();
  Sleep(30 * kSecond);
  EXPECT_TRUE(ContentsOn(kA) == std::set<Bytes>({"other", written_}));
  EXPECT_EQ(Names(kA), Names(kB));
}

TEST_F(NewFiles, OtherWorkInItsDirectoryDoesNotShowIt) {
  Create();
  KeepWriting(1);
  Write(kB, "g", "other");
  MakeDirectory(kA, "d");
  ASSERT_EQ(Try(kA, &SimFiles::Rename, std::string("d"), std::string("e")), 0);
  KeepWriting(1);
  EXPECT_THAT(Names(kA), ElementsAre("e", "f", "g"));
  EXPECT_THAT(Names(kB), ElementsAre("e", "g"));
  Close();
  ExpectEverywhere(kSecond);
}

TEST_F(NewFiles, OutlivesTheRemovalOfItsDirectoryElsewhere) {
  MakeDirectory(kA, "d");
  Create(kA, Find(kA, "d"));
  KeepWriting(2);
  ASSERT_EQ(Try(kB, &SimFiles::RemoveDirectory, std::string("d")), 0);
  KeepWriting(2);
  Close();
  ExpectEverywhere(30 * kSecond, "d/f");
}

TEST_F(NewFiles, OutlivesSweepsOfItsChunks) {
  Create();
  Add(Chunks("s"));
  for (int i = 0; i < 100; ++i) {
    written_.resize(kChunkBytes);
    Add(Chunks("nnnnnnnn"));
    Commit();
    Sleep(4 * kSecond);
    if (i == 90) {
      EXPECT_GT(Sweep(kB), 0U);
      EXPECT_EQ(Sweep(kA), 0U);
    }
  }
  EXPECT_THAT(Names(kB), IsEmpty());
  Close();
  ExpectEverywhere(2 * kDay);
  EXPECT_EQ(CopiesOf('s'), 3U);
}

TEST_F(NewFiles, HasMoreChunksThanARecordTakes) {
  constexpr uint64_t kChunks = journal::HeldFiles::kMaxReferences + 100;
  Write(kA, "source", Chunks(std::string(100, 'c')));
  const fs::Ino source = Find(kA, "source");
  Isolate(kA);
  Create();
  for (uint64_t chunk = 0; chunk < kChunks; chunk += 100) {
    ASSERT_TRUE(
        nodes_
            .Run(file_.vfs->CopyRange(source, 0, file_.ino, chunk * kChunkBytes, 100 * kChunkBytes))
            .ok());
    Sleep(100 * kMilli);
  }
  EXPECT_GT(CountKeys(kA, journal::Table::kHeldPut), kChunks);
  Close();
  Remove(kA, "source");
  Heal();
  Sleep(2 * kDay);
  EXPECT_EQ(CountKeys(kA, journal::Table::kHeldPut), 0U);
  const client::ChunkId id = Sha256(Chunks("c"));
  for (uint64_t chunk = 0; chunk < kChunks; ++chunk) {
    const client::ChunkRef ref{.home = fs::kRootIno, .ino = file_.ino, .position = chunk};
    ASSERT_TRUE(*nodes_.node(kB)->store()->Contains(replication::ChunkRefKey(id, ref))) << chunk;
  }
  EXPECT_EQ(Find(kB, "f"), file_.ino);
  EXPECT_EQ(CopiesOf('c'), 3U);
}

TEST_F(NewFiles, ThinMachineWritesMoreThanItsCacheTakes) {
  MakeLastMembersThin(&nodes_, 1);
  Sleep(10 * kSecond);
  Create(kC);
  KeepWriting(2);
  EXPECT_THAT(Names(kA), IsEmpty());
  KeepWriting(20);
  const client::ContentCache::Usage usage = *nodes_.Run(JournalOf(kC).cache()->Measure());
  EXPECT_LT(usage.cached_bytes + usage.unsent_bytes, 2 * kCacheBytes);
  Close();
  ExpectEverywhere(30 * kSecond);
}

}  // namespace
}  // namespace kvfs::sim
