// A journal is merged into a directory while a commit over several directories is open there.
#include "fs/meta/model/inode_store.h"
#include "fs/meta/model/keys.h"
#include "kvcore/model/cluster_items.h"
#include "tests/sim/local_first/machines_test_support.h"

namespace kvfs::sim {
namespace {

// A file has two names. A has renamed one while offline, and the quorum mount changes the same one.
// That commit requires the version of the file's record, but not that of the link's item.
class OvertakenIntent : public LocalFirst {
 protected:
  void SetUp() override {
    MakeDirectory(kA, "d");
    MakeDirectory(kA, "e");
    Write(kA, "f", "text");
    ASSERT_EQ(Try(kA, &SimFiles::Link, "f", "d/old"), 0);
    Sleep(10 * kSecond);
    Isolate(kA);
    Sleep(10 * kSecond);
    ASSERT_EQ(Try(kA, &SimFiles::Rename, "d/old", "e/offline"), 0);
    // No mount can apply the intent, but the nodes still merge their journals.
    for (const size_t machine : {kA, kB, kC}) {
      nodes_.Run(mounts_[machine].Stop());
    }
    bus().SetFilter(
        [this](const env::Message& message) { return message.from <= kC + 1 || !HasIntent(); });
  }

  bool HasIntent() {
    const Bytes intents =
        replication::PkPrefix(fs::keys::DirectoryPk(fs::kRootIno)) + replication::kIntentTag;
    return nodes_.node(kB)->store()->Scan(intents, replication::PrefixEnd(intents))->Valid();
  }

  void MergeAndThenApply() {
    bus().MendAll();
    AwaitMerge(kA);
    EXPECT_TRUE(HasIntent());
    Heal();
    Mount(kB);
  }

  uint32_t Links() {
    const fs::InodeRef file{.ino = Find(kB, "f"), .home = fs::kRootIno};
    return nodes_.Run(fs::LoadInode(mounts_[kB].client, file))->record.nlink();
  }
};

TEST_F(OvertakenIntent, UnlinkLeavesTheRenamedLink) {
  ASSERT_EQ(Try(kQuorum, &SimFiles::Unlink, "d/old"), 0);
  MergeAndThenApply();
  EXPECT_EQ(Links(), 2U);
  EXPECT_THAT(Names(kB, "d"), IsEmpty());
  EXPECT_THAT(Names(kB, "e"), ElementsAre("offline"));
}

TEST_F(OvertakenIntent, RenameLeavesTheRenamedLink) {
  ASSERT_EQ(Try(kQuorum, &SimFiles::Rename, "d/old", "d/online"), 0);
  MergeAndThenApply();
  EXPECT_EQ(Links(), 3U);
  EXPECT_THAT(Names(kB, "d"), ElementsAre("online"));
  EXPECT_THAT(Names(kB, "e"), ElementsAre("offline"));
}

}  // namespace
}  // namespace kvfs::sim
