// Two mounts of three simulated nodes, on machines of their own, while the network between them
// breaks: strong directories, and files that are being written when it is whole again.
#include <gtest/gtest.h>

#include "fs/mount/tests/sides_test_support.h"
#include "kvcore/api/forwarding_client.h"

namespace kvfs::fs {
namespace {

const Bytes kConsistency = "user.kvfs.consistency";

class VfsPartitionTest : public SidesTest {
 protected:
  Bytes Consistency(Side side, const std::string& path) {
    const auto value = nodes_.Run(vfs_[side]->GetXattr(Walk(side, path), kConsistency));
    return value.ok() ? *value : "E" + std::to_string(value.error().value());
  }
  int SetConsistency(Side side, Ino ino, const Bytes& value) {
    return nodes_.Run(vfs_[side]->SetXattr(ino, kConsistency, value, 0, false)).value();
  }
  // What files of both sides hold, and how often.
  std::multiset<Bytes> Contents(Side side) {
    std::multiset<Bytes> contents;
    for (const std::string& name : Names(side)) {
      contents.insert(ReadFile(side, "/" + name));
    }
    return contents;
  }
  void ExpectBothSee(const std::multiset<Bytes>& expected) {
    for (const Side side : {kNear, kFar}) {
      const auto found = Contents(side);
      EXPECT_TRUE(found == expected) << "side " << side << ": " << found.size() << " files";
      for (const Bytes& content : found) {
        if (!expected.contains(content)) {
          ADD_FAILURE() << "a mixture: " << content.size() << " bytes, "
                        << std::count(content.begin(), content.end(), 'n') << " of near's, "
                        << std::count(content.begin(), content.end(), 'f') << " of far's";
        }
      }
    }
  }
  // What both sides know as "file", the far one has emptied while it was cut off.
  void EmptyWithoutMajority(Open* open) {
    ASSERT_EQ(WriteFile(kNear, kRootIno, "file", Bytes(3000, 'o')), 0);
    ASSERT_NE(Walk(kFar, "/file"), 0u);
    Cut();
    Sleep(3 * kSecond);
    ASSERT_EQ(Create(kFar, kRootIno, "file", open), 0);
  }
  // `slow` has the file half written when the network is whole again, `quick` has written it.
  void WriteAcross(Side slow, Side quick, bool slow_begins, uint64_t size) {
    const Bytes slow_text(size, slow == kNear ? 'n' : 'f');
    const Bytes quick_text(size + 100, quick == kNear ? 'n' : 'f');
    ASSERT_EQ(WriteFile(kNear, kRootIno, "file", Bytes(size + 200, 'o')), 0);
    ASSERT_NE(Walk(kFar, "/file"), 0u);
    Sleep(kSecond);
    Cut();
    Open open;
    for (const bool first : {true, false}) {
      if (first == slow_begins) {
        ASSERT_EQ(Create(slow, kRootIno, "file", &open), 0);
        Write(slow, open, 0, slow_text.substr(0, size / 2));
        Publish(slow, open);
      } else {
        ASSERT_EQ(WriteFile(quick, kRootIno, "file", quick_text), 0);
      }
      Sleep(kSecond);
    }
    Mend();
    Sleep(20 * kSecond);  // merged and resolved
    Write(slow, open, size / 2, slow_text.substr(size / 2));
    Close(slow, open);
    Sleep(20 * kSecond);
    ExpectBothSee({slow_text, quick_text});
    // Whoever opens the file now writes the file.
    ASSERT_EQ(WriteFile(slow, kRootIno, "file", "again"), 0);
    Sleep(2 * kSecond);
    EXPECT_EQ(ReadFile(quick, "/file"), "again");
  }
};

TEST_F(VfsPartitionTest, AFileThatIsWrittenAcrossTheHealingIsNoMixture) {
  WriteAcross(kFar, kNear, true, 1000);
}
TEST_F(VfsPartitionTest, NorOneThatWon) { WriteAcross(kFar, kNear, false, 1000); }
TEST_F(VfsPartitionTest, NorWhereTheMajorityIsSlow) { WriteAcross(kNear, kFar, true, 1000); }
TEST_F(VfsPartitionTest, NorOneInChunks) { WriteAcross(kFar, kNear, true, 400'000); }
TEST_F(VfsPartitionTest, NorOneInChunksOfTheMajority) { WriteAcross(kNear, kFar, true, 400'000); }
TEST_F(VfsPartitionTest, NorOneInChunksThatWon) { WriteAcross(kNear, kFar, false, 400'000); }

// Only truncated so far.
TEST_F(VfsPartitionTest, WhatWasEmptiedAndNotYetWrittenIsNoMixture) {
  ASSERT_EQ(WriteFile(kNear, kRootIno, "file", Bytes(3000, 'o')), 0);
  ASSERT_NE(Walk(kFar, "/file"), 0u);
  Cut();
  Open open;
  ASSERT_EQ(Create(kFar, kRootIno, "file", &open), 0);
  Sleep(kSecond);
  ASSERT_EQ(WriteFile(kNear, kRootIno, "file", Bytes(2000, 'n')), 0);
  Mend();
  Sleep(20 * kSecond);
  Write(kFar, open, 0, Bytes(1000, 'f'));
  Close(kFar, open);
  Sleep(20 * kSecond);
  ExpectBothSee({Bytes(2000, 'n'), Bytes(1000, 'f')});
}

// The far node has missed the latest changes of its own mount, which a majority has, when there are
// only the two of them. What the mount was doing goes on all the same.
TEST_F(VfsPartitionTest, WhatOnlyTheOthersHaveIsWrittenTo) {
  const auto made = nodes_.Run(vfs_[kFar]->MakeDirectory(kRootIno, "d", 0755, who_));
  ASSERT_TRUE(made.ok());
  const Ino dir = made->attr.ino;
  Sleep(2 * kSecond);
  ASSERT_EQ(WriteFile(kFar, dir, "old", Bytes(3000, 'o')), 0);
  (void)nodes_.world().bus().Partition({3});
  Sleep(5 * kSecond);  // nobody waits for it any more
  Open open;
  ASSERT_EQ(Create(kFar, dir, "new", &open), 0);
  ASSERT_EQ(WriteFile(kFar, dir, "old", Bytes(2000, 'f')), 0);
  ASSERT_EQ(WriteFile(kFar, dir, "gone", "gone"), 0);
  nodes_.world().bus().MendAll();
  Cut();
  Write(kFar, open, 0, Bytes(9000, 'f'));
  EXPECT_EQ(nodes_.Run(vfs_[kFar]->Flush(open.ino, open.handle)).value(), 0);
  EXPECT_EQ(nodes_.Run(vfs_[kFar]->Release(open.ino, open.handle)).value(), 0);
  Mend();
  Sleep(20 * kSecond);
  for (const Side side : {kNear, kFar}) {
    EXPECT_EQ(ReadFile(side, "/d/new"), Bytes(9000, 'f'));
    EXPECT_EQ(ReadFile(side, "/d/old"), Bytes(2000, 'f'));
    EXPECT_EQ(NamesIn(side, dir), (std::set<std::string>{"gone", "new", "old"}));
  }
}

TEST_F(VfsPartitionTest, MountGoesOnWithWritesThatOnlyTheOtherSideHas) {
  const auto made = nodes_.Run(vfs_[kFar]->MakeDirectory(kRootIno, "d", 0755, who_));
  ASSERT_TRUE(made.ok());
  const Ino dir = made->attr.ino;
  for (const char* const name : {"changed", "deleted", "theirs"}) {
    ASSERT_EQ(WriteFile(kFar, dir, name, "1"), 0);
  }
  Sleep(2 * kSecond);
  (void)nodes_.world().bus().Partition({3});
  Sleep(5 * kSecond);
  for (const char* const name : {"changed", "new", "theirs", "theirs-deleted"}) {
    ASSERT_EQ(WriteFile(kFar, dir, name, "2"), 0);
  }
  ASSERT_TRUE(nodes_.Run(vfs_[kFar]->Unlink(dir, "deleted")).ok());
  const auto below = nodes_.Run(vfs_[kFar]->MakeDirectory(dir, "below", 0755, who_));
  ASSERT_TRUE(below.ok());
  nodes_.world().bus().MendAll();
  Cut();
  Sleep(5 * kSecond);
  ASSERT_EQ(NamesIn(kFar, dir),
            (std::set<std::string>{"below", "changed", "new", "theirs", "theirs-deleted"}));
  EXPECT_EQ(ReadFile(kFar, "/d/changed"), "2");
  EXPECT_EQ(WriteFile(kFar, dir, "changed", "3"), 0);
  EXPECT_EQ(WriteFile(kFar, dir, "deleted", "3"), 0);
  EXPECT_EQ(WriteFile(kFar, below->attr.ino, "file", "3"), 0);
  EXPECT_TRUE(nodes_.Run(vfs_[kFar]->Unlink(dir, "new")).ok());
  ASSERT_EQ(ReadFile(kNear, "/d/theirs"), "2");
  EXPECT_EQ(WriteFile(kNear, dir, "theirs", "3"), 0);
  EXPECT_TRUE(nodes_.Run(vfs_[kNear]->Unlink(dir, "theirs-deleted")).ok());
  Mend();
  Sleep(20 * kSecond);
  for (const Side side : {kNear, kFar}) {
    for (const char* const path : {"/d/changed", "/d/deleted", "/d/theirs", "/d/below/file"}) {
      EXPECT_EQ(ReadFile(side, path), "3") << path;
    }
    EXPECT_EQ(NamesIn(side, dir), (std::set<std::string>{"below", "changed", "deleted", "theirs"}));
  }
}

// The node that has taken the file in is alone now, and the mount reaches the others.
TEST_F(VfsPartitionTest, WhatWasMadeOutOfReachIsNotTakenForDeleted) {
  Cut();
  Sleep(3 * kSecond);
  Open open;
  ASSERT_EQ(Create(kFar, kRootIno, "f", &open), 0);
  Write(kFar, open, 0, "content");
  Mend();
  (void)nodes_.world().bus().Partition({3});
  EXPECT_EQ(nodes_.Run(vfs_[kFar]->Flush(open.ino, open.handle)), Errno(ETIMEDOUT));
  Mend();
  Sleep(20 * kSecond);
  Close(kFar, open);
  EXPECT_EQ(ReadFile(kNear, "/f"), "content");
}

// The same with what was emptied there, and then written to.
TEST_F(VfsPartitionTest, WhatWasEmptiedOutOfReachIsNoMixture) {
  Open open;
  ASSERT_NO_FATAL_FAILURE(EmptyWithoutMajority(&open));
  Mend();
  (void)nodes_.world().bus().Partition({3});
  Write(kFar, open, 0, Bytes(1000, 'f'));
  EXPECT_EQ(nodes_.Run(vfs_[kFar]->Flush(open.ino, open.handle)), Errno(ETIMEDOUT));
  Mend();
  Sleep(20 * kSecond);
  Close(kFar, open);
  ExpectBothSee({Bytes(1000, 'f')});
}

// The same where the others have changed the file too. What is written then waits for what it goes
// on from.
TEST_F(VfsPartitionTest, WhatWasBegunOutOfReachGoesOnFromThere) {
  Open open;
  ASSERT_NO_FATAL_FAILURE(EmptyWithoutMajority(&open));
  Write(kFar, open, 0, Bytes(1000, 'f'));
  Publish(kFar, open);
  ASSERT_EQ(WriteFile(kNear, kRootIno, "file", Bytes(2000, 'n')), 0);
  Mend();
  (void)nodes_.world().bus().Partition({3});
  Write(kFar, open, 1000, Bytes(1000, 'g'));
  EXPECT_EQ(nodes_.Run(vfs_[kFar]->Flush(open.ino, open.handle)), Errno(ETIMEDOUT));
  EXPECT_EQ(nodes_.Run(vfs_[kFar]->Lookup(kRootIno, "file")).error(), Errno(ETIMEDOUT));
  EXPECT_TRUE(nodes_.Run(vfs_[kFar]->Release(open.ino, open.handle)).ok());
  Mend();
  Sleep(20 * kSecond);
  ExpectBothSee({Bytes(2000, 'n'), Bytes(1000, 'f') + Bytes(1000, 'g')});
}

// As when one side removes a directory that the other gives its name again.
TEST_F(VfsPartitionTest, ANameThatLeadsNowhereGoesOnceNobodyCanBringItsInode) {
  const auto made = nodes_.Run(vfs_[kNear]->MakeDirectory(kRootIno, "d", 0755, who_));
  ASSERT_TRUE(made.ok());
  const Bytes pk = keys::DirectoryPk(made->attr.ino);
  client::Commit commit;
  commit.txns.push_back({.pk = pk, .asserts = {}, .writes = {}});
  for (Bytes ck : {keys::Self(), keys::Alive(), keys::Times()}) {
    commit.txns[0].writes.push_back({client::Write::Kind::kErase, std::move(ck), {}});
  }
  ASSERT_TRUE(nodes_.Run(nodes_.client()->Submit(std::move(commit))).status.ok());
  Sleep(2 * kSecond);
  Cut();
  EXPECT_EQ(nodes_.Run(vfs_[kNear]->Lookup(kRootIno, "d")).error(), Errno(ENOENT));
  EXPECT_EQ(Names(kNear), std::set<std::string>{"d"});
  Mend();
  Sleep(2 * kSecond);
  EXPECT_EQ(nodes_.Run(vfs_[kNear]->Lookup(kRootIno, "d")).error(), Errno(ENOENT));
  EXPECT_TRUE(Names(kNear).empty());
}

TEST_F(VfsPartitionTest, AStrongDirectoryWaitsForAMajority) {
  const auto made = nodes_.Run(vfs_[kNear]->MakeDirectory(kRootIno, "d", 0755, who_));
  ASSERT_TRUE(made.ok());
  const Ino dir = made->attr.ino;
  ASSERT_EQ(SetConsistency(kNear, dir, "strong"), 0);
  ASSERT_TRUE(nodes_.Run(vfs_[kNear]->MakeDirectory(dir, "inner", 0755, who_)).ok());
  ASSERT_EQ(WriteFile(kNear, dir, "f", "before"), 0);
  EXPECT_EQ(Consistency(kFar, "/d/inner"), "strong");
  const Ino inner = Walk(kFar, "/d/inner");
  ASSERT_NE(Walk(kFar, "/d/f"), 0u);
  for (const auto& vfs : vfs_) {
    EXPECT_FALSE(vfs->MayKeepNames(dir));
    EXPECT_FALSE(nodes_.Run(vfs->GetAttr(inner))->is_settled);
    EXPECT_TRUE(vfs->MayKeepNames(kRootIno));
  }
  Sleep(2 * kSecond);
  Cut();
  Open open;
  int64_t began = Now();
  EXPECT_EQ(Create(kFar, inner, "x", &open), ETIMEDOUT);
  EXPECT_LT(Now() - began, 15 * kSecond);
  began = Now();
  EXPECT_EQ(ReadFile(kFar, "/d/f"), "E" + std::to_string(ESTALE));  // not even looked up
  EXPECT_EQ(SetConsistency(kFar, dir, "available"), ETIMEDOUT);
  EXPECT_EQ(WriteFile(kNear, dir, "f", "near"), 0);
  EXPECT_EQ(WriteFile(kNear, inner, "y", "near"), 0);
  EXPECT_EQ(WriteFile(kFar, kRootIno, "elsewhere", "far"), 0);
  // Whether all homes know it cannot be said now.
  EXPECT_EQ(SetConsistency(kNear, kRootIno, "strong"), ETIMEDOUT);
  EXPECT_EQ(Consistency(kNear, "/"), "available");
  Mend();
  Sleep(10 * kSecond);
  EXPECT_EQ(ReadFile(kFar, "/d/f"), "near");
  EXPECT_EQ(ReadFile(kNear, "/elsewhere"), "far");
  EXPECT_EQ(Walk(kNear, "/d/inner/x"), 0u);
  EXPECT_EQ(SetConsistency(kFar, dir, "available"), 0);
  EXPECT_TRUE(vfs_[kFar]->MayKeepNames(dir));
  Sleep(2 * kSecond);
  Cut();
  EXPECT_EQ(WriteFile(kFar, dir, "f", "far"), 0);
  EXPECT_EQ(Create(kFar, inner, "x", &open), ETIMEDOUT);
}

TEST_F(VfsPartitionTest, WhatTheLoserHasOverwrittenStaysForTheWinner) {
  ASSERT_EQ(WriteFile(kNear, kRootIno, "file", Chunks("ab")), 0);
  Sleep(kSecond);
  Cut();
  const Open near = OpenFile(kNear, "/file");
  Write(kNear, near, 0, Chunks("n"));
  Close(kNear, near);
  const Open far = OpenFile(kFar, "/file");
  Write(kFar, far, Chunks("a").size(), Chunks("f"));
  Close(kFar, far);
  Heal();
  ASSERT_EQ(Conflicts().size(), 1u);
  ASSERT_TRUE(nodes_.Run(SettleConflict(client_, Env(), Conflicts().back(), false)).ok());
  Sleep(30 * kSecond);  // the ancestor has gone, which had it too
  EXPECT_EQ(Holders('a').size(), 3u);
  ExpectBothSee({Chunks("nb"), Chunks("af")});
}

TEST_F(VfsPartitionTest, NoCopyIsMadeOfAVersionThatIsGone) {
  Open open;
  ASSERT_EQ(Create(kNear, kRootIno, "file", &open), 0);
  Sleep(kSecond);
  Cut();
  Write(kNear, open, 0, Chunks("n"));
  Publish(kNear, open);
  ASSERT_EQ(WriteFile(kFar, kRootIno, "file", Chunks("f")), 0);
  Heal();
  ASSERT_EQ(Conflicts().size(), 1u);
  ASSERT_TRUE(nodes_.Run(SettleConflict(client_, Env(), Conflicts().back(), true)).ok());
  Sleep(100 * kSecond);
  ASSERT_TRUE(Holders('n').empty());
  Write(kNear, open, Chunks("n").size(), Chunks("m"));
  EXPECT_EQ(nodes_.Run(vfs_[kNear]->Flush(open.ino, open.handle)), Errno(ESTALE));
  EXPECT_TRUE(nodes_.Run(vfs_[kNear]->Release(open.ino, open.handle)).ok());
  Sleep(2 * kSecond);
  ExpectBothSee({Chunks("f")});
}

TEST_F(VfsPartitionTest, WhatIsBufferedIsNotPutOnAnOlderVersion) {
  ASSERT_EQ(WriteFile(kNear, kRootIno, "file", ""), 0);
  Sleep(kSecond);
  (void)nodes_.world().bus().Partition({3});
  ASSERT_EQ(WriteFile(kNear, kRootIno, "file", "first"), 0);
  Sleep(5 * kSecond);
  const Open open = OpenFile(kFar, "/file");
  ASSERT_EQ(ReadFile(kFar, "/file"), "first");
  Mend();
  Cut();
  ASSERT_EQ(WriteFile(kFar, kRootIno, "other", "by now the mount knows whom it reaches"), 0);
  Write(kFar, open, 5, ", second");
  ReadFile(kFar, "/file");  // asks the home that is behind
  Close(kFar, open);
  Heal();
  EXPECT_EQ(ReadFile(kNear, "/file"), "first, second");
}

// The first mkdir is refused by the parent, and what it wrote of the new directory is not taken
// back: the homes of that were cut off just then, or hold it in another version since a merge.
class LeavingClient final : public client::ForwardingClient {
 public:
  using ForwardingClient::ForwardingClient;

  Task<client::CommitResult> Submit(client::Commit commit) override {
    const bool is_refused =
        commit.txns.size() == 2 && commit.txns[1].is_new_pk && !std::exchange(has_refused_, true);
    size_t last_assert = 0;  // the version of the parent's record
    if (is_refused) {
      last_assert = commit.txns[0].asserts.size() - 1;
      commit.txns.erase(commit.txns.begin());
    }
    client::CommitResult result = co_await base()->Submit(std::move(commit));
    if (is_refused) {
      result.status = Status::Conflict("the parent has changed");
      result.failed_assert = last_assert;
    }
    co_return result;
  }
  bool has_refused() const { return has_refused_; }

 private:
  bool has_refused_ = false;
};

TEST_F(VfsPartitionTest, AMkdirIsNotHeldUpByWhatItsFirstAttemptHasLeft) {
  LeavingClient leaving(nodes_.AnotherClient());
  VfsOptions options;
  options.is_shared = true;
  const auto vfs = Vfs::Create(options, &leaving, Env());
  ASSERT_TRUE(nodes_.Run(vfs->Start(who_)).ok());
  const auto made = nodes_.Run(vfs->MakeDirectory(kRootIno, "new", 0755, who_));
  EXPECT_TRUE(nodes_.Run(vfs->Stop()).ok());
  EXPECT_TRUE(leaving.has_refused());
  ASSERT_TRUE(made.ok()) << "errno " << made.error().value();
  Sleep(2 * kSecond);
  EXPECT_EQ(Walk(kFar, "/new"), made->attr.ino);
}

// Lines of work lie in the store, for whoever comes to them.
TEST_F(VfsPartitionTest, AMountThatEndsLeavesWhatIsDueToOthers) {
  constexpr uint32_t kFiles = 900;
  const auto due = [this] {
    const int64_t in_an_hour = Env().clock->WallNanos() / 1'000'000 + 3'600'000;
    return nodes_.Run(client_->DueWork(in_an_hour, 2 * kFiles))->size();
  };
  for (uint32_t number = 0; number < kFiles; ++number) {
    const std::string name = std::to_string(number);
    Open open;
    ASSERT_EQ(Create(kNear, kRootIno, name, &open), 0);
    Close(kNear, open);
    ASSERT_TRUE(nodes_.Run(vfs_[kNear]->Unlink(kRootIno, name)).ok());
    vfs_[kNear]->Forget(open.ino, 1);
  }
  nodes_.world().bus().SetDefaultLink({.min_delay_micros = 20'000, .max_delay_micros = 20'000});
  // Waits until the grace is over and the mounts have begun to reclaim the files.
  const int64_t deadline = Now() + 100 * kSecond;
  while (due() == kFiles && Now() < deadline) {
    Sleep(kSecond / 2);
  }
  ASSERT_GT(due(), kFiles / 2);
  ASSERT_LT(due(), kFiles);

  const int64_t began = Now();
  EXPECT_TRUE(nodes_.Run(vfs_[kNear]->Stop()).ok());
  EXPECT_LT(Now() - began, 2 * kSecond);
  EXPECT_GT(due(), kFiles / 2);
  Sleep(200 * kSecond);
  EXPECT_EQ(due(), 0u);
}

}  // namespace
}  // namespace kvfs::fs
