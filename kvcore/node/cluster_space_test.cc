// Nodes of a cluster that are full: what is new is refused, deletes are taken, and the space comes
// back.
#include <gtest/gtest.h>

#include <string>

#include "kvcore/node/sim_nodes_test_support.h"
#include "tests/support/units.h"

namespace kvfs::node {
namespace {

using client::Commit;
using client::Write;
using test::SimNodes;

class ClusterSpaceTest : public ::testing::Test {
 protected:
  // Nodes up to this one have little room.
  explicit ClusterSpaceTest(env::NodeId small)
      : cluster_(1, 3, true, false, 0, 1, [small](ClusterNodeOptions* options) {
          options->engine.reserve_bytes = kMiB / 4;
          options->engine.capacity_bytes = options->self <= small ? 3 * kMiB : 0;
        }) {}

  static Bytes Pk(int number) { return "dir" + std::to_string(number % 7); }
  static Bytes NameOf(int number) { return "f" + std::to_string(number); }

  Status Put(int number) {
    Bytes value;
    while (value.size() < 4000) {
      const uint64_t word = cluster_.world().random().Next();
      value.append(reinterpret_cast<const char*>(&word), sizeof(word));
    }
    Commit commit;
    commit.txns.push_back(test::Put(Pk(number), NameOf(number), value));
    return Submit(std::move(commit));
  }
  // As unlink does: it erases, and notes something.
  Status Remove(int number) {
    Commit commit;
    commit.txns.push_back(test::Put(Pk(number), "times", std::to_string(number)));
    commit.txns[0].writes.push_back({Write::Kind::kErase, NameOf(number), {}});
    commit.may_use_reserve = true;
    return Submit(std::move(commit));
  }
  Status Submit(Commit commit) {
    return cluster_.Run(cluster_.client()->Submit(std::move(commit))).status;
  }

  // Fills the nodes, empties them and fills them again.
  void FillAndEmpty() {
    for (int round = 0; round < 2; ++round) {
      SCOPED_TRACE("round " + std::to_string(round));
      int count = 0;
      Status status;
      while (count < 5000 && (status = Put(count)).ok()) {
        ++count;
      }
      EXPECT_EQ(status.code(), Code::kNoSpace) << status.ToString();
      EXPECT_GT(count, 200);
      for (int number = 0; number < count; ++number) {
        const Status removed = Remove(number);
        ASSERT_TRUE(removed.ok()) << number << " of " << count << ": " << removed.ToString();
      }
      cluster_.world().RunFor(90'000'000);
    }
  }

  SimNodes cluster_;
};

class AllAreFull : public ClusterSpaceTest {
 protected:
  AllAreFull() : ClusterSpaceTest(3) {}
};
TEST_F(AllAreFull, DeletesAreTakenAndTheSpaceComesBack) { FillAndEmpty(); }

class MostAreFull : public ClusterSpaceTest {
 protected:
  MostAreFull() : ClusterSpaceTest(2) {}
};
TEST_F(MostAreFull, WhoHasRoomRefusesForThem) { FillAndEmpty(); }

}  // namespace
}  // namespace kvfs::node
