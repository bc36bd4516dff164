// When chunks are sent and dropped.
#include "fs/model/keys.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/proto/rpc.pb.h"
#include "tests/sim/local_first/machines_test_support.h"

namespace kvfs::sim {
namespace {

TEST_F(LocalFirst, LateDropSparesChunkThatWasPutAgain) {
  for (const char* const letter : {"x", "y", "x"}) {
    EXPECT_EQ(Try(kA, &SimFiles::WriteAt, "f", 0U, Chunks(letter)), 0);
    Seal(kA);
  }
  Sleep(20 * kSecond);
  EXPECT_EQ(CopiesOf('x'), 3);
  EXPECT_EQ(CopiesOf('y'), 0);
}

class WriterAheadOfTheLink : public LocalFirst {
 protected:
  // Returns how many copies of a file's first version are left after a minute of rewriting it. The
  // records for `machines` take 4 s, as if they stood in a queue; other messages are quick.
  size_t CopiesLeftWhileDelaying(const std::set<size_t>& machines) {
    Write(kA, "f", Chunks("x"));
    Sleep(10 * kSecond);
    bool is_due = false;
    bus().SetFilter([&](const env::Message& message) {
      if (message.lane != env::Lane::kBulk || !machines.contains(message.to - 1) || is_due) {
        return true;
      }
      nodes_.world().scheduler().PostAfter(4 * kSecond, env::Priority::kForeground, [&, message] {
        is_due = true;
        (void)bus().Send(message).ok();
        is_due = false;
      });
      return false;
    });
    for (int version = 0; version < 300; ++version) {
      Write(kA, "f", std::to_string(version));
      Sleep(200 * kMilli);
    }
    const size_t copies = CopiesOf('x');
    Heal();
    return copies;
  }
};

TEST_F(WriterAheadOfTheLink, SpaceReturnsWhileAllPeersLag) {
  EXPECT_EQ(CopiesLeftWhileDelaying({kB, kC}), 0);
}

TEST_F(WriterAheadOfTheLink, SpaceReturnsWhileOnePeerLags) {
  EXPECT_EQ(CopiesLeftWhileDelaying({kC}), 0);
}

TEST_F(LocalFirst, AntiEntropyDoesNotRestoreChunkThatThePeersAreAboutToDrop) {
  Write(kA, "f", Chunks("x"));
  Sleep(10 * kSecond);
  const replication::ChunkId id = Sha256(Chunks("x"));
  const replication::ChunkRef ref{fs::kRootIno, Find(kA, "f"), 0, 0};
  replication::pb::DropChunkRequest drop;
  drop.set_id(Bytes(AsBytes(id)));
  *drop.add_refs() = replication::ToProto(ref);
  drop.mutable_stamp()->mutable_epoch()->set_number(UINT64_MAX);
  ASSERT_TRUE(nodes_.Run(nodes_.node(kA)->chunks()->Drop(drop)).ok());
  const auto repair_with = [&](const std::optional<Bytes>& queued) {
    for (const size_t machine : {kB, kC}) {
      std::vector<replication::StoreWrite> writes{
          replication::WriteOf(journal::ReferenceKey(journal::Table::kDrop, id, ref), queued)};
      EXPECT_TRUE(nodes_.node(machine)->store()->Apply(std::move(writes), {}).ok());
    }
    return nodes_.Run(nodes_.node(kA)->anti_entropy()->CompareNow()).healed;
  };
  EXPECT_EQ(repair_with(Bytes()), 0);
  EXPECT_EQ(CopiesOf('x'), 2);
  EXPECT_EQ(repair_with(std::nullopt), 1);
}

TEST_F(LocalFirst, AntiEntropySkipsChunksThatArriveDuringItsRound) {
  Write(kA, "f", Chunks("x"));  // only the chunks of a file that exists are repaired
  const fs::Ino file = Find(kA, "f");
  const auto put_chunks = [&](size_t machine) {
    for (uint64_t number = 0; number < 3000; ++number) {
      replication::pb::PutChunkRequest put;
      put.set_data(std::to_string(number));
      put.set_has_data(true);
      put.set_id(Bytes(AsBytes(Sha256(put.data()))));
      *put.add_refs() = replication::ToProto({fs::kRootIno, file, 0, number});
      ASSERT_TRUE(nodes_.Run(nodes_.node(machine)->chunks()->Put(put)).ok());
    }
  };
  Sleep(10 * kSecond);
  SetRoundTrip(100 * kMilli);
  put_chunks(kA);
  put_chunks(kB);
  const int64_t start = Now();
  auto round = nodes_.node(kC)->anti_entropy()->CompareNow();
  Sleep(10 * kSecond);
  put_chunks(kC);
  EXPECT_GT(nodes_.Run(std::move(round)).healed, 0);
  // Asking the peers about each chunk would take 600 s.
  EXPECT_LT(Now() - start, 90 * kSecond);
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

// Otherwise B could edit the second chunk offline, while the others replace the first and free it.
TEST_F(LocalFirst, NewDiskWorksOfflineOnlyOnceItHasItsChunks) {
  Write(kA, "f", Chunks("xz"));
  Sleep(10 * kSecond);
  bus().SetFilter([](const env::Message& message) {
    node::pb::RpcHeader header;
    (void)header.ParseFromString(message.header);
    return message.from != kB + 1 ||
           static_cast<replication::Method>(header.method()) != replication::Method::kReadChunk;
  });
  nodes_.Kill(kB);
  nodes_.LoseDisk(kB);
  Boot(kB);
  const auto is_local = [&] { return JournalOf(kB).mode() == Mode::kLocal; };
  EXPECT_FALSE(Within(60 * kSecond, is_local));
  EXPECT_THAT(Names(kB), ElementsAre("f"));
  bus().SetFilter({});
  ASSERT_TRUE(Within(60 * kSecond, is_local));
  EXPECT_EQ(CopiesOf('x'), 3);
}

TEST_F(LocalFirst, ChunkOfQuorumMountIsDroppedWhileMachineIsAway) {
  Write(kQuorum, "f", Chunks("xz"));
  Sleep(10 * kSecond);
  Isolate(kB);
  nodes_.Kill(kA);
  Boot(kA);
  EXPECT_EQ(Try(kA, &SimFiles::WriteAt, "f", 0U, Chunks("y")), 0);
  Sleep(20 * kSecond);
  EXPECT_EQ(CopiesOf('x'), 1);
}

TEST_F(LocalFirst, ContentWrittenAndReplacedWhileMachineIsAwayIsDropped) {
  Sleep(10 * kSecond);
  Isolate(kB);
  Write(kA, "f", Chunks("x"));
  Sleep(10 * kSecond);
  ASSERT_EQ(CopiesOf('x'), 2);
  Write(kA, "f", Chunks("y"));
  Sleep(20 * kSecond);
  EXPECT_EQ(CopiesOf('x'), 0);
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

TEST_F(LocalFirst, DropSparesAChunkThatAContentNames) {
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
  EXPECT_EQ(CopiesOf('x'), 3);
  Heal();
  EXPECT_EQ(Read(kC, "g"), Chunks("xz"));
}

TEST_F(LocalFirst, ReturningMachineNeverShowsVersionWhoseChunksAreGone) {
  Write(kA, "f", Chunks("a"));
  Sleep(10 * kSecond);
  Isolate(kB);
  EXPECT_EQ(Try(kA, &SimFiles::WriteAt, "f", 0U, Chunks("b")), 0);
  Seal(kA);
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

TEST_F(LocalFirst, ChunkThatTheForwardingPeerLacksIsFetchedLater) {
  Isolate(kC);
  Write(kA, "f", Chunks("x"));
  Sleep(10 * kSecond);
  const Bytes key = replication::ChunkDataKey(Sha256(Chunks("x")));
  std::vector<replication::StoreWrite> loss{replication::WriteOf(key, std::nullopt)};
  ASSERT_TRUE(nodes_.node(kB)->store()->Apply(std::move(loss), {}).ok());
  bus().MendAll();
  Isolate(kA);
  ASSERT_TRUE(Within(10 * kSecond, [&] { return CountKeys(kC, journal::Table::kMissing) == 1; }));
  EXPECT_THAT(Names(kC), ElementsAre("f"));
  bus().MendAll();
  EXPECT_TRUE(Within(15 * kSecond, [&] { return CountKeys(kC, journal::Table::kMissing) == 0; }));
  EXPECT_TRUE(*nodes_.node(kC)->store()->Contains(key));
}

TEST_F(LocalFirst, RecordLargerThanOneReplyArrivesWhole) {
  const Bytes content = Chunks("abcdefghijklmnopqrstuvwx");
  Write(kA, "f", content);
  ASSERT_TRUE(Within(5 * kSecond, [&] { return CopiesOf('x') == 3; }));
  Sleep(100 * kMilli);
  Isolate(kC);
  EXPECT_TRUE(Read(kC, "f") == content);
}

}  // namespace
}  // namespace kvfs::sim
