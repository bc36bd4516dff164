// What a home takes into a branch beside the transaction it is asked for, and what it takes from
// others: so much that nothing which somebody saw and took away comes back at the merge.
#include <gtest/gtest.h>

#include "kvcore/base/coding.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/store_items.h"
#include "kvcore/replication/replica/replica.h"
#include "kvcore/replication/replication_test_support.h"
#include "kvcore/versioning/merge.h"

namespace kvfs::replication {
namespace {

Result<Branch> ReadBranch(LocalStore* store, ByteView pk) {
  Branch branch;
  const Bytes prefix = BranchPrefix(pk);
  const auto entries = store->Scan(prefix, PrefixEnd(prefix));
  for (; entries->Valid(); entries->Next()) {
    const Bytes ck(entries->key().substr(prefix.size()));
    if (ck == ByteView(&kStateCk, 1)) {
      KVFS_ASSIGN_OR_RETURN(branch.held, DecodeCounts(entries->value()));
    } else {
      KVFS_RETURN_IF_ERROR(AddToBranch(ck, entries->value(), &branch));
    }
  }
  KVFS_RETURN_IF_ERROR(entries->status());
  return branch;
}

using versioning::Dot;

constexpr Epoch kReign{1, 1};
constexpr uint64_t kActor = 500;  // of the home's branch
constexpr OpId kAdd{7, 1};
constexpr OpId kRemove{8, 1};
constexpr OpId kOther{10, 1};

class HomeBranchTest : public ::testing::Test {
 protected:
  static Bytes Item(const Dot& dot) {
    Bytes encoded;
    versioning::EncodeLone(dot, 1, "x", &encoded);
    return encoded;
  }
  static Bytes Done(const Dot& dot) {
    Outcome outcome;
    outcome.version = {dot.epoch, dot.counter};
    return EncodeOutcome(outcome);
  }
  // The add as a primary sends it, which knows it by `dot`.
  static pb::ApplyRequest Add(const Dot& dot) {
    pb::ApplyRequest request = ApplyOf("pk", {}, {kReign, 1}, Item(dot));
    pb::Entry* const outcome = request.add_entries();
    outcome->set_ck(OutcomeCk(kAdd));
    outcome->set_value(Done(dot));
    return request;
  }
  // What takes the item away on top of `previous`, and records these operations.
  static pb::ApplyRequest Removal(const PkState& previous,
                                  const std::vector<std::pair<OpId, Dot>>& done) {
    pb::ApplyRequest request = ApplyOf("pk", previous, {kReign, previous.seq + 1}, "");
    request.mutable_entries(0)->set_erase(true);
    for (const auto& [op, dot] : done) {
      pb::Entry* const outcome = request.add_entries();
      outcome->set_ck(OutcomeCk(op));
      outcome->set_value(Done(dot));
    }
    return request;
  }
  // An operation that has nothing to do with the item.
  void TakeInBeside(const OpId& op) {
    Txn txn;
    txn.pk = "pk";
    txn.writes.push_back({Write::Kind::kPut, "b" + std::to_string(op.session), "y"});
    ASSERT_TRUE(env_.Await(replica_.branches.Accept(ToProto(txn, op, 1, false), kActor, 5)).ok());
  }
  // A majority has the item as it was added.
  static void PutAdded(testing::MemoryLocalStore* trunk) {
    Put(trunk, "a", Item({100, 1}));
    Put(trunk, OutcomeCk(kAdd), Done({100, 1}));
  }
  BranchStore::Accepted TakeIn(Replica* replica, Write::Kind kind, const OpId& op,
                               uint32_t attempt) {
    Txn txn;
    txn.pk = "pk";
    txn.writes.push_back({kind, "a", kind == Write::Kind::kPut ? "x" : ""});
    auto taken = env_.Await(replica->branches.Accept(ToProto(txn, op, attempt, false), kActor, 5));
    EXPECT_TRUE(taken.ok()) << taken.status().ToString();
    return taken.ok() ? *taken : BranchStore::Accepted();
  }
  static pb::DecidedWrite Decided(const Txn& txn, const OpId& op, const Dot& dot,
                                  const PkState& state) {
    pb::DecidedWrite write;
    *write.mutable_txn() = ToProto(txn, op, 1, false);
    write.mutable_outcome()->set_version_high(dot.epoch);
    write.mutable_outcome()->set_version_low(dot.counter);
    *write.mutable_state() = ToProto(state);
    write.set_time(1);
    return write;
  }
  void Replay(const std::vector<pb::DecidedWrite>& writes) {
    pb::SubmitRequest request = ToProto(Txn{.pk = "pk"}, kOther, 1, false);
    request.mutable_replay()->Add(writes.begin(), writes.end());
    ASSERT_TRUE(env_.Await(replica_.branches.Accept(std::move(request), kActor, 5)).ok());
  }
  // Whether the item is there once a home's branch is merged into a trunk.
  bool IsThereAfterMerge(testing::MemoryLocalStore* trunk) {
    return IsThereAfterMerge(&store_, trunk);
  }
  static bool IsThereAfterMerge(testing::MemoryLocalStore* home, testing::MemoryLocalStore* trunk) {
    StoreItems items(trunk);
    const auto plan = PlanMerge(*ReadBranch(home, "pk"), "pk", {.dot = {900, 1}}, &items);
    EXPECT_TRUE(plan.ok());
    EXPECT_TRUE(trunk->Apply(plan->writes, {}).ok());
    return *trunk->Contains(PkPrefix("pk") + "a");
  }
  // Where the add was done again, under another name.
  static void AddAgain(testing::MemoryLocalStore* trunk) {
    Put(trunk, "a", Item({200, 1}));
    Put(trunk, OutcomeCk(kAdd), Done({200, 1}));
  }
  static void Put(testing::MemoryLocalStore* trunk, const Bytes& ck, Bytes value) {
    std::vector<StoreWrite> writes(1);
    writes[0].key = PkPrefix("pk") + ck;
    writes[0].value = std::move(value);
    ASSERT_TRUE(trunk->Apply(std::move(writes), {}).ok());
  }

  testing::StepEnv env_;
  testing::MemoryLocalStore store_;
  DirectPeers peers_{1};
  Replica replica_{{}, &store_, &peers_, &env_};
};

// Another client has aborted the operation, but a majority may never have that.
TEST_F(HomeBranchTest, UndecidedRefusalDoesNotKeepTheOperationOutOfTheBranch) {
  Outcome refused;
  refused.conflict = true;
  pb::ApplyRequest abort = ApplyOf("pk", {}, {kReign, 1}, EncodeOutcome(refused));
  abort.mutable_entries(0)->set_ck(OutcomeCk(kAdd));
  ASSERT_TRUE(env_.Await(replica_.home.Apply(abort))->applied());
  EXPECT_FALSE(TakeIn(&replica_, Write::Kind::kPut, kAdd, 2).outcome.conflict);
  testing::MemoryLocalStore trunk;
  Put(&trunk, OutcomeCk(kAdd), EncodeOutcome(refused));
  EXPECT_TRUE(IsThereAfterMerge(&trunk));
}

// Only this home has the add, and somebody takes away here what it shows.
TEST_F(HomeBranchTest, WhatIsTakenAwayWhileItIsInFlightStaysAway) {
  ASSERT_TRUE(env_.Await(replica_.home.Apply(Add({100, 1})))->applied());
  TakeIn(&replica_, Write::Kind::kErase, kRemove, 1);
  testing::MemoryLocalStore trunk;
  AddAgain(&trunk);
  EXPECT_FALSE(IsThereAfterMerge(&trunk));
}

// A removal is in flight, and another operation is taken in, which is done elsewhere too: what goes
// there as a copy is that one alone.
TEST_F(HomeBranchTest, ARemovalInFlightIsNotTakenForAnotherOperation) {
  ASSERT_TRUE(env_.Await(replica_.home.Apply(Add({100, 1})))->applied());
  ASSERT_TRUE(
      env_.Await(replica_.home.Apply(Removal({kReign, 1}, {{kRemove, {100, 2}}})))->applied());
  TakeInBeside(kOther);
  testing::MemoryLocalStore trunk;
  PutAdded(&trunk);
  Put(&trunk, OutcomeCk(kOther), Done({200, 1}));
  EXPECT_FALSE(IsThereAfterMerge(&trunk));
}

// The same where a merge took it away, with what it brought of several operations.
TEST_F(HomeBranchTest, ARemovalThatWasBeingMergedIsNotTakenForAnotherOperation) {
  ASSERT_TRUE(env_.Await(replica_.home.Apply(Add({100, 1})))->applied());
  ASSERT_TRUE(env_.Await(replica_.home.Apply(
                             Removal({kReign, 1}, {{kRemove, {400, 1}}, {{9, 1}, {400, 2}}})))
                  ->applied());
  TakeInBeside(kOther);
  testing::MemoryLocalStore trunk;
  PutAdded(&trunk);
  Put(&trunk, OutcomeCk(kOther), Done({200, 1}));
  EXPECT_FALSE(IsThereAfterMerge(&trunk));
}

// The branch is older than the removal, and has the item as one that was in flight.
TEST_F(HomeBranchTest, ARemovalInFlightTakesAwayWhatWasInFlightBefore) {
  ASSERT_TRUE(env_.Await(replica_.home.Apply(Add({100, 1})))->applied());
  TakeInBeside({9, 1});
  ASSERT_TRUE(
      env_.Await(replica_.home.Apply(Removal({kReign, 1}, {{kRemove, {100, 2}}})))->applied());
  TakeInBeside(kOther);
  testing::MemoryLocalStore trunk;
  PutAdded(&trunk);
  EXPECT_FALSE(IsThereAfterMerge(&trunk));
}

// The same, but its process has died in between. (The simulator found that it did not know any more
// what was in flight.)
TEST_F(HomeBranchTest, WhatIsInFlightIsKnownAfterANewStart) {
  ASSERT_TRUE(env_.Await(replica_.home.Apply(Add({100, 1})))->applied());
  {
    Replica again({}, &store_, &peers_, &env_);
    TakeIn(&again, Write::Kind::kErase, kRemove, 1);
    testing::MemoryLocalStore trunk;
    AddAgain(&trunk);
    EXPECT_FALSE(IsThereAfterMerge(&trunk));
  }
  // Its client asks for it.
  Replica once_more({}, &store_, &peers_, &env_);
  const BranchStore::Accepted taken = TakeIn(&once_more, Write::Kind::kPut, kAdd, 2);
  EXPECT_EQ(taken.outcome.version, (VersionId{100, 1}));
}

// The same, at a home that has taken the pk over to settle it, and then heard no majority either.
TEST_F(HomeBranchTest, WhatIsInFlightIsKnownWhereThePkIsTakenOver) {
  ASSERT_TRUE(env_.Await(replica_.home.Apply(Add({100, 1})))->applied());
  Service service(&replica_, nullptr);
  DirectPeers peers(2);
  peers.Add(1, &service);
  testing::MemoryLocalStore store;
  Replica other({}, &store, &peers, &env_);
  const Epoch reign{2, 2};
  ASSERT_TRUE(env_.Await(other.transfer.Install("pk", reign, 1, {kReign, 1}, {reign, 1}, false))
                  ->applied());
  TakeIn(&other, Write::Kind::kErase, kRemove, 1);
  testing::MemoryLocalStore trunk;
  AddAgain(&trunk);
  EXPECT_FALSE(IsThereAfterMerge(&store, &trunk));
}

// Nobody touches it here: it is the trunk that says what has become of it.
TEST_F(HomeBranchTest, WhatWasInFlightDoesNotComeBackWhenItWasTakenAwayElsewhere) {
  ASSERT_TRUE(env_.Await(replica_.home.Apply(Add({100, 1})))->applied());
  Txn txn;
  txn.pk = "pk";
  txn.writes.push_back({Write::Kind::kPut, "b", "y"});
  ASSERT_TRUE(
      env_.Await(replica_.branches.Accept(ToProto(txn, kRemove, 1, false), kActor, 5)).ok());
  testing::MemoryLocalStore lost;
  EXPECT_TRUE(IsThereAfterMerge(&lost));
  testing::MemoryLocalStore recorded;
  Put(&recorded, OutcomeCk(kAdd), Done({100, 1}));
  EXPECT_FALSE(IsThereAfterMerge(&recorded));
  testing::MemoryLocalStore refused;
  Outcome conflict;
  conflict.conflict = true;
  Put(&refused, OutcomeCk(kAdd), EncodeOutcome(conflict));
  EXPECT_FALSE(IsThereAfterMerge(&refused));
  testing::MemoryLocalStore forgotten;
  Bytes below;
  PutVarint64(&below, kAdd.sequence + 1);
  Put(&forgotten, ExpiredCk(kAdd.session), below);
  EXPECT_FALSE(IsThereAfterMerge(&forgotten));
}

// A merge writes an item again whose context has grown. Elsewhere it is taken away after that.
TEST_F(HomeBranchTest, WhatAMergeLeftAsItWasDoesNotComeBack) {
  ASSERT_TRUE(env_.Await(replica_.home.Apply(Add({100, 1})))->applied());
  versioning::VersionedValue grown = *versioning::Decode(Item({100, 1}));
  grown.context.push_back({400, 1});
  Bytes encoded;
  versioning::Encode(grown, &encoded);
  pb::ApplyRequest merge = ApplyOf("pk", {kReign, 1}, {kReign, 2}, encoded);
  ASSERT_TRUE(env_.Await(replica_.home.Apply(std::move(merge)))->applied());
  Txn txn;
  txn.pk = "pk";
  txn.writes.push_back({Write::Kind::kPut, "b", "y"});
  ASSERT_TRUE(
      env_.Await(replica_.branches.Accept(ToProto(txn, kRemove, 1, false), kActor, 5)).ok());
  testing::MemoryLocalStore taken_away;
  Put(&taken_away, OutcomeCk(kAdd), Done({100, 1}));
  EXPECT_FALSE(IsThereAfterMerge(&taken_away));
  testing::MemoryLocalStore still_there;
  Put(&still_there, OutcomeCk(kAdd), Done({100, 1}));
  Put(&still_there, "a", Item({100, 1}));
  EXPECT_TRUE(IsThereAfterMerge(&still_there));
}

// The primary could not have it decided, and settled the pk under the same epoch.
TEST_F(HomeBranchTest, AStampDecidesNothing) {
  ASSERT_TRUE(env_.Await(replica_.home.Apply(Add({100, 1})))->applied());
  pb::ApplyRequest stamp = ApplyOf("pk", {kReign, 1}, {kReign, 2}, "");
  stamp.clear_entries();
  ASSERT_TRUE(env_.Await(replica_.home.Apply(std::move(stamp)))->applied());
  const BranchStore::Accepted taken = TakeIn(&replica_, Write::Kind::kPut, kAdd, 2);
  EXPECT_FALSE(taken.is_decided);
  EXPECT_EQ(taken.outcome.version, (VersionId{100, 1}));
}

// The add came with another home's branch, and its client asks for it here too. (The simulator
// found that it was carried out again, on top of itself, and the merge took that for a removal.)
TEST_F(HomeBranchTest, WhatAnotherHomeHadInFlightIsNotDoneAgain) {
  testing::MemoryLocalStore other_store;
  Replica other({}, &other_store, &peers_, &env_);
  ASSERT_TRUE(env_.Await(other.home.Apply(Add({100, 1})))->applied());
  Txn txn;
  txn.pk = "pk";
  txn.writes.push_back({Write::Kind::kPut, "b", "y"});
  const auto beside = env_.Await(other.branches.Accept(ToProto(txn, kRemove, 1, false), 600, 5));
  ASSERT_TRUE(beside.ok());
  ASSERT_TRUE(env_.Await(replica_.branches.ApplyPush(beside->push))->held());
  const BranchStore::Accepted taken = TakeIn(&replica_, Write::Kind::kPut, kAdd, 2);
  EXPECT_EQ(taken.outcome.version, (VersionId{100, 1}));
  testing::MemoryLocalStore trunk;
  Put(&trunk, "a", Item({100, 1}));
  Put(&trunk, OutcomeCk(kAdd), Done({100, 1}));
  EXPECT_TRUE(IsThereAfterMerge(&trunk));
  testing::MemoryLocalStore lost;
  EXPECT_TRUE(IsThereAfterMerge(&lost)) << "it is told now";
}

// A file's commit erases its patch and then puts the mark of its new content under the same key.
TEST_F(HomeBranchTest, ReplayKeepsTheLastOfSeveralWritesToOneItem) {
  const WorkKey job{5, 1, "job"};
  Txn txn;
  txn.pk = "pk";
  txn.writes = {{Write::Kind::kErase, "a", {}},
                {Write::Kind::kPut, "a", "x"},
                {Write::Kind::kPut, "b", "x"},
                {Write::Kind::kErase, "b", {}}};
  txn.work_erases = {job};
  txn.work_puts = {{job, "x"}};
  Replay({Decided(txn, kAdd, {100, 1}, {kReign, 1})});

  testing::MemoryLocalStore trunk;
  EXPECT_TRUE(IsThereAfterMerge(&trunk));
  EXPECT_FALSE(*trunk.Contains(PkPrefix("pk") + "b"));
  EXPECT_TRUE(*trunk.Contains(PkPrefix("pk") + kPkWorkCk + WorkCk(job)));
}

// The replica cannot tell by itself that a majority has its latest transaction.
TEST_F(HomeBranchTest, ReplayFromALaterTermReplacesTheClientsOwnLatestWrite) {
  ASSERT_TRUE(env_.Await(replica_.home.Apply(Add({100, 1})))->applied());
  const Txn txn{.pk = "pk", .writes = {{Write::Kind::kPut, "a", "x"}}};
  Replay({Decided(txn, kAdd, {100, 1}, {kReign, 1}), Decided(txn, {7, 2}, {200, 1}, {{2, 2}, 3})});
  const auto item = BranchView::Of(&store_, "pk")->Item("a");
  ASSERT_TRUE(item.ok() && item->has_value());
  ASSERT_EQ((*item)->siblings.size(), 1U);
  EXPECT_EQ((*item)->siblings[0].dot, (Dot{200, 1}));
}

// Its client has seen more of the trunk than this home has, but not what was done here since.
TEST_F(HomeBranchTest, WhoHasSeenMoreHasNotSeenWhatTheBranchHasChanged) {
  ASSERT_TRUE(env_.Await(replica_.home.Apply(Add({100, 1})))->applied());
  Txn txn;
  txn.pk = "pk";
  txn.asserts.push_back({Assert::Kind::kVersion, "a", {300, 5}});
  txn.writes.push_back({Write::Kind::kPut, "a", "late"});
  const auto submit = [&](const OpId& op) {
    pb::SubmitRequest request = ToProto(txn, op, 1, false);
    *request.mutable_seen() = ToProto(PkState{kReign, 9});
    auto taken = env_.Await(replica_.branches.Accept(std::move(request), kActor, 5));
    EXPECT_TRUE(taken.ok()) << taken.status().ToString();
    return taken.ok() && !taken->outcome.conflict;
  };
  EXPECT_TRUE(submit(kOther));
  txn.asserts[0].version = {300, 6};
  EXPECT_FALSE(submit({11, 1}));
}

// One transaction of the trunk had made both items. (The simulator found that a directory and all
// in it were gone: a mount knew of its parent's latest change, but not that this was its name.)
TEST_F(HomeBranchTest, WhoHasSeenMoreHasNotSeenWhatHeTakesForAbsent) {
  Txn txn;
  txn.pk = "pk";
  txn.asserts.push_back({Assert::Kind::kVersion, "a", {300, 5}});
  txn.asserts.push_back({Assert::Kind::kAbsent, "new", {}});
  txn.writes.push_back({Write::Kind::kPut, "a", "x"});
  txn.writes.push_back({Write::Kind::kPut, "new", "x"});
  pb::SubmitRequest request = ToProto(txn, kOther, 1, false);
  *request.mutable_seen() = ToProto(PkState{kReign, 9});
  const auto taken = env_.Await(replica_.branches.Accept(std::move(request), kActor, 5));
  ASSERT_TRUE(taken.ok() && !taken->outcome.conflict);
  std::map<Bytes, bool> covers;
  for (const pb::Entry& entry : taken->push.entries()) {
    if (entry.ck() == "a" || entry.ck() == "new") {
      const auto item = versioning::Decode(entry.value());
      ASSERT_TRUE(item.ok());
      covers[entry.ck()] = versioning::Covers(item->context, {300, 5});
    }
  }
  EXPECT_EQ(covers, (std::map<Bytes, bool>{{"a", true}, {"new", false}}));
}

// Else its holder might have it merged before what it replaced, which would then be new.
TEST_F(HomeBranchTest, ATransactionIsNotTakenWithoutWhatItHasSeen) {
  const BranchCounts at_sender = {{kActor, 1}, {600, 1}};
  pb::BranchPushRequest push;
  push.set_pk("pk");
  push.set_actor(kActor);
  push.set_count(1);
  pb::Entry* const note = push.add_entries();
  note->set_ck(Bytes(1, kStateCk));
  note->set_value(EncodeCounts(at_sender));
  pb::Entry* const item = push.add_entries();
  item->set_ck("a");
  item->set_value(Item({kActor, 1}));
  EXPECT_FALSE(env_.Await(replica_.branches.ApplyPush(push))->held());
  EXPECT_FALSE(*replica_.branches.Contains("pk"));
  note->set_value(EncodeCounts({{kActor, 1}}));
  EXPECT_TRUE(env_.Await(replica_.branches.ApplyPush(push))->held());
}

TEST_F(HomeBranchTest, EachKeyAndProcessWritesUnderItsOwnActor) {
  // Offers `actor`, and returns the actor and counter of the write.
  const auto accept = [&](Replica* replica, const Bytes& pk, uint64_t actor) {
    Txn txn;
    txn.pk = pk;
    txn.writes.push_back({Write::Kind::kPut, "a", "x"});
    const auto accepted =
        env_.Await(replica->branches.Accept(ToProto(txn, {actor, 1}, 1, false), actor, 5));
    return std::pair(accepted->push.actor(), accepted->push.count());
  };
  using Version = std::pair<uint64_t, uint64_t>;
  EXPECT_EQ(accept(&replica_, "pk", 501), Version(501, 1));
  EXPECT_EQ(accept(&replica_, "pk", 502), Version(501, 2));
  EXPECT_EQ(accept(&replica_, "other", 503), Version(503, 1));
  Replica restarted({}, &store_, &peers_, &env_);
  EXPECT_EQ(accept(&restarted, "pk", 504), Version(504, 1));
}

TEST_F(HomeBranchTest, BranchIsKeptUntilTheTrunkHasTheDecidedMerge) {
  const auto merge = [&](uint64_t seq, uint64_t count) {
    const PkState previous = seq == 1 ? PkState() : PkState{kReign, seq - 1};
    auto request = ApplyOf("pk", previous, {kReign, seq}, EncodeCounts({{kActor, count}}));
    request.mutable_entries(0)->set_ck(kMergedCk);
    return env_.Await(replica_.home.Apply(request))->applied();
  };
  const auto drop = [&](uint64_t decided_seq) {
    return *env_.Await(replica_.branches.DropMerged("pk", {kReign, decided_seq}, true));
  };
  TakeInBeside(kAdd);
  TakeInBeside(kOther);
  ASSERT_TRUE(merge(1, 1));
  EXPECT_FALSE(drop(1)) << "the merge lacks the second write";
  ASSERT_TRUE(merge(2, 2));
  EXPECT_FALSE(drop(3)) << "the local merge is not the decided one";
  EXPECT_TRUE(*replica_.branches.Contains("pk"));
  EXPECT_TRUE(drop(2));
  EXPECT_FALSE(*replica_.branches.Contains("pk"));
}

}  // namespace
}  // namespace kvfs::replication
