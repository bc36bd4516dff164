#include "kvcore/replication/quorum/absent_replicas.h"

#include <gtest/gtest.h>

namespace kvfs::replication {
namespace {

TEST(DescribeNoQuorum, NamesUnreachableNodes) {
  EXPECT_EQ(DescribeNoQuorum({.unreachable = {2, 3}}),
            "no quorum: nodes 2, 3 are unreachable; check the nodes and the network");
  EXPECT_EQ(
      DescribeNoQuorum({}),
      "no quorum: a majority of the replicas is unreachable; check the nodes and the network");
}

TEST(DescribeNoQuorum, NamesRecoveringNodes) {
  EXPECT_EQ(DescribeNoQuorum({.unreachable = {3}, .recovering = {1}}),
            std::string("no quorum: node 3 is unreachable, and node 1 is ") + kRecoveringText);
  EXPECT_EQ(DescribeNoQuorum({.recovering = {1, 2}}),
            std::string("no quorum: nodes 1, 2 are ") + kRecoveringText);
}

}  // namespace
}  // namespace kvfs::replication
