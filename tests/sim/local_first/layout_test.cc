// Local-first mounts whose nodes stop storing everything, and later do so again.
#include "kvcore/ring/plan.h"
#include "tests/sim/local_first/machines_test_support.h"

namespace kvfs::sim {
namespace {

class ChangingReplicas : public LocalFirst {
 protected:
  void Propose(uint32_t replicas) {
    const auto before = nodes_.node(kA)->layouts();
    const ring::Change change{
        .kind = ring::Change::Kind::kSetDatacentre,
        .datacentre = {before->newest().members().front().datacentre, replicas}};
    const auto next = std::make_shared<const ring::Layout>(
        node::test::Must(ring::PlanChange(before->newest(), {change})).next);
    ASSERT_TRUE(nodes_.Run(nodes_.node(kA)->ProposeLayout(next)).ok());
  }
  bool Becomes(Mode mode) {
    return Within(120 * kSecond, [&] { return JournalOf(kC).mode() == mode; });
  }
};

TEST_F(ChangingReplicas, MountCatchesUpBeforeItUsesItsReplicaAgain) {
  Propose(2);
  ASSERT_TRUE(Becomes(Mode::kRemote));
  Sleep(60 * kSecond);
  constexpr int kDirectories = 12;  // so that some are in partitions that C lacks
  for (int i = 0; i < kDirectories; ++i) {
    MakeDirectory(kA, std::to_string(i));
    Write(kA, std::to_string(i) + "/f", "written meanwhile");
  }

  Propose(3);
  EXPECT_TRUE(Becomes(Mode::kCatchingUp));
  ASSERT_TRUE(Becomes(Mode::kLocal));
  Isolate(kC);
  for (int i = 0; i < kDirectories; ++i) {
    EXPECT_EQ(Read(kC, std::to_string(i) + "/f"), "written meanwhile") << i;
  }
}

}  // namespace
}  // namespace kvfs::sim
