#include "kvcore/node/features/feature_table.h"

#include <gtest/gtest.h>

namespace kvfs::node {
namespace {

const std::set<env::NodeId> kThreeMembers{1, 2, 3};

FeatureTable TableOf(env::NodeId node, FeatureTable table, FeatureLevel max_level = 3) {
  table.Advance(node, {"v" + std::to_string(max_level), max_level}, kThreeMembers);
  return table;
}

FeatureTable Merged(FeatureTable one, const FeatureTable& other) {
  one.Merge(other);
  return one;
}

TEST(FeatureTableTest, NewStoresStartAtTheNewestLevelThatAllKnow) {
  const FeatureTable two = TableOf(2, TableOf(1, {}, 5), 3);
  EXPECT_EQ(two.level, kUndecidedFeatureLevel);
  const FeatureTable all = TableOf(3, two, 4);
  EXPECT_EQ(all.level, 3);
  EXPECT_EQ(all.nodes.at(3).consent, 3);
}

TEST(FeatureTableTest, OneOlderStoreKeepsItsLevel) {
  const FeatureTable wiped = TableOf(2, TableOf(1, {}));
  EXPECT_EQ(TableOf(1, Merged(wiped, TableOf(3, {.level = 2}))).level, 2);
}

TEST(FeatureTableTest, BaseLevelRisesWithoutConsentAndNamesTheUnknownMembers) {
  const FeatureTable table = TableOf(1, {.level = kBaseFeatureLevel});
  EXPECT_EQ(table.level, kOldestClusterLevel);
  EXPECT_EQ(table.Awaited(kThreeMembers), (std::set<env::NodeId>{2, 3}));
}

TEST(FeatureTableTest, LevelFollowsTheLastConsent) {
  const FeatureTable waiting = TableOf(3, TableOf(2, TableOf(1, {.level = 2, .target = 3})), 2);
  EXPECT_EQ(waiting.level, 2);
  EXPECT_EQ(waiting.Awaited(kThreeMembers), std::set<env::NodeId>{3});
  EXPECT_EQ(TableOf(3, waiting).level, 3);
}

TEST(FeatureTableTest, HavingRunANewVersionIsNoConsent) {
  FeatureTable table = TableOf(3, TableOf(2, {.level = 2}));
  table.target = 3;
  EXPECT_EQ(TableOf(1, table).Awaited(kThreeMembers), (std::set<env::NodeId>{2, 3}));
}

TEST(FeatureTableTest, DowngradeOutranksTheEarlierEntryInEitherOrder) {
  const FeatureTable before = TableOf(3, {.level = 2});
  const FeatureTable after = TableOf(3, before, 2);
  EXPECT_EQ(Merged(before, after), after);
  EXPECT_EQ(Merged(after, before), after);
}

TEST(FeatureTableTest, DecodesWhatItEncodesAndRefusesNonsense) {
  FeatureTable table = TableOf(2, TableOf(1, {.level = 2, .target = 3}));
  EXPECT_EQ(*DecodeFeatureTable(EncodeFeatureTable(table)), table);
  EXPECT_EQ(*DecodeFeatureTable(""), FeatureTable());
  EXPECT_EQ(DecodeFeatureTable("\xff").status().code(), Code::kCorruption);
  table.nodes[1].program.version = "\x1b[2J";
  EXPECT_EQ(DecodeFeatureTable(EncodeFeatureTable(table)).status().code(), Code::kCorruption);
}

}  // namespace
}  // namespace kvfs::node
