#include "tools/cluster/token.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace kvfs::tools {
namespace {

admin::Invitation SampleInvitation() {
  admin::Invitation invitation;
  invitation.set_node_id(1);
  invitation.set_public_key(Bytes(32, '\xff'));
  invitation.set_code("code");
  invitation.set_cluster("kvfs");
  invitation.add_addresses("[2001:db8::1]:7101");
  return invitation;
}

TEST(Token, SurvivesEveryLengthAndLineBreaks) {
  for (admin::Invitation invitation = SampleInvitation(); invitation.code().size() < 8;
       invitation.mutable_code()->push_back('x')) {
    std::string token = EncodeToken(invitation);
    EXPECT_THAT(token, ::testing::MatchesRegex("kvfs1_[-_A-Za-z0-9]+"));
    const auto decoded = DecodeToken("\xef\xbb\xbf " + token.insert(40, "\r\n  ") + "\r\n");
    ASSERT_TRUE(decoded.ok()) << decoded.status().message();
    EXPECT_EQ(decoded->SerializeAsString(), invitation.SerializeAsString());
  }
}

TEST(Token, TruncationAndTyposAreRefused) {
  const std::string token = EncodeToken(SampleInvitation());
  for (size_t at = 0; at + 1 < token.size(); ++at) {
    EXPECT_FALSE(DecodeToken(token.substr(0, at)).ok()) << at;
    std::string mistyped = token;
    mistyped[at] = token[at] == 'Q' ? 'R' : 'Q';
    EXPECT_FALSE(DecodeToken(mistyped).ok()) << at;
  }
}

TEST(Token, CannotCarryMountOptions) {
  admin::Invitation invitation = SampleInvitation();
  invitation.add_addresses("a,insecure,join=b:7101");
  EXPECT_FALSE(DecodeToken(EncodeToken(invitation)).ok());
  invitation = SampleInvitation();
  invitation.set_cluster("a\ninsecure");
  EXPECT_FALSE(DecodeToken(EncodeToken(invitation)).ok());
}

}  // namespace
}  // namespace kvfs::tools
