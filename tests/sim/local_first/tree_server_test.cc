// Requests to a member's derived tree that no mount sends, but any holder of a key can.
#include <cstdint>
#include <optional>
#include <utility>

#include "kvcore/model/messages.h"
#include "kvcore/proto/tree.pb.h"
#include "tests/sim/local_first/history_test_support.h"

namespace kvfs::sim {
namespace {

class RawCommits : public Household {
 protected:
  // Sends a transaction whose precondition fails.
  Result<Bytes> CommitInVain(uint64_t sequence) {
    constexpr uint64_t kSession = 77;
    client::Txn txn;
    txn.pk = replication::PkOfHome(node::test::kPkTag, fs::kRootIno);
    txn.asserts.push_back({client::Assert::Kind::kPresent, "no such item", {}});
    replication::pb::TreeCommitRequest request;
    request.add_txns(replication::ToProto(txn, {kSession, 0}, 1, false).SerializeAsString());
    request.mutable_op()->set_session(kSession);
    request.mutable_op()->set_sequence(sequence);
    return nodes_.Run(nodes_.node(kB)->peers()->Call(kA + 1, replication::Method::kTreeCommit,
                                                     request.SerializeAsString(), 10 * kSecond));
  }
};

TEST_F(RawCommits, TransactionWithoutASequenceNumberIsRefused) {
  const Result<Bytes> numbered = CommitInVain(/*sequence=*/1);
  ASSERT_TRUE(numbered.ok()) << numbered.status().ToString();
  replication::pb::TreeCommitReply reply;
  ASSERT_TRUE(reply.ParseFromString(*numbered));
  ASSERT_EQ(reply.outcomes_size(), 1);
  EXPECT_TRUE(reply.outcomes(0).conflict());

  EXPECT_EQ(CommitInVain(/*sequence=*/0).status().code(), Code::kInvalidArgument);
}

}  // namespace
}  // namespace kvfs::sim
