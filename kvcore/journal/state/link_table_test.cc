#include "kvcore/journal/state/link_table.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace kvfs::journal {
namespace {

using ::testing::ElementsAre;

std::vector<env::NodeId> OrderAt(const LinkTable& links, env::NodeId self,
                                 const std::set<env::NodeId>& connected) {
  std::vector<env::NodeId> members{3, 2, 1};
  links.PutHubsFirst(self, connected, &members);
  return members;
}

TEST(LinkTableTest, HubAndSpokeAgreeOnTheHub) {
  LinkTable at_hub;
  at_hub.Take(2, {3});
  at_hub.Take(3, {2});
  EXPECT_THAT(OrderAt(at_hub, 1, {2, 3}), ElementsAre(1, 3, 2));
  LinkTable at_spoke;
  at_spoke.Take(1, {});
  EXPECT_THAT(OrderAt(at_spoke, 2, {1}), ElementsAre(1, 3, 2));
  EXPECT_THAT(OrderAt(at_spoke, 2, {1, 3}), ElementsAre(3, 2, 1));
}

TEST(LinkTableTest, MemberThatIsOffChangesNothing) {
  LinkTable links;
  links.Take(1, {3});
  EXPECT_THAT(OrderAt(links, 2, {1}), ElementsAre(3, 2, 1));
}

TEST(LinkTableTest, PeerWithoutAReportIsNotTakenForAHub) {
  EXPECT_THAT(OrderAt(LinkTable(), 2, {1}), ElementsAre(3, 2, 1));
}

TEST(LinkTableTest, OnlyADifferentReportIsNews) {
  LinkTable links;
  EXPECT_TRUE(links.Take(2, {3}));
  EXPECT_FALSE(links.Take(2, {3}));
  EXPECT_TRUE(links.Take(2, {}));
}

}  // namespace
}  // namespace kvfs::journal
