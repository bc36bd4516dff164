// Thin members: what they fetch, what they may evict, and what the full ones keep for them.
#include "fs/cache/on_demand.h"
#include "kvcore/proto/rpc.pb.h"
#include "tests/sim/local_first/machines_test_support.h"
#include "tests/sim/thin_members.h"

namespace kvfs::sim {
namespace {

// A is the server. B and C are laptops with a cache of eight chunks.
class Thin : public Household {
 protected:
  static constexpr uint64_t kCacheBytes = 8 * kChunkBytes;

  explicit Thin(size_t count = 2)
      : Household([](node::ClusterNodeOptions* node) { node->journal.cache_bytes = kCacheBytes; }) {
    MakeLastMembersThin(&nodes_, count);
    Sleep(10 * kSecond);
  }

  bool Has(size_t machine, char letter) {
    return mounts_[machine].client->local_replica()->HasChunk(Sha256(Bytes(kChunkBytes, letter)));
  }
  client::ContentCache::Usage UsageOf(size_t machine) {
    return *nodes_.Run(JournalOf(machine).cache()->Measure());
  }
  void Publish(size_t machine, const std::string& path, std::string_view letters) {
    Write(machine, path, Chunks(letters));
    Sleep(5 * kSecond);
  }
  void GoOffline(size_t machine) {
    Isolate(machine);
    env::Wake(nodes_.node(machine)->jobs());
    Sleep(20 * kSecond);
  }
  void PinDirectory(size_t machine, const std::string& path) {
    Pin(machine, {Find(machine, path), Find(machine, path)}, fs::kRootIno, path);
  }
  void Pin(size_t machine, fs::InodeRef inode, fs::Ino parent, const std::string& name) {
    fs::pb::Pin pin;
    pin.set_ino(inode.ino);
    pin.set_home(inode.home);
    pin.set_parent(parent);
    pin.set_name(name);
    ASSERT_TRUE(nodes_.Run(mounts_[machine].vfs->on_demand()->Pin({pin})).ok());
  }
  bool EvictAll(size_t machine) {
    return nodes_.Run(mounts_[machine].vfs->on_demand()->Evict({{fs::kRootIno, fs::kRootIno}}))
        .ok();
  }
  std::string LossOn(size_t machine) {
    for (const env::JobState& job : nodes_.node(machine)->jobs()->ListStuck()) {
      if (job.name == "content-check") {
        return job.last_error.message();
      }
    }
    return "";
  }
  void Clone(size_t machine, const std::string& from, const std::string& to) {
    Write(machine, to, "");
    const auto copied = nodes_.Run(
        mounts_[machine].vfs->CopyRange(Find(machine, from), 0, Find(machine, to), 0, kCacheBytes));
    ASSERT_TRUE(copied.ok());
  }
};

TEST_F(Thin, ServerThatIsAloneFreesOnlyWhatNeverLeft) {
  Publish(kA, "f", "s");
  GoOffline(kA);
  for (const char* const letters : {"a", "b"}) {
    Publish(kA, "f", letters);
  }
  EXPECT_FALSE(Has(kA, 'a'));
  EXPECT_TRUE(Has(kA, 's')) << "a laptop may have renamed it";
}

// All machines show the version "xa" of a file, but only B has the chunk x. B is offline.
class ThinOnlyCopy : public Thin {
 protected:
  void SetUp() override {
    GoOffline(kB);
    Publish(kB, "f", "xa");
    StoreOnB(replication::StoreWrite::Kind::kDeleteLarge);  // as if its disk misread it
    bus().MendAll();
    ASSERT_TRUE(Within(60 * kSecond, [&] { return Has(kA, 'a') && !Names(kC).empty(); }));
    GoOffline(kB);
    StoreOnB(replication::StoreWrite::Kind::kPutLarge);
    ASSERT_FALSE(Has(kA, 'x'));
  }

  void StoreOnB(replication::StoreWrite::Kind kind) {
    const Bytes chunk = Chunks("x");
    std::vector<replication::StoreWrite> writes{
        {.kind = kind, .key = replication::ChunkDataKey(Sha256(chunk)), .large = chunk}};
    ASSERT_TRUE(nodes_.node(kB)->store()->Apply(std::move(writes), {}).ok());
  }
  // Returns what the server's files hold once all machines have met.
  std::set<Bytes> ContentsAfterHealing() {
    Heal();
    Sleep(kHour / 12);
    std::set<Bytes> contents;
    for (const std::string& name : Names(kA)) {
      contents.insert(Read(kA, name));
    }
    return contents;
  }
  // C builds on x while it is absent, and the server learns from B that x is replaced.
  void ReplaceWhileCBuildsOnIt() {
    GoOffline(kC);
    ASSERT_EQ(Try(kC, &SimFiles::WriteAt, "f", kChunkBytes, Chunks("b")), 0);
    ASSERT_EQ(Try(kB, &SimFiles::WriteAt, "f", 0U, Chunks("y")), 0);
    bus().MendAll();
    Isolate(kC);
    Sleep(kHour / 12);
    ASSERT_EQ(Read(kA, "f"), Chunks("ya"));
  }
};

TEST_F(ThinOnlyCopy, LaptopKeepsTheChunkThatTheServerCouldNotGet) {
  ASSERT_EQ(Try(kA, &SimFiles::WriteAt, "f", kChunkBytes, Chunks("b")), 0);
  Publish(kB, "f", "y");
  Sleep(kHour / 12);
  EXPECT_TRUE(Has(kB, 'x'));
  EXPECT_TRUE(ContentsAfterHealing().contains(Chunks("xb")));
}

TEST_F(ThinOnlyCopy, ReplacedChunkGoesToTheServerBeforeTheLaptopFreesIt) {
  ReplaceWhileCBuildsOnIt();
  EXPECT_TRUE(EvictAll(kB));
  EXPECT_FALSE(Has(kB, 'x'));
  EXPECT_TRUE(ContentsAfterHealing().contains(Chunks("xb")));
}

TEST_F(Thin, PinnedFileKeepsNoOldVersionsForAnAbsentMachine) {
  MakeDirectory(kB, "work");
  PinDirectory(kB, "work");
  Publish(kB, "work/f", "a");
  SwitchOff(kC);
  Publish(kB, "work/f", "b");
  Sleep(kHour / 12);
  EXPECT_FALSE(Has(kB, 'a'));
  EXPECT_TRUE(Has(kA, 'a'));
}

TEST_F(Thin, FirstByteTakesOneRoundTripAndOfflineFailsAtOnce) {
  EXPECT_LT(TrafficOf([&] { Publish(kA, "file", "abcdefghijkl"); }), kChunkBytes);
  EXPECT_EQ(CopiesOf('a'), 1U);
  SetRoundTrip(100 * kMilli);
  int64_t began = Now();
  const OpenFile file = Open(kB, "file");
  EXPECT_TRUE(nodes_.Run(file.vfs->Read(file.ino, file.handle, 0, 1)).ok());
  EXPECT_LT(Now() - began, 110 * kMilli);
  GoOffline(kB);
  began = Now();
  EXPECT_EQ(Read(kB, "file"), "errno " + std::to_string(ETIMEDOUT));
  EXPECT_EQ(nodes_.Run(file.vfs->Write(file.ino, file.handle, 9 * kChunkBytes, "x")).error(),
            ETIMEDOUT);
  EXPECT_LT(Now() - began, 10 * kMilli);
  Write(kB, "file", "truncating needs only the tree");
}

TEST_F(Thin, LeastRecentlyUsedFileGoesFirst) {
  for (const char* name : {"abc", "def", "ghi"}) {
    Publish(kA, name, name);
  }
  for (const char* name : {"abc", "def", "abc", "ghi"}) {
    EXPECT_EQ(Read(kB, name), Chunks(name));
    Sleep(kSecond);
  }
  EXPECT_LE(UsageOf(kB).cached_bytes, kCacheBytes);
  EXPECT_TRUE(Has(kB, 'a') && Has(kB, 'g'));
  EXPECT_FALSE(Has(kB, 'd'));
}

TEST_F(Thin, FileInDailyUseOutlastsScansThatOpenEachFileTwice) {
  for (const char* name : {"abcd", "efg", "hij", "klm"}) {
    Publish(kA, name, name);
  }
  for (int day = 0; day < 2; ++day, Sleep(kDay)) {
    EXPECT_EQ(Read(kB, "abcd"), Chunks("abcd"));
  }
  for (int scan = 0; scan < 2; ++scan, Sleep(kHour)) {
    for (const char* name : {"efg", "efg", "hij", "hij", "klm", "klm"}) {
      EXPECT_EQ(Read(kB, name), Chunks(name));
      Sleep(kSecond);
    }
  }
  GoOffline(kB);
  EXPECT_EQ(Read(kB, "abcd"), Chunks("abcd"));
}

TEST_F(Thin, CacheFollowsAFileThatIsSavedAmongOthers) {
  Publish(kA, "file", "a");
  EXPECT_EQ(Read(kB, "file"), Chunks("a"));
  for (const char* name : {"b", "c", "d", "e", "f", "g"}) {
    Write(kA, name, Chunks(name));
  }
  ASSERT_EQ(Try(kA, &SimFiles::Rename, std::string("g"), std::string("file")), 0);
  Sleep(10 * kSecond);
  EXPECT_TRUE(Has(kB, 'g'));
  EXPECT_FALSE(Has(kB, 'b'));
}

TEST_F(Thin, FileThatOutgrowsTheCacheIsNotFetched) {
  Publish(kA, "file", "a");
  EXPECT_EQ(Read(kB, "file"), Chunks("a"));
  Publish(kA, "next", "bcdefghijk");
  ASSERT_EQ(Try(kA, &SimFiles::Rename, std::string("next"), std::string("file")), 0);
  EXPECT_LT(TrafficOf([&] { Sleep(10 * kSecond); }), kChunkBytes);
}

TEST_F(Thin, FailedReadReportsLostContentUntilTheFileIsDeleted) {
  Publish(kA, "file", "ab");
  ASSERT_TRUE(
      *nodes_.Run(nodes_.node(kA)->chunks()->Discard(Sha256(Chunks("b")), [] { return true; })));
  EXPECT_EQ(Read(kB, "file"), "errno " + std::to_string(EIO));
  Sleep(5 * kSecond);
  EXPECT_THAT(LossOn(kB), HasSubstr("has the content of /file;"));
  SwitchOff(kA);
  SwitchOff(kB);
  Boot(kB);
  Sleep(kHour);
  EXPECT_THAT(LossOn(kB), HasSubstr("has the content of /file;"));
  Remove(kB, "file");
  Sleep(40 * kSecond);
  EXPECT_EQ(LossOn(kB), "");
}

TEST_F(Thin, TwoThinMembersNeitherMergeNorEvict) {
  GoOffline(kA);
  Publish(kB, "file", "abcdefghijkl");
  Sleep(kHour);
  EXPECT_EQ(Read(kC, "file"), no_file_);
  EXPECT_FALSE(JournalOf(kB).shared().progress->ReachesMajority());
  EXPECT_EQ(UsageOf(kB).unsent_bytes, 12 * kChunkBytes);
  EXPECT_LT(TrafficOf([&] { Sleep(kHour); }), 200'000U);
  Heal();
  EXPECT_LE(UsageOf(kB).cached_bytes + UsageOf(kB).unsent_bytes, kCacheBytes);
  EXPECT_EQ(Read(kC, "file"), Chunks("abcdefghijkl"));
}

TEST_F(Thin, EvictionSendsWhatTheServerHasLost) {
  Publish(kB, "file", "ab");
  ASSERT_TRUE(
      *nodes_.Run(nodes_.node(kA)->chunks()->Discard(Sha256(Chunks("a")), [] { return true; })));
  ASSERT_TRUE(EvictAll(kB));
  EXPECT_FALSE(Has(kB, 'a'));
  EXPECT_TRUE(Has(kA, 'a'));
}

TEST_F(Thin, EvictionOutlastsALostMessage) {
  Publish(kB, "file", "ab");
  bool is_lost = false;
  bus().SetFilter([&is_lost](const env::Message& message) {
    node::pb::RpcHeader header;
    (void)header.ParseFromString(message.header);
    return static_cast<replication::Method>(header.method()) != replication::Method::kPutChunk ||
           std::exchange(is_lost, true);
  });
  EXPECT_TRUE(EvictAll(kB));
  EXPECT_TRUE(is_lost);
  Heal();
}

TEST_F(Thin, PinnedVersionNeverShowsWithoutItsChunks) {
  MakeDirectory(kB, "work");
  PinDirectory(kB, "work");
  Sleep(5 * kSecond);
  SetRoundTrip(100 * kMilli);
  Write(kA, "work/next", Chunks("abcdefghijkl"));
  ASSERT_EQ(Try(kA, &SimFiles::Rename, std::string("work/next"), std::string("work/file")), 0);
  ASSERT_TRUE(Within(10 * kSecond, [&] { return Find(kB, "work/file") != 0; }));
  GoOffline(kB);
  EXPECT_EQ(Read(kB, "work/file"), Chunks("abcdefghijkl"));
  Heal();
  EXPECT_EQ(UsageOf(kB).pinned_bytes, 12 * kChunkBytes);
  ASSERT_EQ(Try(kA, &SimFiles::Rename, std::string("work/file"), std::string("outside")), 0);
  Sleep(10 * kSecond);
  EXPECT_LE(UsageOf(kB).pinned_bytes + UsageOf(kB).cached_bytes, kCacheBytes);
}

// B has pinned the directory "work" and the file "docs/f", and A changes them.
class ThinPins : public Thin {
 protected:
  ThinPins() {
    MakeDirectory(kA, "work");
    MakeDirectory(kA, "docs");
    Publish(kA, "docs/f", "0");
    PinDirectory(kB, "work");
    const fs::Ino docs = Find(kB, "docs");
    Pin(kB, {Find(kB, "docs/f"), docs}, docs, "f");
    Sleep(5 * kSecond);
    SetRoundTrip(100 * kMilli);
  }

  void Rename(const std::string& from, const std::string& to) {
    ASSERT_EQ(Try(kA, &SimFiles::Rename, from, to), 0) << from;
  }
  void Save(const std::string& path, std::string_view letters) {
    Write(kA, path + ".tmp", Chunks(letters));
    Rename(path + ".tmp", path);
  }
  void InOneBurst(const std::function<void()>& work) {
    const uint64_t records = JournalOf(kA).shared().journal->own_records();
    work();
    EXPECT_EQ(JournalOf(kA).shared().journal->own_records(), records);
    Seal(kA);
  }
  // Cuts B off as soon as it shows the inode that has this path on A.
  void GoOfflineAtArrivalOf(const std::string& path) {
    const fs::Ino ino = Find(kA, path);
    ASSERT_NE(ino, 0U);
    ASSERT_TRUE(Within(90 * kSecond, [&] { return Find(kB, path) == ino; }));
    GoOffline(kB);
  }
  bool CanRead(const std::string& path, std::string_view letters) {
    return Read(kB, path) == Chunks(letters);
  }
};

TEST_F(ThinPins, NewDirectoriesArriveWithTheirFiles) {
  InOneBurst([&] {
    MakeDirectory(kA, "work/a");
    MakeDirectory(kA, "work/a/b");
    Write(kA, "work/a/f", Chunks("a"));
    Write(kA, "work/a/b/f", Chunks("bc"));
  });
  GoOfflineAtArrivalOf("work/a/b/f");
  EXPECT_TRUE(CanRead("work/a/f", "a"));
  EXPECT_TRUE(CanRead("work/a/b/f", "bc"));
}

TEST_F(ThinPins, SaveThroughATemporaryFileArrivesWithItsContent) {
  InOneBurst([&] { Save("docs/f", "ab"); });
  GoOfflineAtArrivalOf("docs/f");
  EXPECT_TRUE(CanRead("docs/f", "ab"));
}

// The second rename deletes a file of the burst, so it has a record of its own, without chunks.
TEST_F(ThinPins, SecondSaveArrivesWithItsContent) {
  Save("docs/f", "ab");
  Save("docs/f", "cd");
  GoOfflineAtArrivalOf("docs/f");
  EXPECT_TRUE(CanRead("docs/f", "cd"));
}

TEST_F(ThinPins, FileThatIsLargerThanTheCacheIsNotEvictedBeforeItsRename) {
  const std::string letters = "abcdefghijklmnopqrstuvwxyz";
  Publish(kA, "docs/next", letters);
  EXPECT_FALSE(Has(kB, 'a'));
  Rename("docs/next", "docs/f");
  GoOfflineAtArrivalOf("docs/f");
  EXPECT_TRUE(CanRead("docs/f", letters));
}

TEST_F(ThinPins, UnpinnedFilesOfTheSameRecordAreNotFetched) {
  InOneBurst([&] {
    Write(kA, "docs/sibling", Chunks("s"));
    MakeDirectory(kA, "docs/new");
    Write(kA, "docs/new/f", Chunks("n"));
    Write(kA, "work/passing", Chunks("p"));
    Rename("work/passing", "outside");
    Save("docs/f", "a");
  });
  Sleep(10 * kSecond);
  Rename("docs/sibling", "docs/renamed");
  Sleep(10 * kSecond);
  ASSERT_NE(Find(kB, "docs/renamed"), 0U);
  EXPECT_TRUE(Has(kB, 'a'));
  for (const char letter : {'s', 'n', 'p'}) {
    EXPECT_FALSE(Has(kB, letter)) << letter;
  }
}

TEST_F(ThinPins, NextFileOfTheSameTemporaryNameIsNotFetched) {
  Publish(kA, "docs/tmp", "a");
  Rename("docs/tmp", "docs/f");
  Sleep(5 * kSecond);
  Publish(kA, "docs/tmp", "s");
  Rename("docs/tmp", "docs/sibling");
  Sleep(5 * kSecond);
  EXPECT_TRUE(Has(kB, 'a'));
  EXPECT_FALSE(Has(kB, 's'));
}

TEST_F(ThinPins, FileInADirectoryThatIsMadeAnewArrivesWithItsContent) {
  ASSERT_EQ(Try(kA, &SimFiles::Unlink, std::string("docs/f")), 0);
  ASSERT_EQ(Try(kA, &SimFiles::RemoveDirectory, std::string("docs")), 0);
  MakeDirectory(kA, "docs");
  Write(kA, "docs/sibling", Chunks("s"));
  Write(kA, "docs/f", Chunks("a"));
  GoOfflineAtArrivalOf("docs/f");
  EXPECT_TRUE(CanRead("docs/f", "a"));
  EXPECT_FALSE(Has(kB, 's'));
}

TEST_F(ThinPins, PinFollowsADirectoryThatIsMadeAnewAndRenamed) {
  ASSERT_EQ(Try(kA, &SimFiles::RemoveDirectory, std::string("work")), 0);
  MakeDirectory(kA, "work");
  Write(kA, "work/f", Chunks("a"));
  Rename("work", "done");
  GoOfflineAtArrivalOf("done/f");
  EXPECT_TRUE(CanRead("done/f", "a"));
}

// The last record drops a chunk of the first, so B applies them all together.
TEST_F(ThinPins, StashArrivesWithWhatItBringsUnderAPin) {
  const auto write_record = [&](const std::string& path, std::string_view letters) {
    ASSERT_EQ(Try(kA, &SimFiles::WriteAt, path, 0U, Chunks(letters)), 0);
    Seal(kA);
  };
  Publish(kA, "early", "e");
  GoOffline(kB);
  write_record("scratch", "s");
  MakeDirectory(kA, "work/new");
  Seal(kA);
  write_record("work/new/f", "x");
  write_record("work/new/f", "a");
  write_record("next", "b");
  Rename("next", "docs/f");
  Rename("early", "work/new/early");
  Rename("docs/f", "docs/g");
  Save("docs/g", "c");
  write_record("scratch", "t");
  Sleep(kSecond);
  bus().MendAll();
  GoOfflineAtArrivalOf("docs/g");
  EXPECT_TRUE(CanRead("work/new/f", "a"));
  EXPECT_TRUE(CanRead("work/new/early", "e"));
  EXPECT_TRUE(CanRead("docs/g", "c"));
  for (const char letter : {'s', 't', 'x', 'b'}) {
    EXPECT_FALSE(Has(kB, letter)) << letter;
  }
}

// B has pinned a file of the server, and C is off.
class ThinTraffic : public Thin {
 protected:
  ThinTraffic() {
    SwitchOff(kC);
    MakeDirectory(kB, "work");
    PinDirectory(kB, "work");
    Sleep(5 * kSecond);
    Write(kA, "work/f", content_);
    Sleep(kHour);
    SetRoundTrip(20 * kMilli);
  }

  uint64_t CostOf(const std::function<void()>& change) {
    const uint64_t bytes = TrafficOf([&] {
      change();
      Sleep(5 * kSecond);
    });
    GoOffline(kB);
    EXPECT_TRUE(Read(kB, "work/f") == content_);
    return bytes;
  }
  void ChangeEachChunk() {
    for (uint64_t at = 0; at < content_.size(); at += kChunkBytes, Sleep(100 * kMilli)) {
      // Too large for a patch, which would travel in the record.
      content_.replace(at, 40'000, content_.substr(at, 39'000) + RandomBytes(1000));
      ASSERT_EQ(Try(kA, &SimFiles::WriteAt, std::string("work/f"), at, content_.substr(at, 40'000)),
                0);
    }
  }

  Bytes content_ = RandomBytes(6 * kChunkBytes);
};

TEST_F(ThinTraffic, ChangedChunksArriveAsDeltas) {
  EXPECT_LT(CostOf([&] { ChangeEachChunk(); }), kChunkBytes);
}

TEST_F(ThinTraffic, InsertedByteIsFoundInATemporaryFile) {
  const uint64_t bytes = CostOf([&] {
    Write(kA, "work/.f.Xy12", content_.insert(10, "x"));
    Sleep(kSecond);
    ASSERT_EQ(Try(kA, &SimFiles::Rename, std::string("work/.f.Xy12"), std::string("work/f")), 0);
  });
  EXPECT_LT(bytes, kChunkBytes);
}

TEST_F(ThinTraffic, ChunkWhoseBaseIsMissingArrivesWhole) {
  const client::ChunkId base = Sha256(ByteView(content_).substr(0, kChunkBytes));
  ASSERT_TRUE(*nodes_.Run(nodes_.node(kB)->chunks()->Discard(base, [] { return true; })));
  EXPECT_GT(CostOf([&] { ChangeEachChunk(); }), kChunkBytes);
}

TEST_F(Thin, AbsentFileRenamedOfflineOutlivesItsDeletion) {
  Publish(kA, "file", "ab");
  GoOffline(kB);
  ASSERT_EQ(Try(kB, &SimFiles::Rename, std::string("file"), std::string("kept")), 0);
  Remove(kA, "file");
  Sleep(kHour);
  Heal();
  Sleep(kHour);
  EXPECT_EQ(Read(kB, "kept"), Chunks("ab"));
}

TEST_F(Thin, OfflineCloneOutlivesItsOriginal) {
  MakeDirectory(kA, "other");
  Publish(kA, "file", "ab");
  GoOffline(kB);
  Clone(kB, "file", "other/clone");
  Remove(kA, "file");
  HoldBackStream(kA);
  bus().MendAll();
  Sleep(kHour / 10);
  Heal();
  Sleep(kHour);
  EXPECT_EQ(Read(kA, "other/clone"), Chunks("ab"));
}

TEST_F(Thin, SpaceReturnsAlthoughTheLaptopsNeverMeet) {
  Publish(kA, "replaced", "a");
  Publish(kA, "deleted", "b");
  SwitchOff(kB);
  SwitchOff(kC);
  Publish(kA, "replaced", "c");
  Remove(kA, "deleted");
  for (const size_t machine : {kB, kC, kB, kC, kB, kC}) {
    Boot(machine);
    Sleep(kHour / 12);
    SwitchOff(machine);
  }
  EXPECT_FALSE(Has(kA, 'a'));
  EXPECT_FALSE(Has(kA, 'b'));
}

TEST_F(Thin, RestsLikeAFullMachine) {
  MakeDirectory(kB, "work");
  PinDirectory(kB, "work");
  Publish(kB, "work/file", "abcdefghijkl");
  Publish(kB, "file", "mnopqrstuvw");
  Sleep(kHour);
  EXPECT_LT(TrafficOf([&] { Sleep(kHour); }), 200'000U);
}

class OneThin : public Thin {
 protected:
  OneThin() : Thin(1) {}
};

TEST_F(OneThin, EvictsWhileAFullMemberIsOffAndCarriesNamesToIt) {
  SwitchOff(kB);
  Publish(kC, "file", "ab");
  ASSERT_TRUE(EvictAll(kC));
  EXPECT_FALSE(Has(kC, 'a'));
  SwitchOff(kA);
  Boot(kB);
  Sleep(30 * kSecond);
  EXPECT_EQ(Read(kB, "file"), "errno " + std::to_string(ETIMEDOUT));
  EXPECT_EQ(Read(kC, "file"), "errno " + std::to_string(ETIMEDOUT));
  Sleep(30 * kSecond);
  EXPECT_EQ(LossOn(kB) + LossOn(kC), "");
  Boot(kA);
  EXPECT_TRUE(Within(60 * kSecond, [&] { return Has(kB, 'a') && Has(kB, 'b'); }));
}

// A and B each write chunk x and replace it. C misses A's replacement, and goes on using x.
TEST_F(OneThin, ChunkThatWasDroppedPutAndDroppedAgainWaitsForTheFirstDrop) {
  const auto overwrite = [&](size_t machine, uint64_t position, std::string_view letter) {
    ASSERT_EQ(Try(machine, &SimFiles::WriteAt, "f", position * kChunkBytes, Chunks(letter)), 0);
    Sleep(5 * kSecond);
  };
  const auto leave_out = [&](size_t machine) {
    Isolate(machine);
    Sleep(kHour / 12);
  };
  const auto swap_for = [&](size_t machine) {
    bus().MendAll();
    leave_out(machine);
  };
  Publish(kA, "f", "oa");
  leave_out(kB);
  overwrite(kB, 0, "x");
  overwrite(kB, 0, "z");
  overwrite(kA, 0, "x");
  swap_for(kA);
  overwrite(kA, 0, "q");
  swap_for(kC);
  overwrite(kC, 1, "c");
  EXPECT_TRUE(Has(kA, 'x'));

  Heal();
  Sleep(kHour / 12);
  std::set<Bytes> contents;
  for (const std::string& name : Names(kA)) {
    contents.insert(Read(kA, name));
  }
  EXPECT_TRUE(contents.contains(Chunks("xc")));
}

}  // namespace
}  // namespace kvfs::sim
