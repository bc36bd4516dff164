// Journal entries that no recorded store has. They are spelled out here as doc/formats/journal.md
// defines them, and must keep their meaning.
#include "fs/model/inode_store.h"
#include "fs/model/keys.h"
#include "kvcore/base/coding.h"
#include "kvcore/model/pk_items.h"
#include "tests/sim/local_first/machines_test_support.h"

namespace kvfs::sim {
namespace {

using Writes = std::vector<replication::StoreWrite>;

TEST_F(LocalFirst, StoredStashIsAppliedAfterRestart) {
  Isolate(kB);
  MakeDirectory(kA, "d");
  Seal(kA);
  Writes writes;
  journal::pb::Record last;
  for (auto records = nodes_.node(kA)->store()->Scan("\x03r", "\x03s"); records->Valid();
       records->Next()) {
    ASSERT_TRUE(last.ParseFromString(Bytes(records->value())));
    writes.push_back(replication::WriteOf(Bytes(records->key()), Bytes(records->value())));
  }
  Bytes frontier;
  PutFixed64(&frontier, last.actor());
  PutVarint64(&frontier, last.counter());
  writes.push_back(replication::WriteOf("\x03u", frontier));
  ASSERT_TRUE(nodes_.node(kB)->store()->Apply(std::move(writes), {}).ok());
  nodes_.Kill(kB);
  Boot(kB);
  EXPECT_THAT(Names(kB), ElementsAre("d"));
  EXPECT_EQ(CountKeys(kB, journal::Table::kUnstashing), 0);
}

TEST_F(LocalFirst, StoredBurstIsSealedAfterRestart) {
  Write(kA, "f", "content");
  Sleep(kSecond);
  const fs::Ino file = Find(kA, "f");
  const client::ItemKey key{fs::keys::DirectoryPk(fs::kRootIno), fs::keys::Inode(file)};
  fs::pb::Inode inode = *fs::DecodeInode((*nodes_.Run(mounts_[kA].client->Get(key)))->value());
  journal::pb::Record commit;
  commit.set_actor(77);
  commit.set_counter(1);
  commit.set_order(1);
  commit.set_time(mounts_[kA].client->Now());
  commit.set_is_for_tree(true);
  commit.add_keys()->set_pk(key.pk);
  journal::pb::ItemChange* const item = commit.mutable_keys(0)->add_items();
  item->set_ck(key.ck);
  Writes writes;
  for (const uint32_t rights : {0640U, 0600U}) {
    inode.set_mode(S_IFREG | rights);
    item->set_value(inode.SerializeAsString());
    Bytes row = "\x03o";
    PutBigEndian64(&row, writes.size());
    writes.push_back(replication::WriteOf(row, commit.SerializeAsString()));
  }
  ASSERT_TRUE(nodes_.node(kA)->store()->Apply(std::move(writes), {}).ok());
  nodes_.Kill(kA);
  Boot(kA);
  Heal();
  for (const size_t machine : {kA, kB}) {
    EXPECT_EQ(nodes_.Run(mounts_[machine].vfs->GetAttr(Find(machine, "f")))->mode, S_IFREG | 0600U);
    EXPECT_EQ(Read(machine, "f"), "content");
  }
  EXPECT_EQ(CountKeys(kA, journal::Table::kUnsealed), 0U);
  EXPECT_TRUE(Within(300 * kSecond, [&] { return CountKeys(kA, journal::Table::kLateSeal) == 0; }));
}

TEST_F(LocalFirst, StoredHeldFileIsReleasedAfterRestart) {
  Write(kA, "f", Chunks("a"));
  Sleep(kSecond);
  const fs::Ino file = Find(kA, "f");
  const client::ItemKey key{fs::keys::DirectoryPk(fs::kRootIno), fs::keys::Inode(file)};
  fs::pb::Inode inode = *fs::DecodeInode((*nodes_.Run(mounts_[kA].client->Get(key)))->value());
  inode.set_mode(S_IFREG | 0600U);
  journal::pb::Record held;
  held.set_actor(77);
  held.set_counter(1);
  held.set_order(1);
  held.set_time(mounts_[kA].client->Now());
  held.add_keys()->set_pk(key.pk);
  journal::pb::ItemChange* const item = held.mutable_keys(0)->add_items();
  item->set_ck(key.ck);
  item->set_value(inode.SerializeAsString());
  Bytes owner;
  PutBigEndian64(&owner, fs::kRootIno);
  PutBigEndian64(&owner, file);
  Writes writes;
  writes.push_back(replication::WriteOf("\x03H" + owner, held.SerializeAsString()));
  for (const auto& [table, position] : {std::pair('P', 0U), std::pair('D', 1U)}) {
    journal::pb::Reference reference;
    reference.set_id(Bytes(AsBytes(Sha256(Chunks("a")))));
    *reference.mutable_ref() =
        replication::ToProto({.home = fs::kRootIno, .ino = file, .level = 0, .position = position});
    Bytes row = Bytes{'\x03', table} + owner + '\0';
    PutBigEndian64(&row, position);
    writes.push_back(replication::WriteOf(row + reference.id(), reference.SerializeAsString()));
  }
  ASSERT_TRUE(nodes_.node(kA)->store()->Apply(std::move(writes), {}).ok());
  nodes_.Kill(kA);
  Boot(kA);
  Heal();
  EXPECT_EQ(nodes_.Run(mounts_[kB].vfs->GetAttr(Find(kB, "f")))->mode, S_IFREG | 0600U);
  EXPECT_TRUE(Read(kB, "f") == Chunks("a"));
  using enum journal::Table;
  EXPECT_EQ(CountKeys(kA, kHeldFile) + CountKeys(kA, kHeldPut) + CountKeys(kA, kHeldDrop), 0U);
}

TEST_F(LocalFirst, StoredNoteOfMissingChunkIsActedOnAfterRestart) {
  replication::pb::PutChunkRequest put;
  put.set_data(Chunks("x"));
  put.set_has_data(true);
  put.set_id(Bytes(AsBytes(Sha256(put.data()))));
  *put.add_refs() = replication::ToProto({.home = 1, .ino = 2, .level = 0, .position = 3});
  ASSERT_TRUE(nodes_.Run(nodes_.node(kA)->chunks()->Put(put)).ok());
  const Bytes key = Bytes(
                        "\x03m"
                        "\0\0\0\0\0\0\0\1"
                        "\0\0\0\0\0\0\0\2"
                        "\0"
                        "\0\0\0\0\0\0\0\3",
                        27) +
                    put.id();
  EXPECT_EQ(key, journal::ReferenceKey(journal::Table::kMissing, Sha256(put.data()), {1, 2, 0, 3}));
  journal::pb::PendingDrop note;
  note.mutable_reference()->set_id(put.id());
  *note.mutable_reference()->mutable_ref() = put.refs(0);
  Writes writes{replication::WriteOf(key, note.SerializeAsString())};
  ASSERT_TRUE(nodes_.node(kB)->store()->Apply(std::move(writes), {}).ok());
  nodes_.Kill(kB);
  Boot(kB);
  EXPECT_TRUE(Within(5 * kSecond, [&] { return CountKeys(kB, journal::Table::kMissing) == 0; }));
  EXPECT_EQ(CopiesOf('x'), 2);
}

}  // namespace
}  // namespace kvfs::sim
