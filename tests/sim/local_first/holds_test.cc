// Other machines keep the old version of a truncated file until its writer has finished.
#include "tests/sim/local_first/history_test_support.h"

namespace kvfs::sim {
namespace {

class Holds : public Household {
 protected:
  Holds() {
    Write(kA, "f", "old");
    Sleep(2 * kSecond);
    fs::Vfs* const vfs = mounts_[kA].vfs;
    const fs::Ino ino = Find(kA, "f");
    file_ = {vfs, ino, nodes_.Run(vfs->Open(ino, O_WRONLY | O_TRUNC))->handle};
  }

  void Add(const Bytes& bytes) {
    ASSERT_TRUE(
        nodes_.Run(file_.vfs->Write(file_.ino, file_.handle, written_.size(), bytes, {})).ok());
    written_ += bytes;
  }
  // Writes for longer than the mount buffers, and faster than a log grows.
  void KeepWriting() {
    for (int i = 0; i < 12; ++i) {
      Add(Chunks("nnn"));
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

TEST_F(Holds, ShowsAtTheClose) {
  KeepWriting();
  EXPECT_TRUE(Read(kA, "f") == written_);
  Close();
  ExpectEverywhere(kSecond);
}

TEST_F(Holds, CloseOfADuplicateShowsNothing) {
  for (int i = 0; i < 10; ++i) {
    Add(Chunks("nnn"));
    ASSERT_TRUE(nodes_.Run(file_.vfs->Flush(file_.ino, file_.handle)).ok());
    Sleep(kSecond);
    ASSERT_TRUE(Read(kB, "f") == "old") << i;
  }
  Close();
  ExpectEverywhere(kSecond);
}

TEST_F(Holds, NextChangeWaitsForALateRelease) {
  Add("new");
  ASSERT_TRUE(nodes_.Run(file_.vfs->Flush(file_.ino, file_.handle)).ok());
  const fs::Credentials root;
  auto making = file_.vfs->MakeDirectory(fs::kRootIno, "done", 0755, root);
  Sleep(20'000);
  EXPECT_THAT(Names(kA), ElementsAre("f"));
  EXPECT_TRUE(nodes_.Run(file_.vfs->Release(file_.ino, file_.handle)).ok());
  EXPECT_TRUE(nodes_.Run(std::move(making)).ok());
}

TEST_F(Holds, ShowsBeforeItsNewName) {
  Add("new");
  ASSERT_TRUE(nodes_.Run(file_.vfs->Flush(file_.ino, file_.handle, /*pid=*/7)).ok());
  ASSERT_TRUE(
      nodes_.Run(file_.vfs->Rename(fs::kRootIno, "f", fs::kRootIno, "g", fs::RenameMode::kReplace))
          .ok());
  Sleep(kSecond);
  EXPECT_EQ(Read(kB, "g"), "new");
  Close();
}

TEST_F(Holds, ShowsAtFsyncAndThenFlows) {
  KeepWriting();
  ASSERT_TRUE(nodes_.Run(file_.vfs->Fsync(file_.ino, file_.handle, false)).ok());
  ExpectEverywhere(kSecond);
  Add("more");
  ExpectEverywhere(7 * kSecond);
  Close();
}

TEST_F(Holds, ShowsAfterAPause) {
  KeepWriting();
  ExpectEverywhere(7 * kSecond);
  Close();
}

TEST_F(Holds, TruncationAloneShowsAtTheClose) {
  Sleep(2 * kSecond);
  EXPECT_EQ(Read(kB, "f"), "old");
  Close();
  ExpectEverywhere(kSecond);
}

TEST_F(Holds, OldVersionStaysWhileTheWriterIsAway) {
  KeepWriting();
  Isolate(kA);
  Close();
  Sleep(kHour);
  EXPECT_EQ(Read(kB, "f"), "old");
  Heal();
  ExpectEverywhere(kSecond);
}

TEST_F(Holds, MachinesAgreeAfterTheWritersCrash) {
  KeepWriting();
  ASSERT_TRUE(nodes_.Run(mounts_[kA].client->Sync()).ok());
  nodes_.Kill(kA);
  nodes_.Run(mounts_[kA].Stop());
  nodes_.Bury();
  Boot(kA);
  written_ = Read(kA, "f");
  ExpectEverywhere(60 * kSecond);
}

TEST_F(Holds, SaveOfAnotherMachineMeanwhileIsKept) {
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

TEST_F(Holds, ReaderElsewhereDoesNotEndIt) {
  Sleep(kSecond);
  const OpenFile reader = Open(kB, "f");
  ASSERT_TRUE(nodes_.Run(reader.vfs->Read(reader.ino, reader.handle, 0, 3)).ok());
  ASSERT_TRUE(nodes_.Run(reader.vfs->Release(reader.ino, reader.handle)).ok());
  for (int i = 0; i < 6; ++i) {  // until the access time has been committed
    KeepWriting();
  }
  Close();
  ExpectEverywhere(kSecond);
}

TEST_F(Holds, SecondOverwriteDoesNotHideTheFirst) {
  Add("first");
  Close();
  file_.handle = nodes_.Run(file_.vfs->Open(file_.ino, O_WRONLY | O_TRUNC))->handle;
  written_.clear();
  Add("second");
  Sleep(kSecond);
  EXPECT_EQ(Read(kB, "f"), "first");
  Close();
  ExpectEverywhere(kSecond);
}

TEST_F(Holds, OutlivesADeletionThatHasNotSeenIt) {
  KeepWriting();
  Sleep(3 * kSecond);
  Isolate(kB);
  Close();
  Remove(kB, "f");
  Heal();
  ExpectEverywhere(30 * kSecond);
}

TEST_F(Household, CopyStaysWhenItsContentIsWrittenOverTheFile) {
  Write(kA, "f", "base");
  Sleep(kSecond);
  Isolate(kB);
  Write(kB, "f", "earlier");
  Sleep(kSecond);
  Write(kA, "f", "later");
  Heal();
  const std::set<std::string> names = Names(kA);
  ASSERT_EQ(names.size(), 2U);
  Write(kA, "f", Read(kA, *names.rbegin()));
  Sleep(kSecond);
  EXPECT_EQ(Names(kA), names);
  EXPECT_EQ(Names(kB), names);
}

TEST_F(WithHistory, RewindOfAHeldFileCanBeUndone) {
  Write(kA, "f", "old");
  const int64_t before = Mark();
  fs::Vfs* const vfs = mounts_[kA].vfs;
  std::vector<fs::CreateReply> files;
  for (const char* const name : {"f", "g"}) {
    const fs::CreateReply& file = files.emplace_back(*nodes_.Run(
        vfs->CreateFile(fs::kRootIno, name, 0644, O_RDWR | O_TRUNC, {.uid = 1000, .gid = 1000})));
    ASSERT_TRUE(nodes_.Run(vfs->Write(file.attr.ino, file.open.handle, 0, "new", {})).ok());
  }
  EXPECT_THAT(Rewind(kA, "/", before), IsEmpty());
  for (const fs::CreateReply& file : files) {
    ASSERT_TRUE(nodes_.Run(vfs->Release(file.attr.ino, file.open.handle)).ok());
  }
  EXPECT_EQ(Read(kA, "f"), "old");
  EXPECT_THAT(Rewind(kA, "/", rewound_.began), IsEmpty());
  EXPECT_EQ(Read(kA, "f") + Read(kA, "g"), "newnew");
}

}  // namespace
}  // namespace kvfs::sim
