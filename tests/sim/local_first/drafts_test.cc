// Other machines keep the old version of a truncated file until its writer has finished.
#include "tests/sim/local_first/machines_test_support.h"

namespace kvfs::sim {
namespace {

class Drafts : public Household {
 protected:
  Drafts() {
    Write(kA, "f", "old");
    Sleep(2 * kSecond);
    fs::Vfs* const vfs = mounts_[kA].vfs.get();
    const fs::Ino ino = Find(kA, "f");
    file_ = {vfs, ino, nodes_.Run(vfs->Open(ino, O_WRONLY | O_TRUNC))->handle};
  }

  void Add(const Bytes& bytes) {
    ASSERT_TRUE(
        nodes_.Run(file_.vfs->Write(file_.ino, file_.handle, written_.size(), bytes, {})).ok());
    written_ += bytes;
  }
  // Writes for longer than the mount buffers, and never pauses.
  void KeepWriting() {
    for (int i = 0; i < 12; ++i) {
      Add(Chunks("n"));
      Sleep(kSecond);
      ASSERT_TRUE(Read(kB, "f") == "old") << i;
    }
  }
  void Close() {
    ASSERT_TRUE(nodes_.Run(file_.vfs->Flush(file_.ino, file_.handle)).ok());
    ASSERT_TRUE(nodes_.Run(file_.vfs->Release(file_.ino, file_.handle)).ok());
  }
  void ExpectEverywhere(int64_t micros) {
    for (const size_t machine : {kA, kB, kC}) {
      EXPECT_TRUE(Within(micros, [&] { return Read(machine, "f") == written_; })) << machine;
      EXPECT_THAT(Names(machine), ElementsAre("f"));
    }
  }

  OpenFile file_;
  Bytes written_;
};

TEST_F(Drafts, ShowsAtTheClose) {
  KeepWriting();
  EXPECT_TRUE(Read(kA, "f") == written_);
  Close();
  ExpectEverywhere(kSecond);
}

TEST_F(Drafts, CloseOfADuplicateShowsNothing) {
  for (int i = 0; i < 10; ++i) {
    Add("line\n");
    ASSERT_TRUE(nodes_.Run(file_.vfs->Flush(file_.ino, file_.handle)).ok());
    Sleep(kSecond);
    ASSERT_EQ(Read(kB, "f"), "old") << i;
  }
  Close();
  ExpectEverywhere(kSecond);
}

TEST_F(Drafts, NextChangeWaitsForALateRelease) {
  Add("new");
  ASSERT_TRUE(nodes_.Run(file_.vfs->Flush(file_.ino, file_.handle)).ok());
  const fs::Credentials root;
  auto making = file_.vfs->MakeDirectory(fs::kRootIno, "done", 0755, root);
  Sleep(20'000);
  EXPECT_THAT(Names(kA), ElementsAre("f"));
  EXPECT_TRUE(nodes_.Run(file_.vfs->Release(file_.ino, file_.handle)).ok());
  EXPECT_TRUE(nodes_.Run(std::move(making)).ok());
}

TEST_F(Drafts, ShowsBeforeItsNewName) {
  Add("new");
  ASSERT_TRUE(nodes_.Run(file_.vfs->Flush(file_.ino, file_.handle, /*pid=*/7)).ok());
  ASSERT_TRUE(
      nodes_.Run(file_.vfs->Rename(fs::kRootIno, "f", fs::kRootIno, "g", fs::RenameMode::kReplace))
          .ok());
  Sleep(kSecond);
  EXPECT_EQ(Read(kB, "g"), "new");
  Close();
}

TEST_F(Drafts, ShowsAtFsyncAndThenFlows) {
  KeepWriting();
  ASSERT_TRUE(nodes_.Run(file_.vfs->Fsync(file_.ino, file_.handle, false)).ok());
  ExpectEverywhere(kSecond);
  Add("more");
  ExpectEverywhere(7 * kSecond);
  Close();
}

TEST_F(Drafts, ShowsAfterAPause) {
  KeepWriting();
  ExpectEverywhere(7 * kSecond);
  Close();
}

TEST_F(Drafts, TruncationAloneShowsAtTheClose) {
  Sleep(2 * kSecond);
  EXPECT_EQ(Read(kB, "f"), "old");
  Close();
  ExpectEverywhere(kSecond);
}

TEST_F(Drafts, OldVersionStaysWhileTheWriterIsAway) {
  KeepWriting();
  Isolate(kA);
  Close();
  Sleep(kHour);
  EXPECT_EQ(Read(kB, "f"), "old");
  Heal();
  ExpectEverywhere(kSecond);
}

TEST_F(Drafts, MachinesAgreeAfterTheWritersCrash) {
  KeepWriting();
  ASSERT_TRUE(nodes_.Run(mounts_[kA].client->Sync()).ok());
  nodes_.Kill(kA);
  nodes_.Run(mounts_[kA].Stop());
  nodes_.Bury();
  Boot(kA);
  written_ = Read(kA, "f");
  ExpectEverywhere(60 * kSecond);
}

TEST_F(Drafts, SaveOfAnotherMachineMeanwhileIsKept) {
  KeepWriting();
  Write(kB, "f", "other");
  Sleep(kSecond);
  Close();
  Sleep(30 * kSecond);
  for (const size_t machine : {kA, kB}) {
    std::set<Bytes> contents;
    for (const std::string& name : Names(machine)) {
      contents.insert(Read(machine, name));
    }
    EXPECT_TRUE(contents == std::set<Bytes>({"other", written_})) << machine;
  }
}

TEST_F(Drafts, OutlivesADeletionThatHasNotSeenIt) {
  KeepWriting();
  Sleep(3 * kSecond);
  Isolate(kB);
  Close();
  Remove(kB, "f");
  Heal();
  ExpectEverywhere(30 * kSecond);
}

}  // namespace
}  // namespace kvfs::sim
