// What an operation does to a conflict, and what a later record does to that.
#include "tests/derive/apart.h"

namespace kvfs::fs::derive {
namespace {

using Kinds = std::multiset<std::string>;

// The early side's first version has reached the late one and lost there.
class WithCopy : public Apart {
 protected:
  void SetUp() override {
    base()->Write("/f", "base");
    early()->Write("/f", "early");
    late()->Write("/f", "late");
    late().ReceiveAllOf(early());
    copy_ = late()->WholeTree().rbegin()->first;
    ASSERT_EQ(ListingOf(late()), (Listing{{"/f", "late"}, {"/f~", "early"}}));
  }
  std::multiset<Bytes> Contents() {
    Meet();
    std::multiset<Bytes> contents;
    for (const auto& [path, content] : ListingOf(early())) {
      contents.insert(content);
    }
    return contents;
  }

  std::string copy_;
};

TEST_F(WithCopy, CopyOfAnOverwrittenVersionGoes) {
  early()->Write("/f", "second");
  EXPECT_EQ(Contents(), (Kinds{"late", "second"}));
}

TEST_F(WithCopy, CopyOfADeletedVersionGoes) {
  early()->Unlink("/f");
  ExpectFiles({{"/f", "late"}});
}

TEST_F(WithCopy, CopyThatAUserHasWrittenOrRenamedStays) {
  late()->Rename(copy_, "/kept");
  early()->Write("/f", "second");
  EXPECT_EQ(Contents(), (Kinds{"late", "second", "early"}));
}

TEST_F(WithCopy, RenamingAndEditingOneCopyIsNoConflict) {
  Meet();
  early()->Rename(copy_, "/kept");
  late()->Write(copy_, "edited");
  Meet();
  EXPECT_EQ(early()->Read("/kept"), "edited");
  EXPECT_EQ(early()->Read("/f"), "late");
}

TEST_F(WithCopy, RemovingTheFileLeavesItsCopyWhereItIs) {
  late()->Unlink("/f");
  ExpectFiles({{"/f~", "early"}});
  late().Work(/*days=*/2);
  ExpectFiles({{"/f~", "early"}});
  EXPECT_EQ(Copy(), copy_);
  EXPECT_EQ(OpenKinds(), Kinds{"content"});
}

TEST_F(WithCopy, PinnedCopyGoesWithItsVersion) {
  late()->Rename("/f", "/g");
  EXPECT_EQ(late()->Read(copy_), "early");
  early()->Write("/f", "");
  ExpectFiles({{"/g", "late"}});
}

TEST_F(WithCopy, OpeningTheFileToOthersDoesNotOpenItsCopy) {
  const uint32_t mode = late().vfs().Await(late().vfs()->GetAttr(late().vfs().Walk(copy_)))->mode;
  late()->Chmod("/f", 0666);
  Meet();
  EXPECT_EQ(Stat(copy_).mode, mode);
}

TEST_F(WithCopy, NoteOutlivesTheCopyUntilItIsResolved) {
  Meet();
  late()->Unlink(copy_);
  Meet();
  EXPECT_EQ(OpenKinds(), Kinds{});
  ASSERT_EQ(Conflicts({}).size(), 1U);
  const env::Env env = early().vfs().store().env();
  EXPECT_TRUE(
      early()
          .vfs()
          .Await(SettleConflict(early().client(), env, Conflicts({}).front(), false, nullptr))
          .ok());
  Meet();
  EXPECT_TRUE(Conflicts({}).empty());
}

TEST_F(WithCopy, KeepingBothEndsTheConflictOnAllMachines) {
  Meet();
  const env::Env env = early().vfs().store().env();
  EXPECT_TRUE(early()
                  .vfs()
                  .Await(SettleConflict(early().client(), env, Conflicts().front(), false, nullptr))
                  .ok());
  ExpectFiles({{"/f", "late"}, {"/f~", "early"}});
  EXPECT_TRUE(Conflicts({}).empty());
}

// A file with a descriptor.
class Descriptor {
 public:
  Descriptor(Machine& machine, const std::string& name, int flags)
      : vfs_(machine.vfs()), options_{.append = (flags & O_APPEND) != 0} {
    const auto file = vfs_.Await(vfs_->CreateFile(kRootIno, name, 0644, O_RDWR | flags, vfs_.who));
    ino_ = file->attr.ino;
    handle_ = file->open.handle;
  }
  ~Descriptor() { (void)vfs_.Await(vfs_->Release(ino_, handle_)); }

  int Write(uint64_t offset, const Bytes& text) {
    const auto written = vfs_.Await(vfs_->Write(ino_, handle_, offset, text, options_));
    return written.ok() ? vfs_.Await(vfs_->Flush(ino_, handle_)).value() : written.error().value();
  }
  Bytes Read() { return vfs_.ReadHandle(ino_, handle_); }

 private:
  testing::TestVfs& vfs_;
  const WriteOptions options_;
  Ino ino_ = 0;
  uint64_t handle_ = 0;
};

using OpenFiles = Apart;

TEST_F(OpenFiles, WritesOfALosingVersionGoOnInItsCopy) {
  base()->Write("/f", "base");
  Descriptor file(early(), "f", 0);
  ASSERT_EQ(file.Write(0, "early"), 0);
  late()->Write("/f", "late");
  Meet();
  EXPECT_EQ(file.Write(5, " again"), 0);
  EXPECT_EQ(file.Read(), "E" + std::to_string(ESTALE));
  ExpectFiles({{"/f", "late"}, {"/f~", "early again"}});
}

TEST_F(OpenFiles, WritesOfAVersionThatLostWhileEmptyGetACopy) {
  base()->Write("/f", "base");
  Descriptor file(early(), "f", O_TRUNC);
  late()->Write("/f", "late");
  Meet();
  EXPECT_EQ(file.Write(0, "early"), 0);
  ExpectFiles({{"/f", "late"}, {"/f~", "early"}});
}

TEST_F(OpenFiles, VersionThatWasEqualAtFirstLosesWhenTheOtherGoesOn) {
  base()->Write("/f", "base");
  Descriptor first(early(), "f", 0);
  Descriptor second(late(), "f", 0);
  ASSERT_EQ(first.Write(0, "same"), 0);
  ASSERT_EQ(second.Write(0, "same"), 0);
  early().ReceiveAllOf(late());
  EXPECT_EQ(early()->Read("/f"), "same");
  ASSERT_EQ(second.Write(4, " late"), 0);
  early().ReceiveAllOf(late());
  EXPECT_EQ(first.Write(4, " early"), 0);
  ExpectFiles({{"/f", "same late"}, {"/f~", "same early"}});
}

TEST_F(OpenFiles, EqualFileThatWasStillBeingWrittenKeepsNoCopy) {
  Descriptor file(early(), "f", 0);
  late()->Write("/f", "first half, second half");
  ExpectFiles({{"/f", "first half, second half"}});
  ASSERT_EQ(file.Write(0, "first half"), 0);
  ExpectFiles({{"/f", "first half, second half"}, {"/f~", "first half"}});
  ASSERT_EQ(file.Write(10, ", second half"), 0);
  ExpectFiles({{"/f", "first half, second half"}});
  EXPECT_EQ(OpenKinds(), Kinds{});
}

TEST_F(OpenFiles, HiddenFileThatWasDeletedWithItsTwinComesBackWhenWritten) {
  Descriptor file(early(), "f", 0);
  ASSERT_EQ(file.Write(0, "same"), 0);
  late()->Write("/f", "same");
  Meet();
  late()->Write("/f", "late");
  ExpectFiles({{"/f", "late"}});
  ASSERT_EQ(file.Write(4, " and more"), 0);
  ExpectFiles({{"/f", "late"}, {"/f~", "same and more"}});
}

TEST_F(OpenFiles, BothWritersOfALogGoOnInIt) {
  base()->Write("/log", "0\n");
  Descriptor first(early(), "log", O_APPEND);
  Descriptor second(late(), "log", O_APPEND);
  ASSERT_EQ(first.Write(0, "1\n"), 0);
  ASSERT_EQ(second.Write(0, "2\n"), 0);
  Meet();
  ASSERT_EQ(first.Write(0, "3\n"), 0);
  ASSERT_EQ(second.Write(0, "4\n"), 0);
  Meet();
  early().Work();
  Meet();
  const Bytes log = early()->Read("/log");
  EXPECT_TRUE(log == "0\n1\n2\n3\n4\n" || log == "0\n1\n2\n4\n3\n") << log;
  EXPECT_EQ(ListingOf(early()).size(), 1U);
}

using Exactness = Apart;

TEST_F(Exactness, RemovingAFileRemovesItsHiddenTwin) {
  early()->Write("/f", "same");
  late()->Write("/f", "same");
  Meet();
  early()->Unlink("/f");
  ExpectFiles({});
  early().Work(/*days=*/2);
  EXPECT_EQ(early().inode_count(), 1U);
}

TEST_F(Exactness, RemovedFileKeepsItsContentAgainstOneThatWasDeletedBefore) {
  base()->Write("/f", "old");
  early()->Write("/f", "work");
  late()->Write("/f", "later, but deleted");
  late()->Unlink("/f");
  ExpectFiles({{"/f", "work"}});
  const InodeRef file{.ino = Stat("/f").ino, .home = kRootIno};
  early()->Unlink("/f");
  EXPECT_EQ(early().vfs().Await(LoadInode(early().client(), file))->record.size(), 4U);
}

TEST_F(Exactness, FileThatOutlivedADeletionStaysOneConflictWhenItIsWritten) {
  base()->Write("/f", "base");
  early()->Write("/f", "edited");
  late()->Unlink("/f");
  Meet();
  for (const Bytes content : {"second", "third"}) {
    early()->Write("/f", content);
    Meet();
    late()->Write("/f", content + " again");
    Meet();
    EXPECT_EQ(OpenKinds(), Kinds{"edit-and-delete"}) << content;
  }
}

TEST_F(Exactness, RestoredDirectoryOutlivesItsLastFile) {
  base()->Mkdir("/d");
  early()->Write("/d/f", "work");
  late()->Rmdir("/d");
  Meet();
  late()->Unlink("/d/f");
  ExpectFiles({{"/d", "/"}});
  late()->Rmdir("/d");
  ExpectFiles({});
}

TEST_F(Exactness, SubdirectoryRemovedDuringAUnionStaysRemoved) {
  early()->Mkdir("/d");
  late()->Mkdir("/d");
  late()->Mkdir("/d/sub");
  early().ReceiveAllOf(late());
  late()->Rmdir("/d/sub");
  ExpectFiles({{"/d", "/"}});
}

TEST_F(Exactness, UndoneMoveStaysUndoneWhenTheCycleEnds) {
  base()->Mkdir("/x");
  base()->Mkdir("/y");
  early()->Rename("/x", "/y/x");
  late()->Rename("/y", "/x/y");
  ExpectFiles({{"/y/x", "/"}});
  early()->Rename("/y/x", "/x");
  ExpectFiles({{"/x", "/"}, {"/y", "/"}});
}

TEST_F(Exactness, RenamingADirectoryOfACycleInPlaceIsNoMove) {
  for (const char* path : {"/a", "/a/x", "/b"}) {
    base()->Mkdir(path);
  }
  early()->Rename("/a", "/b/a");
  late()->Rename("/b", "/a/x/b");
  late()->Rename("/a/x", "/a/z");
  ExpectFiles({{"/b/a/z", "/"}});
}

}  // namespace
}  // namespace kvfs::fs::derive
