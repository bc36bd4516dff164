// What a home keeps of chunks, on a store in memory.
#include "kvcore/chunks/replica/chunk_home.h"

#include <gtest/gtest.h>

#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/model/store_items.h"
#include "tests/support/memory_local_store.h"
#include "tests/support/step_env.h"

namespace kvfs::replication {
namespace {

PkState Stamp(uint64_t seq) { return {{1, 1}, seq}; }

class ChunkHomeTest : public ::testing::Test {
 protected:
  ChunkHomeTest()
      : dots_(*NumberSource::Open({.key = NodeLocalKey("dots"), .block = 1000}, &store_, &env_)),
        home_(7, &store_, dots_.get(), &env_) {}

  pb::PutChunkRequest PutRequest(uint64_t ino, uint64_t seq) {
    pb::PutChunkRequest request;
    request.set_id(Bytes(AsBytes(kId)));
    request.set_data(kData);
    request.set_has_data(true);
    *request.add_refs() = ToProto(ChunkRef{1, ino, 0, 0});
    *request.mutable_stamp() = ToProto(Stamp(seq));
    return request;
  }
  Status Put(pb::PutChunkRequest request) {
    const auto reply = env_.Await(home_.Put(std::move(request)));
    return !reply.ok() ? reply.status() : reply->stored() ? Status::Ok() : Status::NotFound("");
  }
  Status Drop(uint64_t ino, uint64_t seq) {
    pb::DropChunkRequest request;
    request.set_id(Bytes(AsBytes(kId)));
    *request.add_refs() = ToProto(ChunkRef{1, ino, 0, 0});
    *request.mutable_stamp() = ToProto(Stamp(seq));
    return env_.Await(home_.Drop(std::move(request)));
  }
  bool IsThere() { return *store_.Contains(ChunkDataKey(kId)); }

  const Bytes kData = Bytes(3000, 'c');
  const ChunkId kId = Sha256(kData);
  testing::StepEnv env_;
  testing::MemoryLocalStore store_;
  std::unique_ptr<NumberSource> dots_;
  ChunkHome home_;
};

TEST_F(ChunkHomeTest, BytesStayAsLongAsAReference) {
  ASSERT_TRUE(Put(PutRequest(1, 1)).ok());
  ASSERT_TRUE(Put(PutRequest(2, 1)).ok());
  EXPECT_EQ(env_.Await(home_.Read(kId))->data(), kData);
  ASSERT_TRUE(Drop(1, 2).ok());
  EXPECT_TRUE(IsThere());
  ASSERT_TRUE(Drop(2, 2).ok());
  EXPECT_FALSE(IsThere());
  EXPECT_FALSE(env_.Await(home_.Read(kId))->present());
  ASSERT_TRUE(Drop(2, 2).ok());  // comes twice
  EXPECT_EQ(store_.staged(), 0);
}

TEST_F(ChunkHomeTest, DroppedReferenceIsPutOnlyWhileItsDropIsQueued) {
  bool is_queued = false;
  ChunkHomeOptions options;
  options.is_drop_queued = [&](const ChunkId&, const ChunkRef&) { return is_queued; };
  ChunkHome home(7, &store_, dots_.get(), &env_, options);
  pb::PutChunkRequest request = PutRequest(1, 1);
  request.set_is_dropped(true);
  EXPECT_TRUE(env_.Await(home.Put(request))->stored());
  EXPECT_FALSE(IsThere());
  EXPECT_EQ(store_.staged(), 0);
  is_queued = true;
  EXPECT_TRUE(env_.Await(home.Put(request))->stored());
  EXPECT_TRUE(IsThere());
}

TEST_F(ChunkHomeTest, PastTheLimitOfHintsAReplicaHintsThePartitionAndAFallbackRefuses) {
  std::optional<uint32_t> partition;
  ChunkHomeOptions options;
  options.partition_to_hint = [&](const ChunkId&) { return partition; };
  ChunkHome home(7, &store_, dots_.get(), &env_, options);
  home.set_max_hints(1);
  const auto put_with_hint = [&](const Bytes& data) {
    pb::PutChunkRequest request = PutRequest(1, 1);
    request.set_id(Bytes(AsBytes(Sha256(data))));
    request.set_data(data);
    request.set_hint(true);
    return env_.Await(home.Put(std::move(request))).status().code();
  };
  ASSERT_EQ(put_with_hint("first"), Code::kOk);
  EXPECT_EQ(put_with_hint("second"), Code::kNoSpace);
  partition = 5;
  ASSERT_EQ(put_with_hint("second"), Code::kOk);
  const ChunkHome::PartitionHint earlier = home.PartitionHints()->at(0);
  EXPECT_EQ(earlier.partition, 5U);
  ASSERT_EQ(put_with_hint("third"), Code::kOk);
  EXPECT_EQ(*home.HintCount(), 1U);

  ASSERT_TRUE(env_.Await(home.ForgetHint(home.Hints({}, 1)->at(0))).ok());
  ASSERT_TRUE(env_.Await(home.ForgetPartitionHint(earlier)).ok());
  ASSERT_EQ(*home.HintCount(), 1U) << "the third chunk has renewed the partition's hint";
  ASSERT_TRUE(env_.Await(home.ForgetPartitionHint(home.PartitionHints()->at(0))).ok());
  EXPECT_EQ(*home.HintCount(), 0U);
}

TEST_F(ChunkHomeTest, DamageIsToldAndMended) {
  std::vector<ChunkId> told;
  ChunkHomeOptions options;
  options.on_damage = [&](const ChunkId& id) { told.push_back(id); };
  ChunkHome home(7, &store_, dots_.get(), &env_, options);
  EXPECT_FALSE(env_.Await(home.Read(kId))->present());
  EXPECT_TRUE(told.empty());  // nobody needs it
  EXPECT_FALSE(*env_.Await(home.Mend(kId, kData)));
  ASSERT_TRUE(Put(PutRequest(1, 1)).ok());
  EXPECT_FALSE(*env_.Await(home.Mend(kId, kData)));  // it is whole

  std::vector<StoreWrite> lose(1);
  lose[0].kind = StoreWrite::Kind::kDeleteLarge;
  lose[0].key = ChunkDataKey(kId);
  ASSERT_TRUE(store_.Apply(std::move(lose), {}).ok());
  EXPECT_FALSE(env_.Await(home.Read(kId))->present());
  EXPECT_EQ(told, std::vector<ChunkId>{kId});
  EXPECT_FALSE(env_.Await(home.Mend(kId, "something else")).ok());
  EXPECT_TRUE(*env_.Await(home.Mend(kId, kData)));
  EXPECT_EQ(env_.Await(home.Read(kId))->data(), kData);

  const Bytes other = "of another hash";
  std::vector<StoreWrite> damage(1);
  damage[0].kind = StoreWrite::Kind::kPutLarge;
  damage[0].key = ChunkDataKey(kId);
  damage[0].large = other;
  ASSERT_TRUE(store_.Apply(std::move(damage), {}).ok());
  EXPECT_TRUE(*env_.Await(home.Mend(kId, kData)));
  EXPECT_EQ(env_.Await(home.Read(kId))->data(), kData);
}

TEST_F(ChunkHomeTest, WhatIsKeptNoMoreGoesUnlessItIsToBeHandedOn) {
  const std::function<bool()> yes = [] { return true; };
  const std::function<bool()> no = [] { return false; };
  pb::PutChunkRequest hinted = PutRequest(1, 1);
  hinted.set_hint(true);
  ASSERT_TRUE(Put(std::move(hinted)).ok());
  EXPECT_FALSE(*env_.Await(home_.Discard(kId, yes)));
  EXPECT_TRUE(IsThere());
  const auto hints = home_.Hints({}, 10);
  ASSERT_TRUE(hints.ok() && hints->size() == 1);
  ASSERT_TRUE(env_.Await(home_.ForgetHint((*hints)[0])).ok());
  EXPECT_FALSE(*env_.Await(home_.Discard(kId, no)));  // it is kept after all
  EXPECT_TRUE(IsThere());
  EXPECT_TRUE(*env_.Await(home_.Discard(kId, yes)));
  EXPECT_FALSE(IsThere());
  EXPECT_EQ(StoreItems(&store_).GetChunkInfo(kId)->references, 0u);
}

TEST_F(ChunkHomeTest, ALateDropTakesNothingAwayThatWasPutAgain) {
  ASSERT_TRUE(Put(PutRequest(1, 1)).ok());
  ASSERT_TRUE(Put(PutRequest(1, 5)).ok());
  ASSERT_TRUE(Drop(1, 4).ok());
  EXPECT_TRUE(IsThere());
  ASSERT_TRUE(Put(PutRequest(1, 2)).ok());  // neither does a late put make it older
  ASSERT_TRUE(Drop(1, 4).ok());
  EXPECT_TRUE(IsThere());
  ASSERT_TRUE(Drop(1, 5).ok());
  EXPECT_FALSE(IsThere());
}

TEST_F(ChunkHomeTest, WhatDoesNotHaveItsHashIsRefused) {
  pb::PutChunkRequest request = PutRequest(1, 1);
  request.set_data(kData + "x");
  EXPECT_EQ(Put(request).code(), Code::kInvalidArgument);
  request = PutRequest(1, 1);
  request.set_id("short");
  EXPECT_EQ(Put(request).code(), Code::kInvalidArgument);
  request = PutRequest(1, 1);
  request.clear_refs();
  EXPECT_EQ(Put(request).code(), Code::kInvalidArgument);
  request = PutRequest(1, 1);
  request.mutable_refs(0)->set_level(256);
  EXPECT_EQ(Put(request).code(), Code::kInvalidArgument);
  EXPECT_FALSE(IsThere());
}

TEST_F(ChunkHomeTest, AReferenceAloneNeedsTheBytes) {
  pb::PutChunkRequest request = PutRequest(1, 1);
  request.set_has_data(false);
  request.clear_data();
  EXPECT_EQ(Put(request).code(), Code::kNotFound);
  ASSERT_TRUE(Put(PutRequest(2, 1)).ok());
  ASSERT_TRUE(Put(request).ok());
  ASSERT_TRUE(Drop(2, 2).ok());
  EXPECT_TRUE(IsThere());
}

TEST_F(ChunkHomeTest, SyncedIsOnTheDiskBeforeItIsAnswered) {
  pb::PutChunkRequest request = PutRequest(1, 1);
  ASSERT_TRUE(Put(request).ok());
  const uint64_t before = store_.syncs();
  request.set_sync(true);  // also where it was there before, unsynced
  ASSERT_TRUE(Put(request).ok());
  EXPECT_GT(store_.syncs(), before);
  store_.FailSync(Status::IoError("no"));
  EXPECT_EQ(Put(request).code(), Code::kIoError);
}

TEST_F(ChunkHomeTest, AFullStoreRefusesAndKeepsNothingStaged) {
  store_.FailApply(Status::NoSpace("full"));
  EXPECT_EQ(Put(PutRequest(1, 1)).code(), Code::kNoSpace);
  EXPECT_EQ(store_.staged(), 0);
}

}  // namespace
}  // namespace kvfs::replication
