#include "kvcore/node/cluster_node.h"

#include <gtest/gtest.h>

#include "kvcore/model/keys.h"
#include "kvcore/node/sim_nodes_test_support.h"

namespace kvfs::node {
namespace {

TEST(ClusterNodeStart, DamagedAccessListFailsTheStartAndTheNodeStillCloses) {
  env::sim::SimWorld world({.seed = 1, .machines = 1});
  const env::Env env = world.machine(0).env();
  const auto placement = test::Must(client::LayoutPlacement::Of({{.node = 1}}, 1, 3));
  ClusterNodeOptions options;
  options.engine.reserve_bytes = 0;
  options.cluster_id = Bytes(16, 'c');
  options.self = 1;
  options.partition_bits = 3;
  options.layouts = std::make_shared<const ring::RingView>(
      std::make_shared<const ring::Layout>(placement.layout()));
  options.access.is_on = true;
  const auto node = test::Must(world.Run(ClusterNode::Open(options, env, "/disk")));
  std::vector<replication::StoreWrite> damage(1);
  damage[0].key = replication::NodeLocalKey("access");
  damage[0].value = "\xff\xff\xff";
  ASSERT_TRUE(node->store()->Apply(std::move(damage), {}).ok());

  EXPECT_EQ(world.Run(node->Start(env.bus)).code(), Code::kCorruption);
  EXPECT_TRUE(world.Run(node->Close()).ok());
}

}  // namespace
}  // namespace kvfs::node
