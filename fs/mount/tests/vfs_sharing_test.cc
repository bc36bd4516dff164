// What one mount goes on needing of a file while another takes it away: an orphan, the chunks of a
// version, the blocks of an overlay.
#include <gtest/gtest.h>

#include "fs/resolver/conflict_resolver.h"
#include "fs/mount/tests/sides_test_support.h"
#include "kvcore/api/forwarding_client.h"

namespace kvfs::fs {
namespace {

class OpenFileTest : public SidesTest {
 protected:
  OpenFileTest() {
    EXPECT_EQ(WriteFile(kNear, kRootIno, "file", Chunks("ab")), 0);
    open_ = OpenFile(kFar, "/file");
  }

  void Unlink(Side side) {
    ASSERT_TRUE(nodes_.Run(vfs_[side]->Unlink(kRootIno, "file")).ok());
    vfs_[kNear]->Forget(open_.ino, 1);
  }
  void ExpectKeptUntilClosed() {
    Sleep(200 * kSecond);
    EXPECT_TRUE(nodes_.Run(vfs_[kFar]->Read(open_.ino, open_.handle, 0, 10)).ok());
    Write(kFar, open_, 0, Chunks("c"));
    Close(kFar, open_);
    EXPECT_EQ(Holders('b').size(), 3u);
    Sleep(70 * kSecond);
    EXPECT_TRUE(Holders('b').empty() && Holders('c').empty());
  }
  void CutMountOff() { (void)nodes_.world().bus().Partition({nodes_.ClientId(kFar)}); }

  Open open_;  // on the far side
};

TEST_F(OpenFileTest, OutlastsTheUnlinkOfAnotherMount) {
  Unlink(kNear);
  ExpectKeptUntilClosed();
}

TEST_F(OpenFileTest, OutlastsItsOwnUnlink) {
  Unlink(kFar);
  ExpectKeptUntilClosed();
}

TEST_F(OpenFileTest, IsHeldWithoutAMajorityToo) {
  Unlink(kFar);
  Sleep(kSecond);
  Cut();
  Sleep(100 * kSecond);
  Mend();
  ExpectKeptUntilClosed();
}

TEST_F(OpenFileTest, GoesWhenItsMountIsGone) {
  Unlink(kFar);
  Sleep(100 * kSecond);
  CutMountOff();
  Sleep(70 * kSecond);
  EXPECT_TRUE(Holders('b').empty());
  Heal();
  Close(kFar, open_);
}

TEST_F(OpenFileTest, RefusesTheFirstWriteAfterItWasReclaimed) {
  CutMountOff();
  Unlink(kNear);
  Sleep(170 * kSecond);
  Heal();
  const auto written = nodes_.Run(vfs_[kFar]->Write(open_.ino, open_.handle, 0, "refused"));
  EXPECT_TRUE(!written.ok() && written.error() == ESTALE);
  Close(kFar, open_);
}

TEST_F(OpenFileTest, ReportsWritesFromBeforeItWasKnownToBeReclaimed) {
  Unlink(kFar);
  CutMountOff();
  Sleep(170 * kSecond);
  Write(kFar, open_, 0, "lost");
  Mend();
  EXPECT_EQ(nodes_.Run(vfs_[kFar]->Flush(open_.ino, open_.handle)), Errno(ESTALE));
  EXPECT_FALSE(nodes_.Run(vfs_[kFar]->Write(open_.ino, open_.handle, 0, "more")).ok());
  EXPECT_TRUE(nodes_.Run(vfs_[kFar]->Release(open_.ino, open_.handle)).ok());
}

TEST_F(OpenFileTest, IsWrittenInPartAfterItWasReplacedUnnoticed) {
  Sleep(kSecond);
  CutMountOff();
  ASSERT_EQ(WriteFile(kNear, kRootIno, "file", Chunks("cd")), 0);
  nodes_.world().scheduler().RunUntil([&] { return Holders('a').empty(); });
  Mend();
  Write(kFar, open_, 0, "far");
  Close(kFar, open_);
  EXPECT_TRUE(ReadFile(kNear, "/file") == Chunks("cd").replace(0, 3, "far"));
}

TEST_F(OpenFileTest, IsResolvedThoughAWriterHasMadeTheCopyBefore) {
  Sleep(kSecond);
  Cut();
  ASSERT_EQ(WriteFile(kNear, kRootIno, "file", "near"), 0);
  const auto near = nodes_.Run(LoadInode(client_, {.ino = open_.ino, .home = kRootIno}));
  const LostContent lost{
      .stamp = {.time = client_->Now(), .dot = {near->version.high, near->version.low}},
      .record = near->record,
      .inline_content = "copy"};  // one that equals the file would be removed
  ASSERT_TRUE(nodes_.Run(ConflictResolver(client_, Env(), nullptr).CopyOf(near->ref, lost)).ok());
  Write(kFar, open_, 0, "far");
  Close(kFar, open_);
  Heal();
  EXPECT_FALSE(nodes_.Run(LoadInode(client_, near->ref))->in_conflict);
  EXPECT_EQ(Names(kNear).size(), 2u);
}

// Of a mount that dies after one commit.
class DyingClient final : public client::ForwardingClient {
 public:
  using ForwardingClient::ForwardingClient;

  Task<client::CommitResult> Submit(client::Commit commit) override {
    client::CommitResult result;
    result.status = Status::IoError("dead");
    if (!std::exchange(is_dead_, true)) {
      result = co_await base()->Submit(std::move(commit));
    }
    co_return result;
  }

 private:
  bool is_dead_ = false;
};

// The store was a lone mount's, which has left a block over each chunk.
class LeftOverlayTest : public SidesTest {
 protected:
  Bytes LeaveOverlay(size_t chunks) {
    EXPECT_EQ(WriteFile(kNear, kRootIno, "file", ""), 0);
    file_ = {.ino = Walk(kNear, "/file"), .home = kRootIno};
    const auto lone = FileManager::Create({}, client_, Env());
    Bytes content;
    for (const Bytes mark : {"chunk", "block"}) {
      for (size_t chunk = 0; chunk < chunks; ++chunk) {
        const uint64_t offset = chunk * client_->info().chunk_bytes + 100;
        content.resize(std::max(content.size(), offset + mark.size()));
        content.replace(offset, mark.size(), mark);
        EXPECT_TRUE(nodes_.Run(lone->Write(file_, offset, mark, false)).ok());
      }
      EXPECT_TRUE(nodes_.Run(lone->Drain(true)).ok());
    }
    Sleep(2 * kSecond);
    return content;
  }
  // What it should hold then.
  Bytes Edit(Side side, Bytes content, uint64_t offset) {
    const Open open = OpenFile(side, "/file");
    Write(side, open, offset, "edit");
    Close(side, open);
    return content.replace(offset, 4, "edit");
  }
  std::set<Bytes> Versions() {
    std::set<Bytes> versions;
    for (const std::string& name : Names(kNear)) {
      versions.insert(ReadFile(kNear, "/" + name));
    }
    return versions;
  }

  InodeRef file_;
};

TEST_F(LeftOverlayTest, IsInBothVersionsOfAConflict) {
  const Bytes content = LeaveOverlay(3);
  Cut();
  const std::set written = {Edit(kNear, content, 0),
                            Edit(kFar, content, client_->info().chunk_bytes)};
  Heal();
  EXPECT_TRUE(Versions() == written);
}

TEST_F(LeftOverlayTest, FoldedInPartIsNoVersion) {
  const Bytes content = LeaveOverlay(70);  // more than one commit folds
  Cut();
  const std::set written = {Edit(kFar, content, 0)};
  DyingClient dying(client_);
  const auto files = FileManager::Create({.policy = PolicyOf(MountKind::kQuorum)}, &dying, Env());
  EXPECT_FALSE(nodes_.Run(files->Truncate(file_, 1)).ok());
  Heal();
  EXPECT_TRUE(Versions() == written);
}

}  // namespace
}  // namespace kvfs::fs
