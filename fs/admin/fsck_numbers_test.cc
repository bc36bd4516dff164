// fsck on a filesystem whose inode counter went back, so that numbers were handed out twice.
#include <gtest/gtest.h>

#include <algorithm>

#include "fs/files/conflict_content.h"
#include "fs/names/namespace.h"
#include "kvcore/base/coding.h"
#include "kvcore/model/keys.h"
#include "tests/support/test_vfs.h"

namespace kvfs::fs {
namespace {

using Kind = FsckProblem::Kind;

class FsckNumbersTest : public ::testing::Test {
 protected:
  Ino MakeDirectory(Ino parent, const std::string& name) {
    EXPECT_TRUE(fs_.Await(fs_->MakeDirectory(parent, name, 0755, fs_.who)).ok());
    return fs_.Await(fs_->Lookup(parent, name))->attr.ino;
  }
  // Remounts; the next inode gets this number.
  void Reuse(Ino ino) {
    fs_.Remount();
    std::vector<replication::StoreWrite> writes(1);
    writes[0].key = replication::NodeLocalKey("inodes");
    PutFixed64(&writes[0].value, ino);
    ASSERT_TRUE(fs_.store().memory().Apply(std::move(writes), {}).ok());
    fs_.Remount();
  }
  bool Finds(Kind kind) {
    return std::ranges::contains(fs_.Fsck().problems, kind, &FsckProblem::kind);
  }
  // `offline`: as on an unmounted standalone store; else as on a cluster.
  void Repair(bool offline) {
    Reuse(uint64_t{3} << 31);  // above all that were used
    client::Client* const client = fs_.store().client();
    const env::Env env = fs_.store().env();
    Geometry geometry;
    geometry.chunk_bytes = client->info().chunk_bytes;
    ChunkReader chunks(client, env, geometry, 1 << 20);
    ConflictContent contents(client, &chunks);
    const auto report =
        fs_.Await(offline ? CheckFilesystem(client, env, {}, true, nullptr, &contents)
                          : RepairInodeNumbers(client, env, &contents));
    ASSERT_TRUE(report.ok());
    EXPECT_FALSE(report->problems.empty());
    for (const FsckProblem& problem : report->problems) {
      EXPECT_TRUE(problem.is_repaired) << problem.where << ": " << problem.text;
    }
    fs_.Remount();
    EXPECT_TRUE(fs_.Fsck().problems.empty());
  }
  Bytes Read(const std::string& path) { return fs_.ReadFile(fs_.Walk(path)); }

  testing::TestVfs fs_;
};

class FsckDuplicateTest : public FsckNumbersTest, public ::testing::WithParamInterface<bool> {};

TEST_P(FsckDuplicateTest, TwoFilesKeepTheirContentNamesAndAttributes) {
  const Ino a = MakeDirectory(kRootIno, "a");
  MakeDirectory(kRootIno, "b");
  const Ino shared = fs_.WriteFile(a, "first", "first");
  Reuse(shared);
  const Bytes large(1'000'000, 'x');
  ASSERT_EQ(fs_.WriteFile(fs_.Walk("/b"), "second", large), shared);
  ASSERT_TRUE(fs_.Await(fs_->Link(shared, kRootIno, "link")).ok());
  Namespace names({}, fs_.store().client(), fs_.store().env(), nullptr);
  const Ino b = fs_.Walk("/b");
  ASSERT_TRUE(
      fs_.Await(names.xattrs()->SetXattr({shared, b}, "user.a", "1", false, false, false)).ok());
  const auto references = [&] {
    const Bytes chunk = large.substr(0, fs_.store().client()->info().chunk_bytes);
    return fs_.Await(fs_.store().client()->GetChunkInfo(Sha256(chunk)))->references;
  };
  const uint64_t before = references();
  EXPECT_TRUE(Finds(Kind::kDuplicateInode));
  EXPECT_EQ(fs_.Fsck().problems.size(), 1u);

  Repair(GetParam());
  const Ino second = fs_.Walk("/b/second");
  EXPECT_NE(second, shared);
  EXPECT_EQ(fs_.Walk("/link"), second);
  EXPECT_EQ(Read("/a/first"), "first");
  EXPECT_TRUE(Read("/b/second") == large);
  EXPECT_EQ(references(), before);
  Namespace after({}, fs_.store().client(), fs_.store().env(), nullptr);
  EXPECT_EQ(*fs_.Await(after.xattrs()->GetXattr({second, b}, "user.a")), "1");
}

TEST_P(FsckDuplicateTest, FileWithTheNumberOfADirectory) {
  const Ino docs = MakeDirectory(kRootIno, "docs");
  fs_.WriteFile(docs, "plan", "plan");
  Reuse(docs);
  ASSERT_EQ(fs_.WriteFile(kRootIno, "new", "new"), docs);
  EXPECT_TRUE(Finds(Kind::kDuplicateInode));

  Repair(GetParam());
  EXPECT_EQ(fs_.Walk("/docs"), docs);
  EXPECT_EQ(Read("/docs/plan"), "plan");
  EXPECT_EQ(Read("/new"), "new");
}

INSTANTIATE_TEST_SUITE_P(Offline, FsckDuplicateTest, ::testing::Bool());

}  // namespace
}  // namespace kvfs::fs
