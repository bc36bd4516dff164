#include "fs/admin/cluster_check.h"

#include <gtest/gtest.h>

#include "fs/mount/tests/sides_test_support.h"

namespace kvfs::fs {
namespace {

class ClusterCheckTest : public SidesTest {
 protected:
  ClusterCheckTest() {
    EXPECT_EQ(WriteFile(kNear, kRootIno, "file", Chunks("ab")), 0);
    EXPECT_EQ(WriteFile(kNear, kRootIno, "other", Chunks("a")), 0);
    Sleep(5 * kSecond);
  }

  std::vector<FsckProblem> Check(ClusterRepair repair = ClusterRepair::kNone) {
    const auto report = nodes_.Run(CheckClusterFilesystem(client_, Env(), repair, nullptr));
    EXPECT_TRUE(report.ok());
    return report.ok() ? report->problems : std::vector<FsckProblem>();
  }
};

TEST_F(ClusterCheckTest, SoundFilesHaveNoProblem) { EXPECT_TRUE(Check().empty()); }

TEST_F(ClusterCheckTest, FileWithALostChunkIsNamed) {
  for (size_t node = 0; node < nodes_.nodes(); ++node) {
    auto* const chunks = nodes_.node(node)->chunks();
    ASSERT_TRUE(*nodes_.Run(chunks->Discard(Sha256(Chunks("b")), [] { return true; })));
  }
  const std::vector<FsckProblem> problems = Check(ClusterRepair::kIdle);
  ASSERT_EQ(problems.size(), 1U);
  EXPECT_EQ(problems[0].kind, FsckProblem::Kind::kMissingContent);
  EXPECT_EQ(problems[0].where, "/file");
  EXPECT_FALSE(problems[0].is_repaired);
}

TEST_F(ClusterCheckTest, MissingReferenceToASharedChunkIsRestored) {
  client::Commit commit;
  commit.drops.push_back({Sha256(Chunks("a")), {kRootIno, Walk(kNear, "/file"), 0, 0}});
  commit.awaits_drops = true;
  ASSERT_TRUE(nodes_.Run(client_->Submit(std::move(commit))).status.ok());
  Sleep(5 * kSecond);
  ASSERT_EQ(nodes_.Run(client_->GetChunkInfo(Sha256(Chunks("a"))))->references, 1U);

  const std::vector<FsckProblem> problems = Check(ClusterRepair::kInUse);
  ASSERT_EQ(problems.size(), 1U);
  EXPECT_EQ(problems[0].kind, FsckProblem::Kind::kMissingReference);
  EXPECT_TRUE(problems[0].is_repaired);
  EXPECT_TRUE(Check().empty());
}

}  // namespace
}  // namespace kvfs::fs
