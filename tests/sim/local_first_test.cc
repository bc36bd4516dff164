// The schedules that the rules of doc/design/local-first.md stand for, on simulated nodes.
#include <fcntl.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "fs/meta/model/keys.h"
#include "fs/vfs/file/content_reader.h"
#include "kvcore/journal/log/keys.h"
#include "kvcore/node/local_first.h"
#include "tests/sim/sim_files.h"
#include "tests/sim/sim_mount.h"

namespace kvfs::sim {
namespace {

using journal::Stage;
using node::test::SimNodes;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::StartsWith;
using Mode = journal::Replicator::Mode;

constexpr int64_t kMilli = 1000;
constexpr int64_t kSecond = 1000 * kMilli;
constexpr size_t kChunkBytes = 128U << 10;
// The mounts; each of the first three is on the node of its index, whose id is one higher.
enum Machine : size_t { kA, kB, kC, kQuorum };

class LocalFirst : public ::testing::Test {
 protected:
  explicit LocalFirst(std::function<void(node::ClusterNodeOptions*)> adjust = {})
      : nodes_(11, 3, /*shuffle=*/true, /*gossip=*/false, /*members=*/3, 1, std::move(adjust)) {
    const NodeWorkloadParts parts{.cluster = &nodes_, .local_first_mounts = 3};
    for (size_t number = 0; number <= kQuorum; ++number) {
      mounts_.emplace_back(parts, number);
    }
    for (size_t number = 0; number <= kQuorum; ++number) {
      Mount(number);
    }
    Sleep(2 * kSecond);
  }

  ~LocalFirst() override {
    for (SimMount& mount : mounts_) {
      nodes_.Run(mount.Stop());
    }
  }

  void Mount(size_t machine) { ASSERT_TRUE(nodes_.Run(mounts_[machine].Ready())); }
  void Boot(size_t machine) {
    nodes_.Start(machine);
    ASSERT_TRUE(Within(kSecond, [&] { return nodes_.node(machine) != nullptr; }));
    Mount(machine);
  }

  env::sim::SimMessageBus& bus() { return nodes_.world().bus(); }
  int64_t Now() { return nodes_.world().scheduler().NowMicros(); }
  void Sleep(int64_t micros) { nodes_.world().RunFor(micros); }
  bool Within(int64_t micros, const std::function<bool()>& holds) {
    for (const int64_t end = Now() + micros; !holds(); Sleep(kMilli)) {
      if (Now() >= end) {
        return false;
      }
    }
    return true;
  }
  void SetRoundTrip(int64_t micros) {
    bus().SetDefaultLink({.min_delay_micros = micros / 2, .max_delay_micros = micros / 2});
  }
  void Isolate(size_t machine) { (void)bus().Partition({machine + 1}); }
  void CutBetween(size_t one, size_t other) {
    bus().Cut(one + 1, other + 1);
    bus().Cut(other + 1, one + 1);
  }
  void Heal() {
    bus().MendAll();
    bus().SetFilter({});
    Sleep(30 * kSecond);
  }
  // Records and chunks no longer reach the machine; everything else does.
  void HoldBackStream(size_t machine) {
    bus().SetFilter([machine](const env::Message& message) {
      return message.to != machine + 1 || message.lane != env::Lane::kBulk;
    });
  }

  SimFiles Files(size_t machine) { return SimFiles(mounts_[machine].vfs.get()); }
  template <typename... Parameters, typename... Arguments>
  int Try(size_t machine, Task<fs::Errno> (SimFiles::*call)(Parameters...),
          Arguments... arguments) {
    SimFiles files = Files(machine);
    return nodes_.Run((files.*call)(arguments...)).value();
  }
  void Write(size_t machine, const std::string& path, const Bytes& content) {
    ASSERT_EQ(Try(machine, &SimFiles::Write, path, content), 0) << path;
  }
  void MakeDirectory(size_t machine, const std::string& path) {
    ASSERT_EQ(Try(machine, &SimFiles::MakeDirectory, path), 0) << path;
  }
  Bytes Read(size_t machine, const std::string& path) {
    SimFiles files = Files(machine);
    const auto content = nodes_.Run(files.Read(path));
    return content.ok() ? *content : "errno " + std::to_string(content.error().value());
  }
  std::set<std::string> Names(size_t machine, const std::string& path = "") {
    SimFiles files = Files(machine);
    auto names = nodes_.Run(files.List(path));
    return names.ok() ? *names : std::set<std::string>{"cannot be listed"};
  }
  fs::Ino Find(size_t machine, const std::string& path) {
    SimFiles files = Files(machine);
    const auto ino = nodes_.Run(files.Find(path));
    return ino.ok() ? *ino : 0;
  }

  journal::Replicator& JournalOf(size_t machine) { return *nodes_.node(machine)->journal(); }
  size_t CountKeys(size_t machine, journal::Table table) {
    const Bytes prefix = journal::TablePrefix(table);
    size_t count = 0;
    for (auto keys = nodes_.node(machine)->store()->Scan(prefix, replication::PrefixEnd(prefix));
         keys->Valid(); keys->Next()) {
      ++count;
    }
    return count;
  }
  size_t CopiesOf(char letter) {
    const Bytes key = replication::ChunkDataKey(Sha256(Bytes(kChunkBytes, letter)));
    size_t copies = 0;
    for (const size_t machine : {kA, kB, kC}) {
      copies += *nodes_.node(machine)->store()->Contains(key) ? 1 : 0;
    }
    return copies;
  }
  static Bytes Chunks(std::string_view letters) {
    Bytes bytes;
    for (const char letter : letters) {
      bytes.append(kChunkBytes, letter);
    }
    return bytes;
  }

  struct OpenFile {
    fs::Vfs* vfs = nullptr;
    fs::Ino ino = 0;
    uint64_t handle = 0;
  };
  OpenFile Open(size_t machine, const std::string& path) {
    fs::Vfs* const vfs = mounts_[machine].vfs.get();
    const fs::Ino ino = Find(machine, path);
    return {vfs, ino, nodes_.Run(vfs->Open(ino, O_RDWR))->handle};
  }

  const Bytes no_file_ = "errno " + std::to_string(ENOENT);
  SimNodes nodes_;
  std::vector<SimMount> mounts_;
};

// ---- Speed ----

TEST_F(LocalFirst, OperationsDoNotWaitForTheNetwork) {
  SetRoundTrip(100 * kMilli);
  const int64_t began = Now();
  MakeDirectory(kA, "d");
  Write(kA, "d/f", Chunks("ab"));
  EXPECT_EQ(Try(kA, &SimFiles::Rename, "d/f", "g"), 0);
  EXPECT_EQ(Read(kA, "g"), Chunks("ab"));
  EXPECT_EQ(Try(kA, &SimFiles::RemoveDirectory, "d"), 0);
  EXPECT_EQ(Try(kA, &SimFiles::Sync), 0);
  EXPECT_LT(Now() - began, 50 * kMilli);
}

TEST_F(LocalFirst, ReadingSendsNoMessage) {
  MakeDirectory(kA, "d");
  Write(kA, "d/f", Chunks("ab"));
  Sleep(10 * kSecond);
  const uint64_t sent = bus().sent();
  const int64_t began = Now();
  EXPECT_EQ(Read(kB, "d/f"), Chunks("ab"));
  EXPECT_THAT(Names(kB, "d"), ElementsAre("f"));
  EXPECT_EQ(Read(kB, "d/missing"), no_file_);
  EXPECT_EQ(bus().sent(), sent);
  EXPECT_EQ(Now(), began);
}

TEST_F(LocalFirst, SavedFileShowsElsewhereWithinOneRoundTrip) {
  SetRoundTrip(100 * kMilli);
  Sleep(5 * kSecond);
  Write(kA, "f", Chunks("a"));
  EXPECT_TRUE(Within(100 * kMilli, [&] { return Read(kC, "f") == Chunks("a"); }));
}

TEST_F(LocalFirst, RenameAfterFsyncTravelsWithTheFile) {
  SetRoundTrip(100 * kMilli);
  Isolate(kC);  // so that it measures the link again
  Sleep(10 * kSecond);
  Heal();
  Write(kA, "new", "saved");
  EXPECT_EQ(Try(kA, &SimFiles::Sync), 0);
  Sleep(kMilli / 2);
  EXPECT_EQ(Try(kA, &SimFiles::Rename, "new", "f"), 0);
  EXPECT_TRUE(Within(100 * kMilli, [&] { return Read(kC, "f") == "saved"; }));
}

TEST_F(LocalFirst, FirstCreateAfterMountingDoesNotWait) {
  SetRoundTrip(100 * kMilli);
  Sleep(15 * kSecond);
  for (const char* name : {"online", "offline"}) {
    nodes_.Run(mounts_[kA].Stop());
    Mount(kA);
    const int64_t began = Now();
    Write(kA, name, "x");
    EXPECT_LT(Now() - began, 50 * kMilli) << name;
    Isolate(kA);
  }
}

TEST_F(LocalFirst, FirstOperationAfterCutDoesNotPause) {
  Isolate(kA);
  const int64_t began = Now();
  Write(kA, "f", "offline");
  EXPECT_EQ(Try(kA, &SimFiles::Sync), 0);
  EXPECT_LT(Now() - began, 50 * kMilli);
}

// ---- Order ----

TEST_F(LocalFirst, PeerNeverHasWhatTheAuthorLosesInPowerFailure) {
  Write(kA, "f", "sent");
  ASSERT_TRUE(Within(kSecond, [&] { return Read(kB, "f") == "sent"; }));
  nodes_.CutPower(kA);
  Isolate(kA);
  Boot(kA);
  EXPECT_EQ(Read(kA, "f"), "sent");
}

TEST_F(LocalFirst, RecordOnOneDiskIsNotMerged) {
  MakeDirectory(kA, "from");
  MakeDirectory(kA, "to");
  Write(kA, "from/f", "moved");
  Sleep(10 * kSecond);
  bus().SetFilter([](const env::Message& message) {
    return message.from != kA + 1 || message.lane != env::Lane::kBulk;
  });
  EXPECT_EQ(Try(kA, &SimFiles::Rename, "from/f", "to/f"), 0);
  Sleep(10 * kSecond);
  EXPECT_THAT(Names(kQuorum, "from"), ElementsAre("f"));
  nodes_.Kill(kA);
  nodes_.LoseDisk(kA);
  Heal();
  for (const size_t machine : {kB, kC, kQuorum}) {
    EXPECT_THAT(Names(machine, "from"), ElementsAre("f"));
    EXPECT_THAT(Names(machine, "to"), IsEmpty());
  }
}

TEST_F(LocalFirst, PeersFinishRenameAfterAuthorLosesItsDisk) {
  MakeDirectory(kA, "from");
  MakeDirectory(kA, "to");
  Write(kA, "from/f", "moved");
  Sleep(10 * kSecond);
  CutBetween(kA, kC);
  EXPECT_EQ(Try(kA, &SimFiles::Rename, "from/f", "to/f"), 0);
  ASSERT_TRUE(Within(kSecond, [&] { return Read(kB, "to/f") == "moved"; }));
  nodes_.Kill(kA);
  nodes_.LoseDisk(kA);
  Sleep(20 * kSecond);
  EXPECT_FALSE(JournalOf(kC).HasUnmergedRecords());
  for (const size_t machine : {kB, kC, kQuorum}) {
    EXPECT_THAT(Names(machine, "from"), IsEmpty());
    EXPECT_EQ(Read(machine, "to/f"), "moved");
  }
}

TEST_F(LocalFirst, RemovalIsAppliedAfterTheCreationThatItSaw) {
  CutBetween(kA, kC);
  Write(kA, "f", "short-lived");
  ASSERT_TRUE(Within(kSecond, [&] { return Read(kB, "f") == "short-lived"; }));
  EXPECT_EQ(Try(kB, &SimFiles::Unlink, "f"), 0);
  Write(kB, "after", "the removal");
  ASSERT_TRUE(Within(kSecond, [&] { return Read(kC, "after") == "the removal"; }));
  EXPECT_EQ(Read(kC, "f"), no_file_);
  Heal();
  for (const size_t machine : {kA, kB, kC, kQuorum}) {
    EXPECT_THAT(Names(machine), ElementsAre("after"));
  }
}

TEST_F(LocalFirst, ReplicaDefersTrunkThatIsAheadOfItsJournal) {
  MakeDirectory(kA, "objects");
  MakeDirectory(kA, "refs");
  Sleep(10 * kSecond);
  HoldBackStream(kC);
  Write(kA, "objects/1", "object");
  Write(kA, "refs/main", "1");
  Sleep(20 * kSecond);
  EXPECT_EQ(Read(kQuorum, "refs/main"), "1");
  EXPECT_EQ(Read(kC, "refs/main"), no_file_);
  Heal();
  EXPECT_EQ(Read(kC, "refs/main"), "1");
  EXPECT_FALSE(JournalOf(kC).has_skipped_ahead());
}

TEST_F(LocalFirst, LaggingReplicaStillMakesMajority) {
  HoldBackStream(kC);
  Write(kA, "f", "merged without C");
  Sleep(10 * kSecond);
  nodes_.Kill(kA);
  Sleep(3 * kSecond);
  Write(kQuorum, "g", "needs C");
  EXPECT_TRUE(JournalOf(kC).has_skipped_ahead());
  EXPECT_EQ(*nodes_.node(kB)->replica()->branches.List({}, 1), std::vector<Bytes>());
}

// ---- Quorum mounts beside ----

TEST_F(LocalFirst, QuorumReadMergesWhatMajorityHolds) {
  mounts_[kA].local_first_options.sync_majority = true;
  nodes_.Run(mounts_[kA].Stop());
  Mount(kA);
  MakeDirectory(kA, "d");
  Write(kA, "d/f", "just now");
  EXPECT_EQ(Try(kA, &SimFiles::Sync), 0);
  const int64_t began = Now();
  EXPECT_EQ(Read(kQuorum, "d/f"), "just now");
  EXPECT_LT(Now() - began, 100 * kMilli);  // before the feeder would have merged it
}

TEST_F(LocalFirst, WritesOfQuorumMountReachLocalFirstMounts) {
  Write(kA, "f", "first");
  Sleep(kSecond);
  Write(kQuorum, "f", Chunks("q"));
  EXPECT_TRUE(Within(kSecond, [&] { return Read(kB, "f") == Chunks("q"); }));
  EXPECT_EQ(Try(kQuorum, &SimFiles::Unlink, "f"), 0);
  EXPECT_TRUE(Within(kSecond, [&] { return Read(kA, "f") == no_file_; }));
  Write(kA, "f", "again");
  Heal();
  EXPECT_THAT(Names(kQuorum), ElementsAre("f"));
}

TEST_F(LocalFirst, BusyDirectoryStillGivesSpaceBack) {
  Write(kA, "large", Chunks("x"));
  ASSERT_TRUE(Within(kSecond, [&] { return CopiesOf('x') == 3; }));
  Write(kA, "large", Chunks("y"));
  int count = 0;
  EXPECT_TRUE(Within(20 * kSecond, [&] {
    Sleep(20 * kMilli);
    Write(kB, "busy", std::to_string(++count));
    return CopiesOf('x') == 0;
  }));
}

// ---- Conflicts ----

TEST_F(LocalFirst, RemovedDirectoryReturnsForFileMadeInItMeanwhile) {
  MakeDirectory(kA, "d");
  Write(kA, "d/old", "long ago");
  EXPECT_EQ(Try(kA, &SimFiles::Unlink, "d/old"), 0);
  Sleep(10 * kSecond);
  Isolate(kA);
  EXPECT_EQ(Try(kB, &SimFiles::RemoveDirectory, "d"), 0);
  Write(kA, "d/f", "new");
  Sleep(10 * kSecond);
  Heal();
  for (const size_t machine : {kA, kB, kC, kQuorum}) {
    EXPECT_EQ(Read(machine, "d/f"), "new");
  }
}

TEST_F(LocalFirst, ConflictThatTwoMachinesMeetIsResolvedOnce) {
  Write(kA, "f", "ancestor");
  Sleep(10 * kSecond);
  Isolate(kA);
  Sleep(3 * kSecond);
  Write(kA, "f", "of A");
  Sleep(10 * kMilli);
  Write(kB, "f", "of B");
  SetRoundTrip(40 * kMilli);
  bus().MendAll();
  ASSERT_TRUE(Within(10 * kSecond, [&] {
    return JournalOf(kA).shared().journal->extent().applied ==
           JournalOf(kB).shared().journal->extent().applied;
  }));
  const uint64_t records = JournalOf(kA).shared().journal->extent().order;
  SimFiles on_a = Files(kA);
  SimFiles on_b = Files(kB);
  auto reading = on_a.Read("f");
  EXPECT_EQ(*nodes_.Run(on_b.Read("f")), "of B");
  EXPECT_EQ(*nodes_.Run(std::move(reading)), "of B");
  Heal();
  EXPECT_EQ(JournalOf(kA).shared().journal->extent().order, records);
  const std::set<std::string> names = Names(kC);
  ASSERT_THAT(names, ElementsAre("f", StartsWith("f.conflict")));
  EXPECT_EQ(Read(kC, *names.rbegin()), "of A");
}

// ---- Chunks ----

TEST_F(LocalFirst, LateDropSparesChunkThatWasPutAgain) {
  for (const char* const letter : {"x", "y", "x"}) {
    EXPECT_EQ(Try(kA, &SimFiles::WriteAt, "f", 0U, Chunks(letter)), 0);
  }
  Sleep(20 * kSecond);
  EXPECT_EQ(CopiesOf('x'), 3);
  EXPECT_EQ(CopiesOf('y'), 0);
}

TEST_F(LocalFirst, AbsentMachineSuppliesChunkThatTheOthersHaveDropped) {
  Write(kA, "f", Chunks("xz"));
  Sleep(10 * kSecond);
  Isolate(kB);
  EXPECT_EQ(Try(kA, &SimFiles::WriteAt, "f", 0U, Chunks("y")), 0);
  Sleep(20 * kSecond);
  EXPECT_EQ(CopiesOf('x'), 1);
  EXPECT_EQ(Try(kB, &SimFiles::WriteAt, "f", kChunkBytes, Chunks("w")), 0);
  Heal();
  EXPECT_EQ(CopiesOf('x'), 3);
  std::set<Bytes> contents;
  for (const std::string& name : Names(kC)) {
    contents.insert(Read(kC, name));
  }
  EXPECT_TRUE(contents == std::set({Chunks("yz"), Chunks("xw")}));
}

// Longer than the list of chunks that an inode holds itself, so that it has a tree.
constexpr std::string_view kLongFile = "xabcdefghijk";

TEST_F(LocalFirst, DeletedFileFreesSpaceWhileMachineIsAway) {
  Write(kA, "f", Chunks(kLongFile));
  Sleep(10 * kSecond);
  Isolate(kB);
  EXPECT_EQ(Try(kA, &SimFiles::Unlink, "f"), 0);
  Sleep(90 * kSecond);
  EXPECT_EQ(CopiesOf('x'), 1);
  EXPECT_TRUE(Read(kB, "f") == Chunks(kLongFile));
  const fs::Ino ino = Find(kB, "f");
  Heal();
  EXPECT_EQ(CopiesOf('x'), 0);
  const client::ItemKey record{fs::keys::DirectoryPk(fs::kRootIno), fs::keys::Inode(ino)};
  EXPECT_FALSE(nodes_.Run(mounts_[kQuorum].client->Get(record))->has_value());
}

TEST_F(LocalFirst, FileRenamedOfflineReturnsWholeAfterItsSpaceWasFreed) {
  Write(kA, "f", Chunks(kLongFile));
  Sleep(10 * kSecond);
  Isolate(kB);
  EXPECT_EQ(Try(kB, &SimFiles::Rename, "f", "kept"), 0);
  EXPECT_EQ(Try(kA, &SimFiles::Unlink, "f"), 0);
  Sleep(90 * kSecond);
  ASSERT_EQ(CopiesOf('x'), 1);
  Heal();
  EXPECT_EQ(CopiesOf('x'), 3);
  EXPECT_TRUE(Read(kC, "kept") == Chunks(kLongFile));
}

TEST_F(LocalFirst, DropOfCommitWithoutWritesIsVoidIfItsItemHasChanged) {
  Write(kA, "f", Chunks("xz"));
  Sleep(10 * kSecond);
  const fs::Ino ino = Find(kA, "f");
  const client::ItemKey key{fs::keys::DirectoryPk(fs::kRootIno), fs::keys::Inode(ino)};
  Isolate(kB);
  client::Commit commit;
  client::Txn& txn = commit.txns.emplace_back();
  txn.pk = key.pk;
  txn.asserts.push_back({client::Assert::Kind::kVersion, key.ck,
                         (*nodes_.Run(mounts_[kA].client->Get(key)))->version});
  commit.drops.push_back({Sha256(Chunks("x")), {fs::kRootIno, ino, 0, 0}});
  ASSERT_TRUE(nodes_.Run(mounts_[kA].client->Submit(commit)).status.ok());
  EXPECT_EQ(Try(kB, &SimFiles::Rename, "f", "g"), 0);
  Sleep(20 * kSecond);
  ASSERT_EQ(CopiesOf('x'), 1);
  Heal();
  EXPECT_EQ(CopiesOf('x'), 1);
}

TEST_F(LocalFirst, ReturningMachineNeverShowsVersionWhoseChunksAreGone) {
  Write(kA, "f", Chunks("a"));
  Sleep(10 * kSecond);
  Isolate(kB);
  EXPECT_EQ(Try(kA, &SimFiles::WriteAt, "f", 0U, Chunks("b")), 0);
  for (const char* const letters : {"cdefghij", "klmnopqr", "stuvwxyz"}) {
    Write(kA, letters, Chunks(letters));  // more than one reply takes
  }
  EXPECT_EQ(Try(kA, &SimFiles::WriteAt, "f", 0U, Chunks("0")), 0);
  Sleep(20 * kSecond);
  ASSERT_EQ(CopiesOf('b'), 0);
  SetRoundTrip(100 * kMilli);
  bus().MendAll();
  ASSERT_TRUE(Within(10 * kSecond, [&] { return CopiesOf('c') == 3; }));
  Isolate(kB);
  Sleep(5 * kSecond);
  EXPECT_TRUE(Read(kB, "f") == Chunks("a"));
  Heal();
  EXPECT_TRUE(Read(kB, "f") == Chunks("0"));
  EXPECT_EQ(CountKeys(kB, journal::Table::kMissing), 0);
}

TEST_F(LocalFirst, RecordLargerThanOneReplyArrivesWhole) {
  const Bytes content = Chunks("abcdefghijklmnopqrstuvwx");
  Write(kA, "f", content);
  ASSERT_TRUE(Within(5 * kSecond, [&] { return CopiesOf('x') == 3; }));
  Sleep(100 * kMilli);
  Isolate(kC);
  EXPECT_TRUE(Read(kC, "f") == content);
}

// ---- What stays exact ----

class LockHandOver : public LocalFirst {
 protected:
  // Returns what B reads under the lock after A has written under it, while the records to `slow`
  // machines are held back for `micros`.
  Bytes ReadAfterHandOver(const std::set<env::NodeId>& slow, int64_t micros) {
    Write(kA, "db", "old");
    Sleep(5 * kSecond);
    const OpenFile first = Open(kA, "db");
    const OpenFile next = Open(kB, "db");
    const fs::LockRequest lock{.owner = 1, .exclusive = true};
    EXPECT_TRUE(nodes_.Run(first.vfs->SetLock(first.ino, first.handle, lock, nullptr)).ok());
    bus().SetFilter([this, slow, until = Now() + micros](const env::Message& message) {
      return message.lane != env::Lane::kBulk || !slow.contains(message.to) || Now() >= until;
    });
    EXPECT_TRUE(nodes_.Run(first.vfs->Write(first.ino, first.handle, 0, "new")).ok());
    auto unlocking = first.vfs->ClearLock(first.ino, first.handle, lock);
    EXPECT_TRUE(
        nodes_.Run(next.vfs->SetLock(next.ino, next.handle, lock, std::make_shared<fs::LockWait>()))
            .ok());
    Bytes read = fs::JoinPieces(*nodes_.Run(next.vfs->Read(next.ino, next.handle, 0, 10)));
    EXPECT_TRUE(nodes_.Run(std::move(unlocking)).ok());
    return read;
  }
};

TEST_F(LockHandOver, TakerCatchesUpFirst) {
  EXPECT_EQ(ReadAfterHandOver({kB + 1}, 3 * kSecond), "new");
}

TEST_F(LockHandOver, HolderKeepsLockUntilMajorityHasItsWritesEvenBeyondTheLease) {
  EXPECT_EQ(ReadAfterHandOver({kB + 1, kC + 1}, 2 * fs::LockOptions().lease_micros), "new");
}

TEST_F(LocalFirst, LockExcludesOtherMountsOfBothKinds) {
  Write(kA, "f", "not merged yet");
  const OpenFile held = Open(kA, "f");
  const fs::LockRequest lock{.owner = 1, .exclusive = true};
  ASSERT_TRUE(nodes_.Run(held.vfs->SetLock(held.ino, held.handle, lock, nullptr)).ok());
  Sleep(50 * kMilli);
  for (const size_t machine : {kB, kQuorum}) {
    const OpenFile file = Open(machine, "f");
    EXPECT_EQ(nodes_.Run(file.vfs->SetLock(file.ino, file.handle, lock, nullptr)).value(), EAGAIN);
  }
}

TEST_F(LocalFirst, LocksWorkOffline) {
  Write(kA, "f", "x");
  Isolate(kA);
  Sleep(3 * kSecond);
  const OpenFile file = Open(kA, "f");
  const int64_t began = Now();
  const fs::LockRequest lock{.owner = 1, .exclusive = true};
  EXPECT_TRUE(nodes_.Run(file.vfs->SetLock(file.ino, file.handle, lock, nullptr)).ok());
  EXPECT_LT(Now() - began, 50 * kMilli);
}

TEST_F(LocalFirst, StrongDirectoryIsExact) {
  MakeDirectory(kA, "strong");
  ASSERT_TRUE(nodes_
                  .Run(mounts_[kA].vfs->SetXattr(Find(kA, "strong"), "user.kvfs.consistency",
                                                 "strong", 0, false))
                  .ok());
  SetRoundTrip(20 * kMilli);
  MakeDirectory(kA, "strong/once");
  EXPECT_EQ(Try(kB, &SimFiles::MakeDirectory, "strong/once"), EEXIST);
  Write(kB, "strong/f", "at once");
  EXPECT_EQ(Read(kC, "strong/f"), "at once");
  Isolate(kA);
  SimFiles on_a = Files(kA);
  auto reading = on_a.Read("strong/f");
  Sleep(4 * kSecond);
  Heal();
  EXPECT_TRUE(nodes_.Run(std::move(reading)).ok()) << "a short outage is waited out";
  Isolate(kA);
  Sleep(3 * kSecond);
  EXPECT_EQ(Try(kA, &SimFiles::Write, "strong/f", "offline"), ETIMEDOUT);
}

TEST_F(LocalFirst, NoticeFollowsTheChangeOfTheLocalReplica) {
  Write(kA, "f", "old");
  Sleep(5 * kSecond);
  const OpenFile file = Open(kC, "f");
  const auto read = [&] {
    return fs::JoinPieces(*nodes_.Run(file.vfs->Read(file.ino, file.handle, 0, 10)));
  };
  EXPECT_EQ(read(), "old");
  HoldBackStream(kC);
  Write(kA, "f", "new");
  Sleep(10 * kSecond);  // the primary has merged it
  EXPECT_EQ(read(), "old");
  Heal();
  EXPECT_EQ(read(), "new");
}

// ---- Offline and restarts ----

TEST_F(LocalFirst, MachinesThatAllLostPowerStartAlone) {
  Write(kA, "f", "before");
  Sleep(5 * kSecond);
  for (const size_t machine : {kA, kB, kC}) {
    nodes_.CutPower(machine);
  }
  Boot(kC);
  EXPECT_EQ(Read(kC, "f"), "before");
  Write(kC, "g", "alone");
  Boot(kA);
  Boot(kB);
  Heal();
  EXPECT_EQ(Read(kA, "g"), "alone");
  EXPECT_FALSE(JournalOf(kA).HasUnmergedRecords());
}

TEST_F(LocalFirst, ManyStartsOfflineLoseNothing) {
  constexpr size_t kStarts = 24;
  Isolate(kA);
  for (size_t start = 0; start < kStarts; ++start) {
    nodes_.Kill(kA);
    Boot(kA);
    Write(kA, "f" + std::to_string(start), "new");
    Write(kA, "same", std::to_string(start));
  }
  Heal();
  EXPECT_EQ(Names(kB).size(), kStarts + 1);
  EXPECT_EQ(Read(kQuorum, "same"), std::to_string(kStarts - 1));
}

TEST_F(LocalFirst, JournalIsEmptyOnceAllMembersHaveMergedIt) {
  Isolate(kC);
  MakeDirectory(kA, "d");
  Write(kA, "d/f", Chunks("a"));
  Write(kA, "d/f", Chunks("b"));
  Sleep(20 * kSecond);
  EXPECT_EQ(CountKeys(kA, journal::Table::kPending), 0);
  EXPECT_GT(CountKeys(kA, journal::Table::kRecord), 0);  // for C
  const journal::PeerLag lag = JournalOf(kA).Summarize().peers.back();
  EXPECT_FALSE(lag.is_reachable);
  EXPECT_EQ(lag.behind.changes, CountKeys(kA, journal::Table::kRecord));
  EXPECT_GT(lag.behind.bytes, 2 * kChunkBytes);
  Heal();
  for (const size_t machine : {kA, kB, kC}) {
    for (const auto table :
         {journal::Table::kRecord, journal::Table::kPending, journal::Table::kIndex,
          journal::Table::kUnpruned, journal::Table::kDrop}) {
      EXPECT_EQ(CountKeys(machine, table), 0) << machine << static_cast<char>(table);
    }
  }
}

TEST_F(LocalFirst, WipedMachineCatchesUpThroughTheTrunk) {
  MakeDirectory(kA, "d");
  Write(kA, "d/f", Chunks("a"));
  Sleep(20 * kSecond);
  nodes_.Kill(kC);
  nodes_.LoseDisk(kC);
  Boot(kC);
  EXPECT_EQ(Read(kC, "d/f"), Chunks("a"));
  EXPECT_TRUE(Within(20 * kSecond, [&] { return JournalOf(kC).mode() == Mode::kLocal; }));
  Write(kA, "d/g", "later");
  EXPECT_TRUE(Within(kSecond, [&] { return Read(kC, "d/g") == "later"; }));
  Sleep(120 * kSecond);
  Isolate(kC);
  EXPECT_EQ(Read(kC, "d/f"), Chunks("a"));
}

TEST_F(LocalFirst, StoreWithJournalHasItsOwnFormat) {
  for (const size_t machine : {kA, kB, kC}) {
    EXPECT_TRUE(node::LoadIdentity(nodes_.node(machine)->store())->has_journal);
  }
  SimNodes plain(3);
  EXPECT_FALSE(node::LoadIdentity(plain.node(0)->store())->has_journal);
}

// ---- Bounds ----

constexpr uint64_t kSmallBacklog = 100 * journal::Throttle::kRecordWeight;

class LocalFirstWithSmallBacklog : public LocalFirst {
 protected:
  LocalFirstWithSmallBacklog()
      : LocalFirst([](node::ClusterNodeOptions* options) {
          options->journal.max_backlog_bytes = kSmallBacklog;
        }) {}

  uint64_t Unmerged() {
    const journal::Shared& shared = JournalOf(kA).shared();
    return journal::Distance(shared.journal->extent().applied,
                             shared.progress->Own(Stage::kMerged));
  }
};

TEST_F(LocalFirstWithSmallBacklog, FastWriterIsSlowedDown) {
  SetRoundTrip(20 * kMilli);
  for (int i = 0; i < 300; ++i) {
    Write(kA, std::to_string(i), "x");
    ASSERT_LE(Unmerged(), 100);
  }
}

TEST_F(LocalFirstWithSmallBacklog, OfflineWriterIsNot) {
  Isolate(kA);
  Sleep(3 * kSecond);
  const int64_t began = Now();
  for (int i = 0; i < 300; ++i) {
    Write(kA, std::to_string(i), "x");
  }
  EXPECT_LT(Now() - began, kSecond);
  EXPECT_GT(Unmerged(), 300);
}

// ---- Enabling ----

Status EnableOn(SimNodes* nodes) { return nodes->Run(nodes->node(0)->journal()->EnableCluster()); }

TEST(LocalFirstCluster, IsRefusedWithMoreNodesThanReplicas) {
  SimNodes nodes(5, 4);
  EXPECT_THAT(EnableOn(&nodes).message(), HasSubstr("--replicas all"));
  EXPECT_FALSE(nodes.node(0)->journal()->is_enabled());
}

TEST(LocalFirstCluster, AsksAgainIfTheFirstRequestFails) {
  SimNodes nodes(5);
  (void)nodes.world().bus().Partition({3});
  auto enabling = nodes.node(0)->journal()->EnableCluster();
  nodes.world().RunFor(2 * kSecond);
  nodes.world().bus().MendAll();
  EXPECT_TRUE(nodes.Run(std::move(enabling)).ok());
}

TEST(LocalFirstCluster, NeedsAllNodesOnce) {
  SimNodes nodes(5);
  nodes.Kill(2);
  EXPECT_THAT(EnableOn(&nodes).message(), HasSubstr("node 3 does not answer"));
  nodes.world().RunFor(5 * kSecond);
  EXPECT_FALSE(nodes.node(0)->journal()->is_enabled());
  EXPECT_FALSE(nodes.node(1)->journal()->is_enabled());
}

}  // namespace
}  // namespace kvfs::sim
