#include "fs/admin/copy_removal.h"

#include "fs/mount/tests/sides_test_support.h"

namespace kvfs::fs {
namespace {

class CopyRemovalTest : public SidesTest {
 protected:
  FileStamp MakeCopy(const std::string& path) {
    EXPECT_EQ(WriteFile(kNear, kRootIno, path.substr(1), "old"), 0);
    return FileStamp::Of(*nodes_.Run(vfs_[kNear]->GetAttr(Walk(kNear, path))));
  }

  Errno Remove(const std::string& path, FileStamp judged) {
    return nodes_.Run(RemoveCopy(client_, Env(), vfs_[kNear].get(), path, judged));
  }

  Task<void> ExpectNameOnceUnlinked(InodeRef ref) {
    auto inode = co_await LoadInode(client_, ref);
    while (inode.ok() && inode->record.nlink() > 0) {
      inode = co_await LoadInode(client_, ref);
    }
    EXPECT_TRUE(inode.ok() && inode->record.former_link().name() == "copy");
  }

  Task<void> FlushAfter(int64_t micros, Open file) {
    co_await env::SleepFor(&nodes_.world().scheduler(), micros);
    const Errno flushed = co_await vfs_[kFar]->Flush(file.ino, file.handle);
    EXPECT_TRUE(flushed.ok());
  }
};

TEST_F(CopyRemovalTest, CopyThatIsOnlyOpenStaysRemoved) {
  const FileStamp judged = MakeCopy("/copy");
  const Open file = OpenFile(kFar, "/copy");
  EXPECT_TRUE(Remove("/copy", judged).ok());
  Close(kFar, file);
  Sleep(30 * kSecond);
  EXPECT_TRUE(Names(kNear).empty());
}

// A local-first machine may write on top of any state that it is shown.
TEST_F(CopyRemovalTest, UnlinkedCopyKnowsItsNameFromTheStart) {
  const FileStamp judged = MakeCopy("/copy");
  env::TaskSet tasks(&nodes_.world().scheduler());
  tasks.Start(ExpectNameOnceUnlinked({.ino = judged.ino, .home = kRootIno}));
  EXPECT_TRUE(Remove("/copy", judged).ok());
  nodes_.Run(tasks.Drain());
}

TEST_F(CopyRemovalTest, WriteOfAnotherMountSurvivesWheneverItIsFlushed) {
  constexpr int kMoments = 60;
  const FileStamp undisturbed = MakeCopy("/undisturbed");
  const int64_t began = Now();
  ASSERT_TRUE(Remove("/undisturbed", undisturbed).ok());
  const int64_t duration = Now() - began;

  std::set<int> outcomes;
  env::TaskSet tasks(&nodes_.world().scheduler());
  for (int moment = 0; moment < kMoments; ++moment) {
    const std::string path = "/copy" + std::to_string(moment);
    const FileStamp judged = MakeCopy(path);
    Sleep(kSecond);  // for the cache of the other mount
    const Open file = OpenFile(kFar, path);
    Write(kFar, file, 0, "new");
    tasks.Start(FlushAfter(3 * duration * moment / kMoments, file));
    Sleep(duration);
    outcomes.insert(Remove(path, judged).value());
    Sleep(15 * kSecond);
    Close(kFar, file);
    EXPECT_EQ(ReadFile(kNear, path), "new") << path;
  }
  nodes_.Run(tasks.Drain());
  EXPECT_EQ(outcomes, (std::set{0, EBUSY}));
}

}  // namespace
}  // namespace kvfs::fs
