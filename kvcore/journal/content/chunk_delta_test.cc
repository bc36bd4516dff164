#include "kvcore/journal/content/chunk_delta.h"

#include <gtest/gtest.h>
#include <map>
#include "kvcore/base/hash.h"
#include "kvcore/journal/content/reply_packing.h"
#include "kvcore/model/wire_compression.h"

namespace kvfs::journal {
namespace {

Bytes Noise(const std::string& seed, size_t size) {
  Bytes bytes;
  while (bytes.size() < size) {
    bytes += AsBytes(Sha256(seed + std::to_string(bytes.size())));
  }
  return bytes;
}

class ChunkDeltaTest : public ::testing::Test {
 protected:
  bool Encode(const Bytes& data) {
    chunk_.set_id(Bytes(AsBytes(Sha256(data))));
    chunk_.set_data(data);
    return EncodeDelta({Sha256("missing"), Sha256(first_), Sha256(second_)}, read_, &chunk_);
  }

  const Bytes first_ = Noise("a", 128U << 10);
  const Bytes second_ = Noise("b", 128U << 10);
  const Bytes shifted_ = first_.substr(50'000) + second_.substr(0, 50'000);
  std::map<replication::ChunkId, Bytes> stored_{{Sha256(first_), first_},
                                                {Sha256(second_), second_}};
  const ChunkReader read_ = [this](const replication::ChunkId& id) {
    return stored_.contains(id) ? Result<Bytes>(stored_[id]) : Status::NotFound("no chunk");
  };
  pb::ChunkData chunk_;
};

TEST_F(ChunkDeltaTest, ShiftedContentRefersToTwoBases) {
  ASSERT_TRUE(Encode(shifted_));
  EXPECT_LT(chunk_.ByteSizeLong(), 200U);
  EXPECT_EQ(DecodeDelta(chunk_, read_), shifted_);
}

TEST_F(ChunkDeltaTest, UnrelatedContentStaysWhole) {
  EXPECT_FALSE(Encode(Noise("c", 4096)));
  EXPECT_EQ(chunk_.data(), Noise("c", 4096));
  EXPECT_EQ(chunk_.bases_size(), 0);
}

TEST_F(ChunkDeltaTest, DamagedOrMissingBaseGivesNothing) {
  ASSERT_TRUE(Encode(shifted_));
  stored_[Sha256(second_)][10] ^= 1;
  EXPECT_FALSE(DecodeDelta(chunk_, read_).has_value());
  stored_.erase(Sha256(second_));
  EXPECT_FALSE(DecodeDelta(chunk_, read_).has_value());
}

TEST_F(ChunkDeltaTest, ResultMustHaveTheHashAndTheSizeOfAChunk) {
  ASSERT_TRUE(Encode(shifted_));
  const Bytes huge(1U << 20, 'x');
  chunk_.set_id(Bytes(AsBytes(Sha256(huge))));
  EXPECT_FALSE(DecodeDelta(chunk_, read_).has_value());
  chunk_.set_data(replication::Compress(huge));
  EXPECT_FALSE(DecodeDelta(chunk_, read_).has_value());
}

TEST(ReplyHistoryTest, RepeatedBytesAreSentOnceUnlessAReplyWasLost) {
  pb::FetchReply part;
  part.add_chunks()->set_data(Noise("a", 4096));
  ReplyHistory sender;
  ReplyHistory receiver;
  const auto deliver = [&] {
    pb::FetchReply reply;
    sender.Pack(part, receiver.digest(), &reply);
    const size_t size = reply.ByteSizeLong();
    EXPECT_TRUE(receiver.Unpack(&reply).ok() && reply.chunks(0).data() == part.chunks(0).data());
    return size;
  };
  EXPECT_GT(deliver(), 4096U);
  EXPECT_LT(deliver(), 50U);
  pb::FetchReply lost;
  sender.Pack(part, receiver.digest(), &lost);
  EXPECT_GT(deliver(), 4096U);
  EXPECT_LT(deliver(), 50U);
  EXPECT_EQ(ReplyHistory().Unpack(&lost).code(), Code::kCorruption);
}

}  // namespace
}  // namespace kvfs::journal
