// How callers share a node that is at its limit.
#include "kvcore/node/rpc/bandwidth_limit.h"

#include <gtest/gtest.h>

#include <utility>

#include "kvcore/env/sim/sim_world.h"
#include "kvcore/env/task_set.h"
#include "tests/support/units.h"

namespace kvfs::node {
namespace {

constexpr size_t kLimitedReplyBytes = 128U << 10;

// The way from one caller to a node that answers each request with a chunk.
class LinkToLimitedNode final : public replication::Peers {
 public:
  LinkToLimitedNode(env::NodeId from, int64_t delay_micros, BandwidthLimit* node,
                    const env::Env& env)
      : from_(from), delay_micros_(delay_micros), node_(node), env_(env) {}

  Task<Result<Bytes>> Call(env::NodeId /*to*/, replication::Method method, Bytes /*body*/,
                           int64_t /*timeout_micros*/) override {
    co_await env::SleepFor(env_.scheduler, delay_micros_);
    co_return co_await node_->Serve(from_, method, &Answer);
  }

 private:
  static Task<Result<Bytes>> Answer() { co_return Bytes(kLimitedReplyBytes, 'x'); }

  const env::NodeId from_;
  const int64_t delay_micros_;
  BandwidthLimit* const node_;
  const env::Env env_;
};

class BandwidthLimitTest : public ::testing::Test {
 protected:
  // Fetches chunks one after another for 100 s. Returns how many came before any failure.
  Task<int> Download(env::NodeId from, int64_t delay_micros) {
    LinkToLimitedNode link(from, delay_micros, &node_, env_);
    BandwidthLimit caller(0, &link, env_, &stop_);
    int chunks = 0;
    for (const int64_t end = Now() + 100 * kSecond; Now() < end; ++chunks) {
      const Result<Bytes> reply =
          co_await caller.Call(1, replication::Method::kReadChunk, Bytes(), kSecond);
      if (!reply.ok()) {
        break;
      }
    }
    co_return chunks;
  }
  int64_t Now() const { return env_.clock->MonotonicMicros(); }

  env::sim::SimWorld world_{{.seed = 3, .machines = 1}};
  const env::Env env_ = world_.machine(0).env();
  env::StopFlag stop_;
  BandwidthLimit node_{kLimitedReplyBytes, nullptr, env_, &stop_};  // a chunk each second
};

TEST_F(BandwidthLimitTest, NearCallerDoesNotStarveADistantOne) {
  Task<int> near_download = Download(2, kSecond / 1000);
  const int distant_chunks = world_.Run(Download(3, kSecond / 4));
  const int near_chunks = world_.Run(std::move(near_download));
  EXPECT_GE(near_chunks, 40);
  EXPECT_GE(distant_chunks, 40);
  EXPECT_LE(near_chunks + distant_chunks, 105);
}

}  // namespace
}  // namespace kvfs::node
