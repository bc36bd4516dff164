// Local-first mounts whose nodes leave the layout, and later return.
#include "kvcore/ring/plan.h"
#include "tests/sim/local_first/machines_test_support.h"

namespace kvfs::sim {
namespace {

class ChangingReplicas : public LocalFirst {
 protected:
  void Propose(ring::Change::Kind kind) {
    const auto before = nodes_.node(kA)->layouts();
    ring::Change change{.kind = kind, .member = before->newest().members().front()};
    change.member.node = kC + 1;
    const auto next = std::make_shared<const ring::Layout>(
        node::test::Must(ring::PlanChange(before->newest(), {change})).next);
    ASSERT_TRUE(nodes_.Run(nodes_.node(kA)->ProposeLayout(next)).ok());
  }
  bool Becomes(Mode mode) {
    return Within(120 * kSecond, [&] { return JournalOf(kC).mode() == mode; });
  }
};

TEST_F(ChangingReplicas, MountCatchesUpBeforeItUsesItsReplicaAgain) {
  Propose(ring::Change::Kind::kLeave);
  ASSERT_TRUE(Becomes(Mode::kRemote));
  Sleep(60 * kSecond);
  constexpr int kDirectories = 12;
  for (int i = 0; i < kDirectories; ++i) {
    MakeDirectory(kA, std::to_string(i));
    Write(kA, std::to_string(i) + "/f", "written meanwhile");
  }

  Propose(ring::Change::Kind::kJoin);
  EXPECT_TRUE(Becomes(Mode::kCatchingUp));
  ASSERT_TRUE(Becomes(Mode::kLocal));
  Isolate(kC);
  for (int i = 0; i < kDirectories; ++i) {
    EXPECT_EQ(Read(kC, std::to_string(i) + "/f"), "written meanwhile") << i;
  }
}

}  // namespace
}  // namespace kvfs::sim
