#include "kvcore/replication/quorum/level.h"

#include <gtest/gtest.h>

#include <set>

namespace kvfs::replication {
namespace {

using Nodes = std::vector<env::NodeId>;

// Three homes in the east, three in the west; the western ones are preferred.
Electorate TwoSites() {
  Electorate all(Nodes{4, 1, 5, 2, 6, 3});
  all.sites = {{"east", {1, 2, 3}}, {"west", {4, 5, 6}}};
  return all;
}

bool IsEnough(const Electorate& electorate, const std::set<env::NodeId>& holders) {
  return electorate.HasMajority([&](env::NodeId home) { return holders.contains(home); });
}

TEST(Level, HasANameForEach) {
  for (const Level level :
       {Level::kOne, Level::kLocalQuorum, Level::kQuorum, Level::kEachQuorum, Level::kAll}) {
    EXPECT_EQ(*ParseLevel(LevelName(level)), level);
  }
  const auto wrong = ParseLevel("two");
  EXPECT_EQ(wrong.status().code(), Code::kInvalidArgument);
  EXPECT_NE(wrong.status().message().find("local-quorum"), std::string::npos);
}

TEST(Level, OneAsksTheNearFirst) {
  EXPECT_EQ(ElectorateAt(Level::kOne, "east", TwoSites()).homes, (Nodes{1, 2, 3, 4, 5, 6}));
  EXPECT_EQ(ElectorateAt(Level::kOne, "", TwoSites()).homes, TwoSites().homes);
}

TEST(Level, ALocalQuorumNeedsNobodyElsewhere) {
  const Electorate east = ElectorateAt(Level::kLocalQuorum, "east", TwoSites());
  EXPECT_EQ(east.homes, (Nodes{1, 2, 3}));
  EXPECT_TRUE(IsEnough(east, {1, 3}));
  EXPECT_FALSE(IsEnough(east, {1, 4, 5, 6}));
  EXPECT_TRUE(ElectorateAt(Level::kLocalQuorum, "north", TwoSites()).homes.empty());
}

TEST(Level, AQuorumCountsAllAlike) {
  const Electorate quorum = ElectorateAt(Level::kQuorum, "east", TwoSites());
  EXPECT_TRUE(IsEnough(quorum, {1, 4, 5, 6}));
  EXPECT_FALSE(IsEnough(quorum, {4, 5, 6}));
}

TEST(Level, EachQuorumNeedsAMajorityInEachDatacentre) {
  const Electorate each = ElectorateAt(Level::kEachQuorum, "east", TwoSites());
  EXPECT_TRUE(IsEnough(each, {1, 2, 4, 5}));
  EXPECT_FALSE(IsEnough(each, {1, 4, 5, 6}));
}

TEST(Level, AllNeedsEveryOne) {
  const Electorate all = ElectorateAt(Level::kAll, "east", TwoSites());
  EXPECT_TRUE(IsEnough(all, {1, 2, 3, 4, 5, 6}));
  EXPECT_FALSE(IsEnough(all, {1, 2, 3, 4, 5}));
}

// While a layout takes the place of another, both count: node 7 comes for node 3.
TEST(Level, InATransitionTheSitesOfBothLayoutsCount) {
  Electorate both;
  both.homes = {1, 2, 3, 4, 7};
  both.sets = {{1, 2, 3, 4}, {1, 2, 7, 4}};
  both.sites = {{"east", {1, 2, 3}}, {"west", {4}}, {"east", {1, 2, 7}}, {"west", {4}}};
  const Electorate near = ElectorateAt(Level::kLocalQuorum, "east", both);
  EXPECT_EQ(near.homes, (Nodes{1, 2, 3, 7}));
  EXPECT_TRUE(IsEnough(near, {1, 2}));
  EXPECT_TRUE(IsEnough(near, {1, 3, 7}));
  EXPECT_FALSE(IsEnough(near, {1, 3}));
  EXPECT_FALSE(IsEnough(ElectorateAt(Level::kEachQuorum, "", both), {1, 2, 3, 7}));
}

}  // namespace
}  // namespace kvfs::replication
