#include "kvcore/replication/branches/branch_log.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/model/outcome.h"
#include "kvcore/model/pk_items.h"
#include "tests/support/memory_local_store.h"

namespace kvfs::replication {
namespace {

class BranchLogTest : public ::testing::Test {
 protected:
  static constexpr uint64_t kActor = 7;
  static constexpr uint64_t kOperations = 100;

  BranchLogTest() {
    for (uint64_t number = 1; number <= kOperations; ++number) {
      const Bytes prefix = BranchPrefix("pk");
      const std::vector<StoreWrite> batch{
          WriteOf(prefix + kStateCk, EncodeCounts({{kActor, number}})),
          WriteOf(prefix + BranchOutcomeCk({1, number}, kActor),
                  EncodeOutcome({.version = {kActor, number}}))};
      EXPECT_TRUE(store_.Apply(*log_.Append(batch), {}).ok());
    }
  }

  // Returns the operations whose outcomes are sent to a receiver that has the first `merged`.
  std::vector<uint64_t> SliceAfter(uint64_t merged) {
    pb::BranchPageRequest request;
    ToProto(BranchCounts{{kActor, merged}}, request.mutable_have());
    pb::BranchPageReply reply;
    EXPECT_TRUE(log_.ReadPage(request, {{kActor, kOperations}}, 1U << 20, &reply).ok());
    std::vector<uint64_t> operations;
    for (const pb::Entry& entry : reply.entries()) {
      operations.push_back(DecodeOutcome(entry.value())->version.low);
    }
    return operations;
  }

  kvfs::testing::MemoryLocalStore store_;
  BranchLog log_{&store_, "pk"};
};

TEST_F(BranchLogTest, LaterSliceRepeatsOnlyTheEarlyOutcomes) {
  const std::vector<uint64_t> slice = SliceAfter(98);
  ASSERT_EQ(slice.size(), 66);
  EXPECT_EQ(slice.front(), 1);
  EXPECT_THAT(std::vector(slice.end() - 3, slice.end()), ::testing::ElementsAre(64, 99, 100));
}

TEST_F(BranchLogTest, SliceHasEachOutcomeOnce) { EXPECT_EQ(SliceAfter(10).size(), kOperations); }

}  // namespace
}  // namespace kvfs::replication
