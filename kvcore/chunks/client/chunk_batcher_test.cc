#include "kvcore/chunks/client/chunk_batcher.h"

#include <gtest/gtest.h>

#include "kvcore/env/sim/sim_world.h"
#include "kvcore/proto/storage.pb.h"

namespace kvfs::client {
namespace {

// Acts as a node that stores every chunk but "x", and runs `max_more_` appended requests.
class ChunkBatcherTest : public ::testing::Test, public replication::Peers {
 protected:
  Task<Result<Bytes>> Call(env::NodeId /*to*/, replication::Method /*method*/, Bytes body,
                           int64_t /*timeout_micros*/) override {
    replication::pb::PutChunkRequest request;
    EXPECT_TRUE(request.ParseFromString(body));
    replication::pb::PutChunkReply reply;
    reply.set_stored(request.id() != "x");
    messages_.push_back(request.id());
    for (const auto& next : request.more()) {
      messages_.back() += next.id();
      if (reply.more_size() < max_more_) {
        reply.add_more()->set_stored(next.id() != "x");
      }
    }
    KVFS_CO_RETURN_IF_ERROR(status_);
    co_return reply.SerializeAsString();
  }

  // Puts one chunk per letter. Returns '+' for each stored one, '-' for the others, '!' for errors.
  Bytes PutAll(const Bytes& ids) {
    std::vector<Task<Result<Bytes>>> calls;
    for (const ChunkBatcher::Cork cork(&batcher_); const char id : ids) {
      replication::pb::PutChunkRequest request;
      request.set_id(Bytes(1, id));
      calls.push_back(batcher_.Call(1, replication::Method::kPutChunk,
                                    std::make_shared<Bytes>(request.SerializeAsString()), 1000));
    }
    Bytes results;
    for (Task<Result<Bytes>>& call : calls) {
      const Result<Bytes> answer = world_.Run(std::move(call));
      replication::pb::PutChunkReply reply;
      results += !answer.ok() || !reply.ParseFromString(*answer) ? '!' : reply.stored() ? '+' : '-';
    }
    return results;
  }

  int max_more_ = 100;
  Status status_;
  std::vector<Bytes> messages_;
  env::sim::SimWorld world_{{.seed = 1, .machines = 1, .shuffle = false}};
  env::TaskSet tasks_{&world_.scheduler()};
  ChunkBatcher batcher_{this, &world_.scheduler(), &tasks_};
};

TEST_F(ChunkBatcherTest, EachRequestOfAMessageGetsItsOwnReply) {
  EXPECT_EQ(PutAll("axb"), "+-+");
  EXPECT_EQ(PutAll("xa"), "-+");
  status_ = Status::Unavailable("down");
  EXPECT_EQ(PutAll("cd"), "!!");
  EXPECT_EQ(messages_, (std::vector<Bytes>{"axb", "xa", "cd"}));
}

TEST_F(ChunkBatcherTest, RequestsThatTheNodeLeftOutAreSentSingly) {
  max_more_ = 1;
  EXPECT_EQ(PutAll("abxc"), "++-+");
  EXPECT_EQ(messages_, (std::vector<Bytes>{"abxc", "x", "c"}));
}

}  // namespace
}  // namespace kvfs::client
