// Requests to a member's derived tree that no mount sends, but any holder of a key can.
#include <cstdint>
#include <utility>
#include <vector>

#include "fs/history/moments/moments.pb.h"
#include "fs/history/restore/history.h"
#include "kvcore/model/messages.h"
#include "kvcore/model/realm.h"
#include "kvcore/node/rpc/rpc.h"
#include "kvcore/proto/tree.pb.h"
#include "tests/sim/local_first/machines_test_support.h"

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

// Two clients ask A for its history, one of them with a read-only key.
class HistoryAndKeys : public Household {
 protected:
  static constexpr uint8_t kWritingKey = 5;
  static constexpr uint8_t kReadingKey = 6;

  HistoryAndKeys() : Household(AllowClients) {
    EXPECT_TRUE(nodes_.Run(mounts_[kA].vfs->history()->SetPeriod(kDay)).ok());
    for (const char* const letters : {"ab", "cd", "ef"}) {
      Write(kA, "file", Chunks(letters));
      Sleep(20 * kSecond);
    }
  }

  Result<fs::pb::MomentReply> Ask(uint8_t key, const fs::pb::MomentRequest& question) {
    node::Rpc rpc(nodes_.world().machine(nodes_.nodes()).env(), NumberOf(key) | ++clients_, 1);
    const auto refuse = [](env::NodeId, replication::Method, Bytes) -> Task<Result<Bytes>> {
      co_return Status::InvalidArgument("a client serves nobody");
    };
    rpc.Start(refuse, {});
    replication::pb::TreeReadRequest request;
    request.set_history(question.SerializeAsString());
    const Result<Bytes> answer = nodes_.Run(rpc.Call(kA + 1, replication::Method::kTreeRead,
                                                     request.SerializeAsString(), 10 * kSecond));
    nodes_.Run(rpc.Close());
    KVFS_ASSIGN_OR_RETURN(const auto reply,
                          journal::ParseMessage<replication::pb::TreeReadReply>(answer));
    return journal::ParseMessage<fs::pb::MomentReply>(reply.history());
  }
  uint64_t HistoryBytes() {
    const auto status = Ask(kReadingKey, {});
    EXPECT_TRUE(status.ok()) << status.status().ToString();
    return status.ok() ? status->usage().bytes() : 0;
  }

 private:
  static env::NodeId NumberOf(uint8_t key) { return uint64_t{1} << 63U | uint64_t{key} << 32U; }
  static void AllowClients(node::ClusterNodeOptions* options) {
    options->access.is_on = true;
    for (const uint8_t key : {kWritingKey, kReadingKey}) {
      node::Grant& grant = options->access.own.emplace_back();
      grant.key[0] = key;
      grant.is_read_only = key == kReadingKey;
    }
    options->access.client_number = [](const node::AccessKey& key) { return NumberOf(key[0]); };
  }

  uint32_t clients_ = 0;
};

TEST_F(HistoryAndKeys, OnlyAWriterCanHaveHistoryDropped) {
  const uint64_t before = HistoryBytes();
  ASSERT_GE(before, 4 * kChunkBytes);
  fs::pb::MomentRequest request;
  request.set_make_room(nodes_.node(kA)->store()->GetSpace()->available_bytes + kChunkBytes);
  EXPECT_EQ(Ask(kReadingKey, request).status().code(), Code::kReadOnly);
  EXPECT_EQ(HistoryBytes(), before);
  EXPECT_TRUE(Ask(kWritingKey, request).ok());
  EXPECT_LT(HistoryBytes(), before);
}

TEST_F(HistoryAndKeys, ReadOnlyKeyReadsMomentsButProtectsNone) {
  std::vector<fs::pb::MomentRequest> changes(4);
  changes[0].set_mark(true);
  changes[1].set_hold(true);
  changes[2].mutable_choose()->set_protects(true);
  changes[3].mutable_undo();
  for (const fs::pb::MomentRequest& change : changes) {
    EXPECT_EQ(Ask(kReadingKey, change).status().code(), Code::kReadOnly) << change.request_case();
    EXPECT_TRUE(Ask(kWritingKey, change).ok()) << change.request_case();
  }
  std::vector<fs::pb::MomentRequest> reads(3);
  reads[0].mutable_list();
  reads[1].mutable_choose();
  const auto chosen = Ask(kReadingKey, reads[1]);
  ASSERT_TRUE(chosen.ok());
  *reads[2].mutable_read()->mutable_view() = chosen->view();
  for (const fs::pb::MomentRequest& read : reads) {
    EXPECT_TRUE(Ask(kReadingKey, read).ok()) << read.request_case();
  }
}

}  // namespace
}  // namespace kvfs::sim
