#include "kvcore/ops/convergence.h"

#include <gtest/gtest.h>

namespace kvfs::ops {
namespace {

TEST(Convergence, IdenticalIdleReplicasPassEveryCheck) {
  const Convergence result = AssessConvergence({}, {{}, {}});
  EXPECT_TRUE(result.KeysMatch());
  EXPECT_TRUE(result.KeysAndChunksMatch());
  EXPECT_TRUE(result.IsQuiescent());
}

TEST(Convergence, DifferentKeysFailEveryCheck) {
  admin::CompareHomesResponse comparison;
  comparison.add_partitions()->set_differs_in_keys(true);
  comparison.add_partitions()->set_differs_in_keys(true);
  const Convergence result = AssessConvergence(comparison, {});
  EXPECT_EQ(result.differ_in_keys, 2u);
  EXPECT_EQ(result.differ_in_chunks, 0u);
  EXPECT_FALSE(result.KeysMatch());
  EXPECT_FALSE(result.KeysAndChunksMatch());
  EXPECT_FALSE(result.IsQuiescent());
}

TEST(Convergence, UnreachableReplicaFailsEveryCheck) {
  admin::CompareHomesResponse comparison;
  comparison.add_partitions();
  comparison.add_silent(3);
  const Convergence result = AssessConvergence(comparison, {});
  EXPECT_EQ(result.differ_in_keys, 0u);
  EXPECT_FALSE(result.KeysMatch());
  EXPECT_FALSE(result.KeysAndChunksMatch());
  EXPECT_FALSE(result.IsQuiescent());
}

TEST(Convergence, DifferentChunkReferencesFailOnlyTheStrictCheck) {
  admin::CompareHomesResponse comparison;
  comparison.add_partitions()->set_differs_in_chunks(true);
  const Convergence result = AssessConvergence(comparison, {});
  EXPECT_EQ(result.differ_in_chunks, 1u);
  EXPECT_TRUE(result.IsQuiescent());
  EXPECT_FALSE(result.KeysAndChunksMatch());
}

TEST(Convergence, PendingHandoffsOfAllNodesPreventQuiescence) {
  std::vector<admin::HintsResponse> hints(2);
  hints[0].set_chunks(2);
  hints[1].set_unmerged_keys(3);
  const Convergence result = AssessConvergence({}, hints);
  EXPECT_EQ(result.pending_handoffs, 5u);
  EXPECT_TRUE(result.KeysAndChunksMatch());
  EXPECT_FALSE(result.IsQuiescent());
}

TEST(Convergence, RecoveringReplicaPreventsQuiescence) {
  std::vector<admin::HintsResponse> hints(2);
  hints[1].set_recovering_partitions(3);
  const Convergence result = AssessConvergence({}, hints);
  EXPECT_EQ(result.recovering, 3U);
  EXPECT_TRUE(result.KeysAndChunksMatch());
  EXPECT_FALSE(result.IsQuiescent());
}

TEST(Convergence, UnresolvedMergePreventsQuiescence) {
  admin::CompareHomesResponse comparison;
  comparison.set_to_settle(1);
  const Convergence result = AssessConvergence(comparison, {});
  EXPECT_TRUE(result.KeysAndChunksMatch());
  EXPECT_FALSE(result.IsQuiescent());
}

TEST(RepairFoundNothing, RequiresACompleteRoundWithoutRepairs) {
  EXPECT_TRUE(RepairFoundNothing(Status::Ok(), {}));
  std::vector<admin::RepairResponse> rounds(3);
  rounds[0].set_healed(1);
  rounds[1].set_failed(1);
  rounds[2].set_unheard(1);
  for (const admin::RepairResponse& round : rounds) {
    EXPECT_FALSE(RepairFoundNothing(Status::Ok(), round));
  }
}

TEST(RepairFoundNothing, IgnoresANodeThatIsDownButNoOtherError) {
  EXPECT_TRUE(RepairFoundNothing(Status::Unavailable("is down"), {}));
  EXPECT_FALSE(RepairFoundNothing(Status::IoError("disk"), {}));
}

TEST(DescribeFileLag, NamesTheFirstStageThatIsIncomplete) {
  admin::ExplainResponse file;
  file.set_dirty_bytes(7);
  file.add_chunks()->add_lacking(2);
  file.add_chunks()->add_silent(3);
  file.add_chunks()->add_nodes(1);
  admin::ExplainKeyResponse record;
  admin::HomeOfKey* const replica = record.add_homes();
  replica->set_node_id(2);
  EXPECT_EQ(DescribeFileLag(file, record), "7 bytes are not yet written back");
  file.set_dirty_bytes(0);
  EXPECT_EQ(DescribeFileLag(file, record), "node 2 is unreachable");
  replica->set_answers(true);
  replica->set_behind(true);
  EXPECT_EQ(DescribeFileLag(file, record), "node 2 has outdated metadata");
  replica->set_behind(false);
  EXPECT_EQ(DescribeFileLag(file, record), "2 chunks are not confirmed on all replicas");
  file.mutable_chunks(0)->clear_lacking();
  file.mutable_chunks(1)->clear_silent();
  EXPECT_EQ(DescribeFileLag(file, record), "");
}

}  // namespace
}  // namespace kvfs::ops
