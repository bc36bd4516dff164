#include "kvcore/ops/findings.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace kvfs::ops {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

MATCHER_P(HasKind, kind, "") { return arg.kind() == kind; }

admin::CheckResponse CheckWithDamagedChunk(bool repaired) {
  admin::CheckResponse check;
  admin::Problem* const problem = check.add_problems();
  problem->set_kind("damaged-chunk");
  problem->set_repaired(repaired);
  check.set_problem_count(1);
  return check;
}

Status DamagedBlobFile() { return {Code::kCorruption, "7.blob", Reason::kDamagedBlob}; }

TEST(HasProblems, StatusFailsOnWarningsButNotOnNotes) {
  admin::StatusResponse status;
  EXPECT_FALSE(HasProblems(status));
  status.mutable_cluster()->add_warnings()->set_is_note(true);
  EXPECT_FALSE(HasProblems(status));
  status.mutable_cluster()->add_warnings();
  EXPECT_TRUE(HasProblems(status));
}

TEST(HasProblems, StatusFailsOnReadOnlyStore) {
  admin::StatusResponse status;
  status.mutable_store()->set_read_only(true);
  EXPECT_TRUE(HasProblems(status));
}

TEST(HasProblems, FsckFailsOnRepairedAndUnlistedFindingsToo) {
  admin::CheckResponse check;
  EXPECT_FALSE(HasProblems(check));
  check.set_problem_count(1);
  EXPECT_TRUE(HasProblems(check));
  EXPECT_TRUE(HasProblems(CheckWithDamagedChunk(/*repaired=*/true)));
}

TEST(ClassifyScrub, HealthyNodeHasNoFindings) {
  const ScrubFindings findings = ClassifyScrub(admin::CheckResponse(), Status::Ok());
  EXPECT_THAT(findings.problems, IsEmpty());
  EXPECT_THAT(findings.repaired, IsEmpty());
  EXPECT_THAT(findings.harmless, IsEmpty());
}

TEST(ClassifyScrub, BlobDamageIsHarmlessOnceEveryChunkIsRepaired) {
  const ScrubFindings findings =
      ClassifyScrub(CheckWithDamagedChunk(/*repaired=*/true), DamagedBlobFile());
  EXPECT_THAT(findings.problems, IsEmpty());
  EXPECT_THAT(findings.repaired, ElementsAre(HasKind("damaged-chunk")));
  ASSERT_THAT(findings.harmless, ElementsAre(HasKind("files")));
  EXPECT_EQ(findings.harmless[0].message(), "7.blob");
}

TEST(ClassifyScrub, UnlistedFindingsAreNotAssumedRepaired) {
  admin::CheckResponse check = CheckWithDamagedChunk(/*repaired=*/true);
  check.set_problem_count(2);
  const ScrubFindings findings = ClassifyScrub(check, DamagedBlobFile());
  EXPECT_THAT(findings.problems, ElementsAre(HasKind("files"), HasKind("items")));
  EXPECT_THAT(findings.harmless, IsEmpty());
}

TEST(ClassifyScrub, BlobDamageIsAProblemWhileAChunkIsUnrepaired) {
  const ScrubFindings findings =
      ClassifyScrub(CheckWithDamagedChunk(/*repaired=*/false), DamagedBlobFile());
  EXPECT_THAT(findings.problems, ElementsAre(HasKind("files"), HasKind("damaged-chunk")));
  EXPECT_THAT(findings.harmless, IsEmpty());
}

TEST(ClassifyScrub, BlobDamageIsAProblemIfTheItemsWereNotChecked) {
  const ScrubFindings findings = ClassifyScrub(Status::IoError("disk"), DamagedBlobFile());
  EXPECT_THAT(findings.problems, ElementsAre(HasKind("files"), HasKind("items")));
  EXPECT_THAT(findings.harmless, IsEmpty());
}

TEST(ClassifyScrub, DamageToOtherFilesIsAlwaysAProblem) {
  const ScrubFindings findings = ClassifyScrub(admin::CheckResponse(), Status::Corruption("7.sst"));
  EXPECT_THAT(findings.problems, ElementsAre(HasKind("files")));
  EXPECT_THAT(findings.harmless, IsEmpty());
}

}  // namespace
}  // namespace kvfs::ops
