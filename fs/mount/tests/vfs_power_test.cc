// Nodes lose power, of so many that a file's record and its chunks lie on different ones.
#include <gtest/gtest.h>

#include "fs/mount/tests/sides_test_support.h"

namespace kvfs::fs {
namespace {

constexpr std::string_view kOld = "abcdefgh";
constexpr std::string_view kNew = "ijklmnop";

class PowerTest : public SidesTest {
 protected:
  enum class Synced : uint8_t { kHomesOfTheRecord, kAllOthers };

  PowerTest() : SidesTest(9) {}

  void WriteDurably(const Bytes& content, Ino directory = kRootIno) {
    Open open;
    ASSERT_EQ(Create(kNear, directory, "file", &open), 0);
    Write(kNear, open, 0, content);
    ASSERT_TRUE(nodes_.Run(vfs_[kNear]->Fsync(open.ino, open.handle, false)).ok());
    Close(kNear, open);
  }
  void Overwrite(const Bytes& content) {
    const Open open = OpenFile(kNear, "/file");
    Write(kNear, open, 0, content);
    Close(kNear, open);
    Sleep(kSecond / 2);  // references are dropped
  }
  // All lose power; some have synced just before, as any may for reasons of its own.
  void Blackout(Synced synced) {
    const auto homes = HomesAt(replication::PlaceOf(keys::DirectoryPk(kRootIno)));
    for (size_t node = 0; node < nodes_.nodes(); ++node) {
      if (homes.contains(node + 1) == (synced == Synced::kHomesOfTheRecord)) {
        replication::LocalStore* const store = nodes_.node(node)->store();
        ASSERT_TRUE(nodes_.Run(store->Sync(store->LastPosition())).ok());
      }
    }
    for (size_t node = 0; node < nodes_.nodes(); ++node) {
      nodes_.CutPower(node);
      nodes_.Start(node);
    }
    Sleep(30 * kSecond);
  }
  void ExpectOldOrNew(const Bytes& old) {
    const Bytes read = ReadFile(kFar, "/file");
    EXPECT_TRUE(read == old || read == Chunks(kNew)) << read.size() << " bytes are read";
  }
};

TEST_F(PowerTest, SyncedChunksAreNotDroppedForARecordThatIsLost) {
  WriteDurably(Chunks(kOld));
  Overwrite(Chunks(kNew));
  Blackout(Synced::kAllOthers);
  ExpectOldOrNew(Chunks(kOld));
}

TEST_F(PowerTest, NorForATruncationThatIsLost) {
  WriteDurably(Chunks(kOld));
  ASSERT_EQ(WriteFile(kNear, kRootIno, "file", "x"), 0);
  Sleep(kSecond / 2);
  Blackout(Synced::kAllOthers);
  EXPECT_EQ(ReadFile(kFar, "/file").size(),
            nodes_.Run(vfs_[kFar]->Lookup(kRootIno, "file"))->attr.size);
}

TEST_F(PowerTest, SyncedChunksAreNotReplacedByOnesThatAreLost) {
  WriteDurably(Chunks(kOld));
  Overwrite(Chunks(kNew));
  Blackout(Synced::kHomesOfTheRecord);
  ExpectOldOrNew(Chunks(kOld));
}

TEST_F(PowerTest, SyncedInlineContentIsNotReplacedByChunksThatAreLost) {
  WriteDurably("small");
  Overwrite(Chunks(kNew));
  Blackout(Synced::kHomesOfTheRecord);
  ExpectOldOrNew("small");
}

TEST_F(PowerTest, NewFileThatWasOnlyClosedIsNotLeftWithoutItsChunks) {
  ASSERT_EQ(WriteFile(kNear, kRootIno, "file", Chunks(kNew)), 0);
  Blackout(Synced::kHomesOfTheRecord);
  EXPECT_TRUE(ReadFile(kFar, "/file") == Chunks(kNew));
}

// As for a conflict copy or a clone, whose record comes later, and the drops of the original's.
TEST_F(PowerTest, ReferencesThatGoAheadOfTheirRecordAreDurable) {
  const Bytes content(5000, 'c');
  WriteDurably(content);
  const client::ChunkRef ref{kRootIno, 4711, 0, 0};
  client::Commit commit;
  commit.chunks.push_back({Sha256(content), ref, std::nullopt});
  ASSERT_TRUE(nodes_.Run(client_->Submit(std::move(commit))).status.ok());
  for (size_t node = 0; node < nodes_.nodes(); ++node) {
    nodes_.CutPower(node);
    nodes_.Start(node);
  }
  Sleep(30 * kSecond);
  for (const env::NodeId home : HomesAt(replication::PlaceOf(Sha256(content)))) {
    EXPECT_TRUE(
        *nodes_.node(home - 1)->store()->Contains(replication::ChunkRefKey(Sha256(content), ref)));
  }
}

// Of the root, which holds the records of files that are born there, and of a directory elsewhere.
class TwoDirectoriesTest : public PowerTest, public ::testing::WithParamInterface<bool> {
 protected:
  // One that has no home in common with the root.
  Ino MakeDirectory() {
    const auto of_root = HomesAt(replication::PlaceOf(keys::DirectoryPk(kRootIno)));
    while (true) {
      const Ino ino = nodes_.Run(vfs_[kNear]->MakeDirectory(kRootIno, "d", 0755, who_))->attr.ino;
      if (std::ranges::none_of(HomesAt(replication::PlaceOf(keys::DirectoryPk(ino))),
                               [&](env::NodeId home) { return of_root.contains(home); })) {
        return ino;
      }
      EXPECT_TRUE(nodes_.Run(vfs_[kNear]->RemoveDirectory(kRootIno, "d")).ok());
    }
  }
  void OneOutlastsABlackout() {
    Sleep(kSecond / 10);
    Blackout(GetParam() ? Synced::kHomesOfTheRecord : Synced::kAllOthers);
  }
};

TEST_P(TwoDirectoriesTest, ADurableFileThatIsMovedHasOneName) {
  const Ino directory = MakeDirectory();
  WriteDurably("durable");
  ASSERT_TRUE(nodes_.Run(vfs_[kNear]->FsyncDirectory(directory)).ok());
  ASSERT_TRUE(
      nodes_.Run(vfs_[kNear]->Rename(kRootIno, "file", directory, "file", RenameMode::kReplace))
          .ok());
  OneOutlastsABlackout();
  EXPECT_NE(ReadFile(kFar, "/file") == "durable", ReadFile(kFar, "/d/file") == "durable");
}

TEST_P(TwoDirectoriesTest, ADurableFileInANewDirectoryIsFound) {
  WriteDurably("durable", MakeDirectory());
  OneOutlastsABlackout();
  EXPECT_EQ(ReadFile(kFar, "/d/file"), "durable");
}

INSTANTIATE_TEST_SUITE_P(Either, TwoDirectoriesTest, ::testing::Bool());

// The mount outlives the blackout, and the program with it.
class SurvivingMountTest : public PowerTest {
 protected:
  void SetUp() override { ASSERT_EQ(Create(kNear, kRootIno, "file", &open_), 0); }
  bool Fsync() { return nodes_.Run(vfs_[kNear]->Fsync(open_.ino, open_.handle, false)).ok(); }
  void ExpectAnErrorOr(const Bytes& content) {
    EXPECT_TRUE(!Fsync() || ReadFile(kFar, "/file") == content);
  }
  Open open_;
};

TEST_F(SurvivingMountTest, FsyncTellsThatTheFileIsLost) {
  Write(kNear, open_, 0, "one");
  Blackout(Synced::kAllOthers);
  ExpectAnErrorOr("one");
}

TEST_F(SurvivingMountTest, FsyncTellsThatWhatWasPublishedIsLost) {
  ASSERT_TRUE(Fsync());
  Write(kNear, open_, 0, "one");
  Publish(kNear, open_);
  Blackout(Synced::kAllOthers);
  ExpectAnErrorOr("one");
}

TEST_F(SurvivingMountTest, AlsoIfMoreIsWritten) {
  ASSERT_TRUE(Fsync());
  Write(kNear, open_, 0, "one");
  Publish(kNear, open_);
  Blackout(Synced::kAllOthers);
  Write(kNear, open_, 3, "two");
  ExpectAnErrorOr("onetwo");
}

TEST_F(SurvivingMountTest, WhatIsPublishedBehindTheWriterIsDurable) {
  Bytes all;
  while (all.size() < 8 << 20) {
    Write(kNear, open_, all.size(), Chunks(kNew));
    all += Chunks(kNew);
  }
  Sleep(kSecond / 2);
  Blackout(Synced::kHomesOfTheRecord);
  ExpectAnErrorOr(all);
}

TEST_F(PowerTest, AChunkThatIsLeftOnOneHomeComesBackToAll) {
  Sleep(60 * kSecond);  // no store is new any more
  const auto homes = HomesOf('a');
  const size_t away = *homes.begin() - 1;
  const size_t forgetful = *homes.rbegin() - 1;
  nodes_.Kill(away);
  for (const env::NodeId home : homes) {  // unsynced, as a client of release 8a5aa48 puts it
    replication::pb::PutChunkRequest put;
    put.set_id(Bytes(AsBytes(Sha256(Chunks("a")))));
    put.set_data(Chunks("a"));
    put.set_has_data(true);
    put.add_refs()->set_ino(2);
    if (home - 1 != away) {
      ASSERT_TRUE(nodes_.Run(nodes_.node(home - 1)->chunks()->Put(std::move(put))).ok());
    }
  }
  nodes_.CutPower(forgetful);
  Sleep(30 * kSecond);
  nodes_.Start(away);
  nodes_.Start(forgetful);
  nodes_.world().scheduler().RunUntil([this] { return nodes_.AllUp(); });
  ASSERT_EQ(Holders('a').size(), 1u);
  Sleep(100 * kSecond);
  EXPECT_EQ(Holders('a'), homes);
}

}  // namespace
}  // namespace kvfs::fs
