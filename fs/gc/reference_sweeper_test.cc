#include "fs/gc/reference_sweeper.h"

#include <gtest/gtest.h>

#include "fs/gc/scheduled_sweep.h"
#include "fs/mount/tests/sides_test_support.h"
#include "kvcore/api/forwarding_client.h"
#include "kvcore/env/completion.h"

namespace kvfs::fs {
namespace {

// Stops within its first commit that puts or drops references.
class InterruptedClient final : public client::ForwardingClient {
 public:
  InterruptedClient(client::Client* base, env::Scheduler* scheduler)
      : ForwardingClient(base), go_on(scheduler) {}

  Task<client::CommitResult> Submit(client::Commit commit) override {
    if ((!commit.chunks.empty() || !commit.drops.empty()) && !is_waiting) {
      client::Commit puts;
      puts.chunks = std::exchange(commit.chunks, {});
      (void)co_await base()->Submit(std::move(puts));
      is_waiting = true;
      (void)co_await go_on.Get();
    }
    co_return co_await base()->Submit(std::move(commit));
  }

  bool is_waiting = false;  // between the puts and the transaction
  const env::Completion<bool> go_on;
};

class ListingClient final : public client::ForwardingClient, public client::ChunkReplicas {
 public:
  using ForwardingClient::ForwardingClient;

  client::Capabilities capabilities() override {
    client::Capabilities offered = ForwardingClient::capabilities();
    offered.chunk_replicas = this;
    return offered;
  }
  Task<Result<client::ChunkCopies>> GetChunkCopies(client::ChunkId id) override {
    return base()->capabilities().chunk_replicas->GetChunkCopies(id);
  }
  Task<Result<client::ReferencePage>> ListReferences(client::ReferenceCursor cursor) override {
    partitions.insert(cursor.partition);
    return base()->capabilities().chunk_replicas->ListReferences(std::move(cursor));
  }

  std::multiset<uint32_t> partitions;
};

class ReferenceSweeperTest : public SidesTest {
 protected:
  Task<Result<uint64_t>> SweepAll(client::Client* client) {
    ReferenceSweeper sweeper(client, Env());
    co_return co_await sweeper.SweepPartitions(0, 1u << client->info().partition_bits);
  }
  uint64_t Sweep() { return node::test::Must(nodes_.Run(SweepAll(client_))); }
  void Fill(Side side, const std::string& name, std::string_view letters) {
    ASSERT_EQ(WriteFile(side, kRootIno, name, Chunks(letters)), 0);
  }
  // Without a transaction, as the first step of a clone.
  void Refer(Ino ino, const std::vector<Bytes>& chunks) {
    client::Commit commit;
    for (const Bytes& bytes : chunks) {
      commit.chunks.push_back({Sha256(bytes), {kRootIno, ino, 0, 0}, bytes});
    }
    ASSERT_TRUE(nodes_.Run(client_->Submit(std::move(commit))).status.ok());
  }
  std::string Stored() {
    std::string letters = "abcdefghijklmnopqrstuvwxyz";
    std::erase_if(letters, [&](char letter) { return Holders(letter).empty(); });
    return letters;
  }
};

TEST_F(ReferenceSweeperTest, TakesWhatWasOverwrittenWithoutAMajority) {
  Fill(kNear, "file", "ab");
  Fill(kNear, "gone", "g");
  Sleep(kSecond);
  Cut();
  Fill(kFar, "file", "cd");
  Fill(kFar, "file", "ae");
  Fill(kFar, "gone", "h");
  ASSERT_TRUE(nodes_.Run(vfs_[kFar]->Unlink(kRootIno, "gone")).ok());
  EXPECT_FALSE(nodes_.Run(SweepAll(client_)).ok());
  Heal();
  EXPECT_EQ(Sweep(), 4u);
  EXPECT_EQ(Stored(), "aeh");  // the last of an orphan, which takes it along
  EXPECT_EQ(Sweep(), 0u);
}

TEST_F(ReferenceSweeperTest, LeavesTreesOfEveryDepth) {
  for (const int bits : {17, 21, 26, 34, 42}) {
    Open open;
    ASSERT_EQ(Create(kNear, kRootIno, std::to_string(bits), &open), 0);
    for (const uint64_t offset : {uint64_t{0}, uint64_t{1} << bits, (uint64_t{5} << bits) / 3}) {
      Write(kNear, open, offset, std::to_string(offset));
      Publish(kNear, open);
    }
    Close(kNear, open);
  }
  Sleep(kSecond);
  EXPECT_EQ(Sweep(), 0u);
}

TEST_F(ReferenceSweeperTest, GoesThroughAPartitionByPages) {
  std::vector<Bytes> chunks;
  for (int i = 0; chunks.size() < 600; ++i) {
    if (Sha256(std::to_string(i))[0] < 16) {
      chunks.push_back(std::to_string(i));
    }
  }
  Fill(kNear, "file", "a");
  Refer(Walk(kNear, "/file"), chunks);
  EXPECT_EQ(Sweep(), chunks.size());
  EXPECT_EQ(Stored(), "a");
}

TEST_F(ReferenceSweeperTest, OfAFileThatIsNotThereLeavesWhatMayBeACloneUnderWay) {
  Fill(kNear, "source", "a");
  Refer(1'000'000'000, {Chunks("a")});
  const Bytes published = Chunks("b");
  client::Commit commit;
  commit.chunks.push_back({Sha256(published), {kRootIno, 1'000'000'001, 0, 0}, published});
  commit.txns.emplace_back().pk = keys::DirectoryPk(kRootIno);
  ASSERT_TRUE(nodes_.Run(client_->Submit(std::move(commit))).status.ok());
  EXPECT_EQ(Sweep(), 1u);
  EXPECT_EQ(Stored(), "a");
}

TEST_F(ReferenceSweeperTest, APublishUnderWayPutsItsChunksAgain) {
  Fill(kNear, "file", "");
  const InodeRef file{.ino = Walk(kNear, "/file"), .home = kRootIno};
  InterruptedClient client(nodes_.AnotherClient(), Env().scheduler);
  const auto files = FileManager::Create({.policy = PolicyOf(MountKind::kQuorum)}, &client, Env());
  ASSERT_TRUE(nodes_.Run(files->Write(file, 0, Chunks("a"), false)).ok());
  Task<Errno> publishing = files->Drain(false);
  nodes_.world().scheduler().RunUntil([&] { return client.is_waiting; });
  EXPECT_EQ(Sweep(), 1u);
  client.go_on.Set(true);
  EXPECT_TRUE(nodes_.Run(std::move(publishing)).ok());
  EXPECT_EQ(Stored(), "a");
}

TEST_F(ReferenceSweeperTest, LeavesWhatABranchComesToNeedMeanwhile) {
  Fill(kNear, "file", "a");
  Refer(Walk(kNear, "/file"), {Chunks("b")});
  InterruptedClient client(client_, Env().scheduler);
  auto sweeping = SweepAll(&client);
  nodes_.world().scheduler().RunUntil([&] { return client.is_waiting; });
  Cut();
  Fill(kFar, "file", "b");
  client.go_on.Set(true);
  (void)nodes_.Run(std::move(sweeping)).ok();
  Heal();
  EXPECT_EQ(Holders('b').size(), 3u);
}

TEST_F(ReferenceSweeperTest, MountsShareAScheduledRound) {
  Fill(kNear, "file", "a");
  Refer(Walk(kNear, "/file"), {Chunks("b"), Chunks("c"), Chunks("d")});
  ListingClient client(client_);
  ScheduledSweep one(80 * kSecond, &client, Env());
  ScheduledSweep other(80 * kSecond, &client, Env());
  one.Start();
  other.Start();
  Sleep(35 * kSecond);
  EXPECT_EQ(client.partitions.size(), 3u);
  nodes_.Run(one.Stop());
  nodes_.world().machine(nodes_.nodes()).clock().JumpWall(-3600 * kSecond * 1000);
  Sleep(50 * kSecond);
  nodes_.Run(other.Stop());
  EXPECT_EQ(client.partitions, (std::multiset<uint32_t>{0, 1, 2, 3, 4, 5, 6, 7}));
  EXPECT_EQ(Stored(), "a");
}

}  // namespace
}  // namespace kvfs::fs
