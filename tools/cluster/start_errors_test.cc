#include "tools/cluster/start_errors.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace kvfs::tools {
namespace {

using testing::AllOf;
using testing::HasSubstr;
using testing::StartsWith;

TEST(StartErrors, NoAnswerNamesTheLikelyCauses) {
  const Status without_key = NoNodeAnswers("team", "a:1, b:2", /*has_key=*/false);
  EXPECT_EQ(without_key.code(), Code::kUnavailable);
  EXPECT_THAT(without_key.message(),
              AllOf(HasSubstr("team answers at a:1, b:2"), HasSubstr("nodes are running"),
                    HasSubstr("address and --cluster"), HasSubstr("requires --key and --allow")));
  EXPECT_THAT(NoNodeAnswers("team", "a:1", /*has_key=*/true).message(),
              HasSubstr("allow this key"));
}

TEST(StartErrors, QuorumAdviceKeepsTheCause) {
  for (const Code code : {Code::kUnavailable, Code::kOutcomeUnknown}) {
    const Status advised = WithQuorumAdvice(Status(code, "the cause"));
    EXPECT_EQ(advised.code(), code);
    EXPECT_THAT(advised.message(), StartsWith("the cause; check that the other nodes"));
  }
}

TEST(StartErrors, OtherErrorsGetNoQuorumAdvice) {
  EXPECT_EQ(WithQuorumAdvice(Status::Corruption("the cause")).message(), "the cause");
}

}  // namespace
}  // namespace kvfs::tools
