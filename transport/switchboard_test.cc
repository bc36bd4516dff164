#include "transport/switchboard.h"

#include <gtest/gtest.h>

namespace kvfs::transport {
namespace {

class SwitchboardTest : public ::testing::Test {
 protected:
  // Returns whether answers go to that connection afterwards.
  bool Visit(uint64_t session, uint64_t generation, int64_t millis) {
    constexpr env::NodeId kVisitor = 7;
    const Bytes id = MakeRoutingId(kVisitor, session, generation, env::Lane::kRequest);
    switchboard_.Visited(kVisitor, id, millis * 1000);
    return switchboard_.RoutingId(kVisitor) == id;
  }

  const BusOptions options_{};
  Switchboard switchboard_{options_};
};

TEST_F(SwitchboardTest, LateMessageOfAReplacedConnectionDoesNotDivertAnswers) {
  EXPECT_TRUE(Visit(/*session=*/1, /*generation=*/255, /*millis=*/0));
  EXPECT_TRUE(Visit(1, 256, 5000));
  EXPECT_FALSE(Visit(1, 255, 5100));
}

// A peer can have two links to one node, as a seed and by its number, and close the newer one.
TEST_F(SwitchboardTest, OlderConnectionTakesOverFromASilentOne) {
  EXPECT_TRUE(Visit(/*session=*/1, /*generation=*/2, /*millis=*/0));
  EXPECT_TRUE(Visit(1, 1, 3000));
}

TEST_F(SwitchboardTest, RestartedPeerIsAnsweredAtOnce) {
  EXPECT_TRUE(Visit(/*session=*/2, /*generation=*/9, /*millis=*/0));
  EXPECT_TRUE(Visit(1, 1, 1));
}

}  // namespace
}  // namespace kvfs::transport
