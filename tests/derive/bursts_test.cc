// Which commits join a burst, and what its seal must keep.
#include <functional>
#include <random>

#include "fs/model/inode_store.h"
#include "fs/model/keys.h"
#include "kvcore/journal/log/keys.h"
#include "tests/derive/apart.h"

namespace kvfs::fs::derive {
namespace {

class Bursts : public Apart {
 protected:
  void SetUp() override {
    base()->Mkdir("/d");
    base()->Mkdir("/d/x");
    base()->Write("/d/f", "f");
    base()->Write("/g", "g");
    late().AllowBursts();
  }

  // Returns whether all commits of `work` stay in the burst that is open.
  bool Joins(const std::function<int(ConflictSide&)>& work) {
    const size_t records = late().log().size();
    EXPECT_EQ(work(*late().operator->()), 0);
    return late().log().size() == records && !late().burst().empty();
  }

  InodeRef FileG() { return {.ino = late().vfs().Walk("/g"), .home = kRootIno}; }
  client::Item ItemOfRoot(const Bytes& ck) {
    return late().burst().Get(keys::DirectoryPk(kRootIno), ck)->value();
  }
  static client::Txn TxnOf(Bytes pk, client::Write write) {
    client::Txn txn;
    txn.pk = std::move(pk);
    txn.writes.push_back(std::move(write));
    return txn;
  }
  static client::Txn PutInRoot(Bytes ck, Bytes value) {
    return TxnOf(keys::DirectoryPk(kRootIno), {.ck = std::move(ck), .value = std::move(value)});
  }
  client::Txn Edited(const std::function<void(pb::Inode*)>& edit) {
    pb::Inode record = *DecodeInode(ItemOfRoot(keys::Record(FileG())).value());
    edit(&record);
    return PutInRoot(keys::Inode(record.ino()), EncodeInode(record));
  }
  // Returns whether a new rule admits the last of these commits, after all the others.
  bool Admits(const std::vector<client::Txn>& commits) {
    const auto rule = late().tree().rules()->NewBurstRule();
    bool is_admitted = true;
    for (const client::Txn& txn : commits) {
      EXPECT_TRUE(is_admitted);
      is_admitted = *late().tree().Ask(rule.get(), {txn});
    }
    return is_admitted;
  }
  void SealAndExpect(const Listing& expected) {
    late().Seal();
    ExpectFiles(expected);
  }
};

TEST_F(Bursts, EverydayWorkIsOneRecord) {
  const size_t records = late().log().size();
  EXPECT_TRUE(Joins([](auto& side) { return side.Mkdir("/new"); }));
  EXPECT_TRUE(Joins([](auto& side) { return side.Write("/new/a", "a"); }));
  EXPECT_TRUE(Joins([](auto& side) { return side.Rename("/new/a", "/new/b"); }));
  EXPECT_TRUE(Joins([](auto& side) { return side.Chmod("/new", 0700); }));
  EXPECT_TRUE(Joins([](auto& side) { return side.Append("/g", "+"); }));
  EXPECT_TRUE(Joins([](auto& side) { return side.Chmod("/g", 0600); }));
  EXPECT_TRUE(Joins([&](auto&) { return late().SetXattr("/g", "user.a", "b"); }));
  EXPECT_TRUE(Joins([](auto& side) { return side.Save("/d/f", "saved"); }));
  EXPECT_TRUE(Joins([](auto& side) { return side.Rmdir("/d/x"); }));
  SealAndExpect({{"/d/f", "saved"}, {"/g", "g+"}, {"/new/b", "a"}});
  EXPECT_EQ(late().log().size(), records + 1);
}

TEST_F(Bursts, NewNameOfAKnownInodeDoesNotJoin) {
  EXPECT_FALSE(Joins([](auto& side) { return side.Rename("/g", "/h"); }));
  EXPECT_FALSE(Joins([](auto& side) { return side.Rename("/d/x", "/d/y"); }));
}

TEST_F(Bursts, NewInodeChangesItsNameFreely) {
  EXPECT_TRUE(Joins([](auto& side) { return side.Rmdir("/d/x"); }));
  EXPECT_TRUE(Joins([](auto& side) { return side.Mkdir("/d/new"); }));
  EXPECT_TRUE(Joins([](auto& side) { return side.Rename("/d/new", "/d/newer"); }));
  EXPECT_TRUE(Joins([](auto& side) { return side.Rename("/d/newer", "/d/newest"); }));
}

TEST_F(Bursts, RenameOfAFileThatHasReplacedAnotherDoesNotJoin) {
  EXPECT_TRUE(Joins([](auto& side) { return side.Save("/g", "saved"); }));
  EXPECT_FALSE(Joins([](auto& side) { return side.Rename("/g", "/h"); }));
}

TEST_F(Bursts, RenameOfAFileWhosePredecessorWasMovedAsideDoesNotJoin) {
  EXPECT_FALSE(Joins([](auto& side) { return side.Rename("/g", "/old"); }));
  EXPECT_TRUE(Joins([](auto& side) { return side.Write("/g", "new"); }));
  EXPECT_FALSE(Joins([](auto& side) { return side.Rename("/g", "/h"); }));
}

TEST_F(Bursts, RenameOfADirectoryThatWasMadeAnewDoesNotJoin) {
  EXPECT_TRUE(Joins([](auto& side) { return side.Rmdir("/d/x"); }));
  EXPECT_TRUE(Joins([](auto& side) { return side.Mkdir("/d/x"); }));
  EXPECT_TRUE(Joins([](auto& side) { return side.Write("/d/x/a", "a"); }));
  EXPECT_FALSE(Joins([](auto& side) { return side.Rename("/d/x", "/d/y"); }));
  SealAndExpect({{"/d/f", "f"}, {"/d/y/a", "a"}, {"/g", "g"}});
}

TEST_F(Bursts, RenameOfADirectoryThatHasReplacedAnotherDoesNotJoin) {
  EXPECT_TRUE(Joins([](auto& side) { return side.Mkdir("/d/new"); }));
  EXPECT_TRUE(Joins([](auto& side) { return side.Rename("/d/new", "/d/x"); }));
  EXPECT_FALSE(Joins([](auto& side) { return side.Rename("/d/x", "/d/y"); }));
}

TEST_F(Bursts, RenameOfAFileThatHasTheNameOfADirectoryDoesNotJoin) {
  EXPECT_TRUE(Joins([](auto& side) { return side.Rmdir("/d/x"); }));
  EXPECT_TRUE(Joins([](auto& side) { return side.Write("/d/x", "x"); }));
  EXPECT_FALSE(Joins([](auto& side) { return side.Rename("/d/x", "/d/y"); }));
}

TEST_F(Bursts, FileWithTwoNamesDoesNotJoin) {
  late()->Write("/new", "new");
  EXPECT_FALSE(Joins([](auto& side) { return side.Link("/new", "/link"); }));
  EXPECT_FALSE(Joins([](auto& side) { return side.Chmod("/new", 0600); }));
  EXPECT_FALSE(Joins([](auto& side) { return side.Unlink("/link"); }));
}

TEST_F(Bursts, DeletionDoesNotJoinTheChangesOfItsInode) {
  late()->Write("/g", "changed");
  EXPECT_FALSE(Joins([](auto& side) { return side.Unlink("/g"); }));
  late()->Write("/new", "new");
  EXPECT_FALSE(Joins([](auto& side) { return side.Unlink("/new"); }));
  late()->Mkdir("/e");
  EXPECT_FALSE(Joins([](auto& side) { return side.Rmdir("/e"); }));
}

TEST_F(Bursts, FileThatComesBackHasTheContentThatItWasDeletedWith) {
  late()->Write("/g", "last");
  late()->Unlink("/g");
  early()->Rename("/g", "/kept");
  SealAndExpect({{"/d/f", "f"}, {"/d/x", "/"}, {"/kept", "last"}});
}

TEST_F(Bursts, AttributesOfAKnownDirectoryDoNotJoin) {
  EXPECT_FALSE(Joins([](auto& side) { return side.Chmod("/d", 0700); }));
  EXPECT_FALSE(Joins([&](auto&) { return late().SetXattr("/d", "user.a", "b"); }));
}

TEST_F(Bursts, FileWithTwoContentsDoesNotJoin) {
  early()->Write("/g", "early");
  late()->Write("/g", "late");
  SealAndExpect({{"/d/f", "f"}, {"/d/x", "/"}, {"/g", "late"}, {"/g~", "early"}});
  EXPECT_FALSE(Joins([](auto& side) { return side.Chmod("/g", 0600); }));
}

TEST_F(Bursts, WinnerOfANameDoesNotJoin) {
  early()->Write("/new", "early");
  late()->Write("/new", "late");
  late().Seal();
  Meet();
  EXPECT_FALSE(Joins([](auto& side) { return side.Unlink("/new"); }));
}

TEST_F(Bursts, RevivedFileDoesNotJoin) {
  early()->Chmod("/g", 0600);
  late()->Unlink("/g");
  late().Seal();
  Meet();
  EXPECT_FALSE(Joins([](auto& side) { return side.Unlink("/g"); }));
}

TEST_F(Bursts, RemovalOfAUnionDoesNotJoin) {
  early()->Mkdir("/union");
  late()->Mkdir("/union");
  late().Seal();
  Meet();
  EXPECT_FALSE(Joins([](auto& side) { return side.Rmdir("/union"); }));
}

TEST_F(Bursts, RuleRefusesSpecialItemsAndRecords) {
  client::Txn plain = Edited([](pb::Inode*) {});
  EXPECT_TRUE(Admits({plain}));
  plain.set_strong = true;
  EXPECT_FALSE(Admits({plain}));
  EXPECT_FALSE(Admits({PutInRoot(keys::Quota(), "")}));
  EXPECT_FALSE(Admits({TxnOf(keys::ConflictsPk({}), {.ck = "x", .value = ""})}));
  EXPECT_FALSE(Admits({Edited([](pb::Inode* record) { record->set_project(kRootIno); })}));
  EXPECT_FALSE(Admits({Edited([](pb::Inode* record) { record->mutable_unit(); })}));
  EXPECT_FALSE(Admits({Edited([](pb::Inode* record) { record->set_is_frozen(true); })}));
  // A new inode without a name, and bytes without their record.
  EXPECT_FALSE(Admits({Edited([](pb::Inode* record) { record->set_ino(record->ino() + 99); })}));
  EXPECT_FALSE(Admits({PutInRoot(keys::Inline(FileG().ino), "bytes")}));
}

TEST_F(Bursts, RuleRefusesToChangeADeletedFile) {
  const client::Txn deletion = Edited([](pb::Inode* record) { record->set_nlink(0); });
  EXPECT_FALSE(Admits({deletion, Edited([](pb::Inode*) {})}));
}

TEST_F(Bursts, RuleForgetsOnlyOrphans) {
  const auto erasure = [](const Bytes& ck) {
    return TxnOf(keys::DirectoryPk(kRootIno),
                 {.kind = client::Write::Kind::kErase, .ck = ck, .value = ""});
  };
  const client::Txn forgetting = erasure(keys::Record(FileG()));
  EXPECT_FALSE(Admits({forgetting}));
  EXPECT_FALSE(Admits({erasure(keys::Grave())}));
  late()->Unlink("/g");
  late().Seal();
  EXPECT_TRUE(Admits({forgetting}));
}

TEST_F(Bursts, RuleRefusesTimesThatAreNotTheLatest) {
  pb::DirectoryTimes times = *DecodeTimes(ItemOfRoot(keys::Times()).value());
  EXPECT_FALSE(Admits({PutInRoot(keys::Times(), EncodeTimes(times))}));
  times.mutable_mtime()->set_set_at(times.mtime().set_at() + 1);
  EXPECT_TRUE(Admits({PutInRoot(keys::Times(), EncodeTimes(times))}));
}

TEST_F(Bursts, VersionsSurviveTheSeal) {
  const Bytes changed = keys::Record(FileG());
  const client::VersionId old = ItemOfRoot(changed).version;
  late()->Append("/g", "1");
  const client::VersionId first = ItemOfRoot(changed).version;
  late()->Append("/g", "2");
  const client::VersionId second = ItemOfRoot(changed).version;
  EXPECT_TRUE(old != first && first != second);
  late()->Write("/new", "new");
  const Bytes created = keys::Inode(late().vfs().Walk("/new"));
  const client::VersionId of_new = ItemOfRoot(created).version;
  ASSERT_FALSE(late().burst().empty());
  late().Seal();
  EXPECT_TRUE(ItemOfRoot(changed).version == second);
  EXPECT_TRUE(ItemOfRoot(created).version == of_new);
}

TEST_F(Bursts, RemovingEntriesDoesNotBringTheirDirectoryBack) {
  late()->Unlink("/d/f");
  late()->Rmdir("/d/x");
  early()->RemoveTree("/d");
  SealAndExpect({{"/g", "g"}});
}

TEST_F(Bursts, LoadRefusesAGap) {
  late()->Write("/a", "a");
  late()->Write("/b", "b");
  const replication::StoreWrite loss{.kind = replication::StoreWrite::Kind::kDelete,
                                     .key = journal::NumberKey(journal::Table::kUnsealed, 1),
                                     .value = {},
                                     .large = {}};
  ASSERT_TRUE(late().store().Apply({loss}, {}).ok());
  EXPECT_EQ(journal::Burst(&late().tree()).Load(&late().store()).code(), Code::kCorruption);
}

// Plain items, of which the tree has some and the burst puts and erases others.
TEST(BurstScan, PagesAgreeWithAModel) {
  const Bytes pk = "plain";
  std::mt19937_64 random(1);
  const auto any_key = [&random] { return Bytes(1, static_cast<char>('a' + random() % 20)); };
  for (int round = 0; round < 200; ++round) {
    testing::MemoryLocalStore store;
    const FilesystemRules rules{};
    const journal::TreeStore tree(&store, &rules, SipHashKey{});
    std::map<Bytes, Bytes> model;
    const auto change = [&](uint64_t erased_percent) {
      std::vector<client::Txn> txns(1);
      txns[0].pk = pk;
      for (uint64_t count = random() % 25; count > 0; --count) {
        client::Write write{.ck = any_key(), .value = {}};
        if (random() % 100 < erased_percent) {
          write.kind = client::Write::Kind::kErase;
          model.erase(write.ck);
        } else {
          model[write.ck] = write.value = std::to_string(random());
        }
        txns[0].writes.push_back(std::move(write));
      }
      return txns;
    };
    Record record;
    record.set_actor(1);
    record.set_counter(1);
    Result<journal::TreePlan> plan = tree.PlanWrites(change(0), &record);
    ASSERT_TRUE(plan.ok() && store.Apply(std::move(plan->writes), {}).ok());
    journal::Burst burst(&tree);
    record.Clear();
    burst.PlanCommit(change(random() % 101), &record);
    burst.Add(record);

    Bytes begin = random() % 2 == 0 ? Bytes() : any_key();
    const Bytes bound = random() % 2 == 0 ? Bytes() : std::max(begin, any_key());
    std::erase_if(model, [&](const auto& one) {
      return one.first < begin || (!bound.empty() && one.first >= bound);
    });
    EXPECT_EQ(burst.Scan(pk, begin, bound, 0)->more, !model.empty()) << round;
    for (bool has_more = true; has_more;) {
      const auto limit = static_cast<uint32_t>(1 + random() % 5);
      const client::ScanPage page = *burst.Scan(pk, begin, bound, limit);
      ASSERT_EQ(page.items.size(), std::min<size_t>(limit, model.size())) << round;
      for (const client::Item& item : page.items) {
        ASSERT_EQ(item.ck, model.begin()->first) << round;
        ASSERT_EQ(item.value(), model.begin()->second) << round;
        model.erase(model.begin());
        begin = item.ck + '\0';
      }
      has_more = page.more;
      ASSERT_EQ(has_more, !model.empty()) << round;
    }
  }
}

}  // namespace
}  // namespace kvfs::fs::derive
