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
    fs::pb::Pin pin;
    pin.set_ino(Find(machine, path));
    pin.set_home(pin.ino());
    pin.set_parent(fs::kRootIno);
    pin.set_name(path);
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

TEST_F(Thin, LaptopKeepsTheChunkThatTheServerCouldNotGet) {
  const Bytes chunk = Chunks("x");
  const Bytes key = replication::ChunkDataKey(Sha256(chunk));
  const auto store_on_laptop = [&](replication::StoreWrite::Kind kind) {
    std::vector<replication::StoreWrite> writes{{.kind = kind, .key = key, .large = chunk}};
    ASSERT_TRUE(nodes_.node(kB)->store()->Apply(std::move(writes), {}).ok());
  };
  GoOffline(kB);
  Publish(kB, "f", "xa");
  store_on_laptop(replication::StoreWrite::Kind::kDeleteLarge);  // as if its disk misread it
  bus().MendAll();
  ASSERT_TRUE(Within(60 * kSecond, [&] { return Has(kA, 'a') && !Names(kA).empty(); }));
  GoOffline(kB);
  store_on_laptop(replication::StoreWrite::Kind::kPutLarge);
  ASSERT_FALSE(Has(kA, 'x'));
  ASSERT_EQ(Try(kA, &SimFiles::WriteAt, "f", kChunkBytes, Chunks("b")), 0);
  Publish(kB, "f", "y");
  Sleep(kHour / 12);
  EXPECT_TRUE(Has(kB, 'x'));

  Heal();
  Sleep(kHour / 12);
  std::set<Bytes> contents;
  for (const std::string& name : Names(kA)) {
    contents.insert(Read(kA, name));
  }
  EXPECT_TRUE(contents.contains(Chunks("xb")));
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
