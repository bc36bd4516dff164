#include "kvcore/model/realm.h"

#include <gtest/gtest.h>

#include "kvcore/model/cluster_items.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/model/store_items.h"
#include "tests/support/memory_local_store.h"

namespace kvfs::replication {
namespace {

constexpr uint64_t kFirst = uint64_t{1} << 40;
constexpr char kPkTag = 'T';
const Realm kRealm{.number = 7, .first_of_home = kFirst, .pk_tag = kPkTag};

class RealmTest : public ::testing::Test {
 protected:
  void Store(const Bytes& pk, const Bytes& ck, std::vector<Bytes> siblings) {
    versioning::VersionedValue value;
    for (Bytes& sibling : siblings) {
      const versioning::Dot dot{1, ++counter_};
      value.siblings.push_back({dot, counter_, false, std::move(sibling)});
      value.context = {dot};
    }
    std::vector<StoreWrite> writes(1);
    writes[0].key = PkPrefix(pk) + ck;
    versioning::Encode(value, &writes[0].value);
    ASSERT_TRUE(store_.Apply(std::move(writes), {}).ok());
  }
  void Mark(uint64_t home, std::vector<uint64_t> realms) {
    std::vector<Bytes> values;
    for (const uint64_t realm : realms) {
      values.push_back(EncodeRealm(realm));
    }
    Store(PkOfHome(kPkTag, home), kRealmCk, std::move(values));
  }
  bool MayRead(const Bytes& pk, const Bytes& ck = "a") {
    pb::ReadRequest request;
    request.set_pk(pk);
    request.add_cks(ck);
    return CheckRead(&items_, request, kRealm).ok();
  }
  bool MayWrite(uint64_t home, std::vector<Write> writes, std::vector<WorkKey> lines = {}) {
    Txn txn;
    txn.pk = PkOfHome(kPkTag, home);
    txn.writes = std::move(writes);
    for (WorkKey& line : lines) {
      txn.work_puts.emplace_back(std::move(line), Bytes());
    }
    const Status checked = CheckChange(&items_, txn, kRealm);
    EXPECT_TRUE(checked.ok() || checked.code() == Code::kReadOnly) << checked.ToString();
    return checked.ok();
  }

  testing::MemoryLocalStore store_;
  StoreItems items_{&store_};
  uint64_t counter_ = 0;
};

const Write kPut{Write::Kind::kPut, "a", "value"};
const Write kMark{Write::Kind::kPut, kRealmCk, EncodeRealm(7)};

TEST_F(RealmTest, AMarkOrANumberSaysWhatIsOfIt) {
  Mark(7, {7});
  Mark(8, {9});
  Mark(10, {7, 9});  // somebody said otherwise on the other side
  Mark(11, {7, 7});
  Store(PkOfHome(kPkTag, 12), "a", {"value"});
  for (const auto& [home, is_of] : {std::pair{uint64_t{7}, true},
                                    {8, false},
                                    {10, false},
                                    {11, true},
                                    {12, false},
                                    {13, false},
                                    {kFirst - 1, false},
                                    {kFirst, true},
                                    {kFirst + kRealmNumbers - 1, true},
                                    {kFirst + kRealmNumbers, false}}) {
    EXPECT_EQ(MayRead(PkOfHome(kPkTag, home)), is_of) << home;
    EXPECT_EQ(MayWrite(home, {kPut, kMark}), is_of) << home;
  }
  Txn unmarked;
  unmarked.pk = PkOfHome(kPkTag, kFirst);
  unmarked.writes = {kPut};
  EXPECT_EQ(CheckChange(&items_, unmarked, kRealm).code(), Code::kUnavailable);
  EXPECT_TRUE(MayWrite(7, {kPut}));
}

TEST_F(RealmTest, WhatAllClientsRead) {
  EXPECT_TRUE(MayRead(kClusterPk, kInfoCk));
  EXPECT_TRUE(MayRead("K", OutcomeCk({1, 2})));
  EXPECT_FALSE(MayRead("K"));
  pb::ReadRequest both;
  both.set_pk("K");
  both.add_cks(OutcomeCk({1, 2}));
  both.add_ranges();
  EXPECT_FALSE(CheckRead(&items_, both, kRealm).ok());
  Txn numbers;
  numbers.pk = kClusterPk;
  numbers.writes.push_back({Write::Kind::kPut, kInodesCk, "lower"});
  EXPECT_EQ(CheckChange(&items_, numbers, kRealm).code(), Code::kReadOnly);
}

TEST_F(RealmTest, NothingLeavesIt) {
  Mark(7, {7});
  EXPECT_TRUE(MayWrite(7, {{Write::Kind::kPut, kRealmCk, EncodeRealm(7)}}));
  EXPECT_FALSE(MayWrite(7, {{Write::Kind::kPut, kRealmCk, EncodeRealm(9)}}));
  EXPECT_FALSE(MayWrite(7, {{Write::Kind::kErase, kRealmCk, {}}}));
}

// Others carry intents and lines of work out, with rights of their own.
TEST_F(RealmTest, NobodyIsMadeToDoItForIt) {
  Mark(7, {7});
  const auto intent = [](std::vector<Write> writes, std::vector<WorkKey> lines) {
    Txn txn;
    txn.pk = "pk";
    txn.writes = std::move(writes);
    for (WorkKey& line : lines) {
      txn.work_puts.emplace_back(std::move(line), Bytes());
    }
    pb::Intent proto;
    proto.set_deciding_pk("pk");
    *proto.mutable_txn() = ToProto(txn, {1, 1}, 1, false);
    return Write{Write::Kind::kPut, Bytes(1, kIntentTag) + "op", proto.SerializeAsString()};
  };
  const WorkKey own{.due_millis = 1, .kind = 1, .id = EncodeRealm(7) + EncodeRealm(70)};
  const WorkKey into_it{.due_millis = 1, .kind = 5, .id = EncodeRealm(70) + EncodeRealm(7)};
  const WorkKey foreign{.due_millis = 1, .kind = 5, .id = EncodeRealm(70) + EncodeRealm(71)};
  EXPECT_TRUE(MayWrite(7, {kPut}, {own, into_it}));
  EXPECT_FALSE(MayWrite(7, {kPut}, {own, foreign}));
  EXPECT_TRUE(MayWrite(7, {intent({kPut}, {own})}));
  EXPECT_FALSE(MayWrite(7, {intent({kPut}, {foreign})}));
  EXPECT_FALSE(MayWrite(7, {intent({{Write::Kind::kErase, kRealmCk, {}}}, {})}));
  EXPECT_FALSE(MayWrite(7, {intent({intent({kPut}, {})}, {})}));
  EXPECT_FALSE(MayWrite(7, {{Write::Kind::kPut, Bytes(1, kIntentTag) + "op", "no sense"}}));
}

TEST_F(RealmTest, LinesAreOfThePkThatHasThem) {
  Mark(7, {7});
  const WorkKey line{.due_millis = 1, .kind = 5, .id = EncodeRealm(70) + EncodeRealm(7)};
  EXPECT_FALSE(*IsLineOf(&items_, line, kRealm)) << "nobody has it";
  Store(PkOfHome(kPkTag, 70), kPkWorkCk + WorkCk(line), {""});
  EXPECT_FALSE(*IsLineOf(&items_, line, kRealm)) << "it is of another, and only about this one";
  const WorkKey own{.due_millis = 1, .kind = 5, .id = EncodeRealm(71) + EncodeRealm(7)};
  Store(PkOfHome(kPkTag, 7), kPkWorkCk + WorkCk(own), {""});
  EXPECT_TRUE(*IsLineOf(&items_, own, kRealm));
}

}  // namespace
}  // namespace kvfs::replication
