// What each level reads and writes while some of the homes are away: clients of simulated nodes in
// two datacentres, each of which keeps everything three times. None goes on without a majority.
#include <gtest/gtest.h>

#include <set>
#include <string>

#include "kvcore/model/keys.h"
#include "kvcore/node/sim_nodes_test_support.h"

namespace kvfs::node {
namespace {

using client::ClusterClient;
using client::CommitResult;
using client::ItemKey;
using client::Level;
using test::Put;
using test::SimNodes;

class LevelsTest : public ::testing::Test {
 protected:
  static constexpr char kFailed[] = "failed";

  // Of six nodes 1, 3 and 5 are site0, 2, 4 and 6 site1.
  explicit LevelsTest(size_t nodes = 6, size_t sites = 2)
      : cluster_(1, nodes, true, false, 0, sites) {}

  // On a machine in site1, which Cut leaves with its side.
  ClusterClient* At(Level read, Level write = Level::kQuorum) {
    client::ClusterClientOptions options = SimNodes::ClientOptions(false);
    options.read_level = read;
    options.write_level = write;
    options.coordinator.datacentre = "site1";
    return cluster_.AnotherClient(1, options);
  }
  CommitResult Write(ClusterClient* client, const Bytes& value) {
    client::Commit commit;
    commit.txns.push_back(Put("pk", "ck", value));
    return cluster_.Run(client->Submit(std::move(commit)));
  }
  // "-": absent.
  std::string Read(ClusterClient* client) {
    const auto item = cluster_.Run(client->Get({"pk", "ck"}));
    return !item.ok() ? kFailed : item->has_value() ? (*item)->value() : "-";
  }
  // The clients of site1 and these nodes on one side, everybody else on the other.
  void Cut(std::set<env::NodeId> side) {
    side.insert(cluster_.ClientId(1));
    (void)cluster_.world().bus().Partition(side);
  }
  void Mend() { cluster_.world().bus().MendAll(); }
  // The nodes that hold the item in this state.
  std::set<env::NodeId> Holders(const Bytes& value) {
    std::set<env::NodeId> holders;
    for (size_t node = 0; node < cluster_.nodes(); ++node) {
      const auto stored =
          cluster_.node(node) == nullptr
              ? Result<Bytes>(Status::NotFound(""))
              : cluster_.node(node)->store()->Get(replication::PkPrefix("pk") + "ck");
      if (stored.ok() && stored->find(value) != Bytes::npos) {
        holders.insert(node + 1);
      }
    }
    return holders;
  }

  void RunFor(int64_t millis) { cluster_.world().RunFor(millis * 1000); }

  SimNodes cluster_;
};

TEST_F(LevelsTest, OneAnswersWithOneHomeAndMayBeOld) {
  ClusterClient* const one = At(Level::kOne);
  ClusterClient* const local = At(Level::kLocalQuorum);
  ASSERT_TRUE(Write(At(Level::kQuorum, Level::kAll), "old").status.ok());
  Cut({2});
  ASSERT_TRUE(Write(cluster_.client(), "new").status.ok());
  EXPECT_EQ(Read(one), "old");
  EXPECT_EQ(Read(local), kFailed);
}

TEST_F(LevelsTest, ALocalQuorumAnswersWithTheOtherSiteCutOff) {
  ClusterClient* const local = At(Level::kLocalQuorum);
  ClusterClient* const quorum = At(Level::kQuorum);
  ASSERT_TRUE(Write(At(Level::kQuorum, Level::kAll), "value").status.ok());
  Cut({2, 4, 6});
  EXPECT_EQ(Read(local), "value");
  EXPECT_EQ(Read(quorum), kFailed);
}

TEST_F(LevelsTest, AQuorumSeesWhatTheOwnSiteHasMissed) {
  ClusterClient* const local = At(Level::kLocalQuorum);
  ClusterClient* const quorum = At(Level::kQuorum);
  ASSERT_TRUE(Write(At(Level::kQuorum, Level::kAll), "old").status.ok());
  Cut({2, 4});
  ASSERT_TRUE(Write(cluster_.client(), "new").status.ok());
  Mend();
  EXPECT_EQ(Read(local), "old");
  EXPECT_EQ(Read(quorum), "new");
}

TEST_F(LevelsTest, EachQuorumNeedsBothSitesAndAllEveryHome) {
  ClusterClient* const quorum = At(Level::kQuorum);
  ClusterClient* const each = At(Level::kEachQuorum);
  ClusterClient* const all = At(Level::kAll);
  ASSERT_TRUE(Write(quorum, "value").status.ok());
  EXPECT_EQ(Read(all), "value");
  cluster_.Kill(0);
  EXPECT_EQ(Read(each), "value");
  EXPECT_EQ(Read(all), kFailed);
  cluster_.Kill(2);
  EXPECT_EQ(Read(quorum), "value");
  EXPECT_EQ(Read(each), kFailed);
}

TEST_F(LevelsTest, AWriteIsHeldAsWidelyAsItsLevelSays) {
  ClusterClient* const each = At(Level::kQuorum, Level::kEachQuorum);
  ClusterClient* const all = At(Level::kQuorum, Level::kAll);
  ASSERT_TRUE(Write(all, "first").status.ok());
  EXPECT_EQ(Holders("first").size(), 6u);
  cluster_.Kill(0);
  ASSERT_TRUE(Write(each, "second").status.ok());
  std::set<env::NodeId> holders = Holders("second");
  EXPECT_GE(holders.erase(3) + holders.erase(5), 2u);
  EXPECT_GE(holders.size(), 2u);

  // Who has answered a moment ago is not asked before a write.
  RunFor(2000);
  const CommitResult refused = Write(all, "third");
  EXPECT_EQ(refused.status.code(), Code::kUnavailable);
  EXPECT_NE(refused.status.message().find("node 1"), std::string::npos) << refused.status.message();
  EXPECT_EQ(Read(each), "second") << "what was refused has changed nothing";
  cluster_.Kill(2);
  EXPECT_EQ(Write(each, "fourth").status.code(), Code::kUnavailable);
  EXPECT_TRUE(Write(At(Level::kQuorum), "fifth").status.ok());
}

TEST_F(LevelsTest, AWriteThatFewerHoldThanWasAskedForSaysSo) {
  ClusterClient* const all = At(Level::kQuorum, Level::kAll);
  ASSERT_TRUE(Write(all, "first").status.ok());
  cluster_.Kill(0);
  const CommitResult result = Write(all, "second");
  EXPECT_EQ(result.status.code(), Code::kOutcomeUnknown);
  EXPECT_NE(result.status.message().find("node 1"), std::string::npos) << result.status.message();
  EXPECT_EQ(Read(all), "second");
}

TEST_F(LevelsTest, AWriteWaitsForAHomeThatComesBack) {
  ClusterClient* const all = At(Level::kQuorum, Level::kAll);
  ASSERT_TRUE(Write(all, "first").status.ok());
  cluster_.Kill(0);
  (void)cluster_.world().scheduler().PostAfter(5'000'000, env::Priority::kForeground,
                                               [this] { cluster_.Start(0); });
  ASSERT_TRUE(Write(all, "second").status.ok());
  EXPECT_EQ(Holders("second").size(), 6u);
}

// One home in each datacentre, so that it is known whom `one` asks.
class LevelsOfThreeTest : public LevelsTest {
 protected:
  LevelsOfThreeTest() : LevelsTest(3, 3) {}
};

TEST_F(LevelsOfThreeTest, OneIsNeverBehindTheClientsOwnWrites) {
  client::ClusterClientOptions options = SimNodes::ClientOptions(false);
  options.read_level = Level::kOne;
  options.coordinator.datacentre = "site1";
  ClusterClient* const writer = cluster_.AnotherClient(0, options);
  ClusterClient* const other = At(Level::kOne);
  ASSERT_TRUE(Write(At(Level::kQuorum, Level::kAll), "old").status.ok());
  Cut({2});
  ASSERT_TRUE(Write(writer, "new").status.ok());
  Mend();
  EXPECT_EQ(Read(other), "old");
  EXPECT_EQ(Read(writer), "new");
}

// Out of memory only where no level was named that promises the latest.
TEST_F(LevelsTest, RecentReadsDoNotWeakenALevelThatWasAskedFor) {
  const auto recent = [this](ClusterClient* client) {
    std::vector<ItemKey> keys;
    keys.emplace_back("pk", "ck");
    const auto items = cluster_.Run(client->GetRecent(std::move(keys)));
    return items.ok() && (*items)[0].has_value() ? (*items)[0]->value() : kFailed;
  };
  ClusterClient* const any = cluster_.AnotherClient();
  ClusterClient* const named = At(Level::kQuorum);
  ASSERT_TRUE(Write(cluster_.client(), "old").status.ok());
  EXPECT_EQ(recent(any), "old");
  EXPECT_EQ(recent(named), "old");
  ASSERT_TRUE(Write(cluster_.client(), "new").status.ok());
  EXPECT_EQ(recent(any), "old");
  EXPECT_EQ(recent(named), "new");
}

}  // namespace
}  // namespace kvfs::node
