// Two datacentres with three homes each: what is written crosses between them once.
#include <gtest/gtest.h>

#include <map>

#include "kvcore/model/keys.h"
#include "kvcore/node/sim_nodes_test_support.h"

namespace kvfs::node {
namespace {

using client::Commit;
using replication::Method;
using test::SimNodes;

class SiteRelayTest : public ::testing::Test {
 protected:
  SiteRelayTest()
      : cluster_(1, 6, true, false, 0, 2, [this](ClusterNodeOptions* options) {
          options->on_request = [this, self = options->self](const ServedRequest& request) {
            if (SiteOf(request.from) != SiteOf(self)) {
              ++crossed_[request.method];
            }
          };
        }) {
    client::ClusterClientOptions options = SimNodes::ClientOptions(false);
    options.coordinator.datacentre = "site1";
    client_ = cluster_.AnotherClient(1, options);
  }

  std::string SiteOf(env::NodeId node) const {
    return node <= 6 ? SimNodes::SiteOf(node, 2) : "site1";  // of the client
  }
  static Bytes ContentOf(const std::string& name) { return Bytes(50'000, 'x') + name; }
  // An item and a chunk of their own.
  Status Write(const std::string& name) {
    const Bytes data = ContentOf(name);
    Commit commit;
    commit.chunks.push_back({Sha256(data), {1, 1, 0, 0}, data});
    commit.txns.push_back(test::Put("pk", name, "value"));
    return cluster_.Run(client_->Submit(std::move(commit))).status;
  }
  size_t HomesWith(const std::string& name) {
    size_t count = 0;
    for (size_t node = 0; node < cluster_.nodes(); ++node) {
      if (cluster_.node(node) != nullptr) {
        replication::LocalStore* const store = cluster_.node(node)->store();
        count += *store->Contains(replication::PkPrefix("pk") + name) &&
                 *store->Contains(replication::ChunkDataKey(Sha256(ContentOf(name))));
      }
    }
    return count;
  }

  std::map<Method, int> crossed_;  // between the sites, answered requests
  SimNodes cluster_;
  client::ClusterClient* client_ = nullptr;
};

TEST_F(SiteRelayTest, WhatIsWrittenCrossesOnce) {
  ASSERT_TRUE(Write("first").ok());  // the primary is found, and reigns
  cluster_.world().RunFor(1'000'000);
  crossed_.clear();
  ASSERT_TRUE(Write("second").ok());
  cluster_.world().RunFor(1'000'000);
  EXPECT_EQ(HomesWith("second"), 6u);
  EXPECT_EQ(crossed_[Method::kRelay], 2);  // the chunk and the transaction
  EXPECT_EQ(crossed_[Method::kApply], 0);
  EXPECT_EQ(crossed_[Method::kPutChunk], 0);
}

TEST_F(SiteRelayTest, NothingDependsOnWhoPassesItOn) {
  ASSERT_TRUE(Write("first").ok());
  for (const size_t node : {0, 2, 4}) {  // those of site0
    cluster_.Kill(node);
    const std::string name = "without " + std::to_string(node);
    const Status written = Write(name);
    EXPECT_TRUE(written.ok()) << written.ToString();
    cluster_.world().RunFor(3'000'000);
    EXPECT_EQ(HomesWith(name), 5u);
    cluster_.Start(node);
    cluster_.world().scheduler().RunUntil([this] { return cluster_.AllUp(); });
  }
}

}  // namespace
}  // namespace kvfs::node
