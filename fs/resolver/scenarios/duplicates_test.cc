// Equal content makes no conflict copy, and dropping a duplicate loses nothing.
#include <gtest/gtest.h>

#include "fs/mount/tests/sides_test_support.h"
#include "fs/resolver/scenarios/conflict_test_support.h"

namespace kvfs::fs {
namespace {

class DuplicatesTest : public ::testing::Test {
 protected:
  DuplicatesTest() {
    ConflictSide first(1, {});
    EXPECT_EQ(first.Write("/old", Large('o')), 0);
    fork_ = std::make_unique<ConflictFork>(first.Contents());
  }

  static Bytes Large(char fill) { return {Bytes(100'000, fill)}; }
  std::vector<ConflictSide*> Both() { return {&fork_->a, &fork_->b}; }
  ConflictSide::Tree Resolve() {
    merged_ = fork_->Merge();
    ResolveAll(merged_.get());
    ExpectWhole(merged_.get());
    ConflictSide::Tree tree = merged_->WholeTree();
    tree.erase("/old");
    return tree;
  }
  std::vector<std::string> Kinds() {
    auto& vfs = merged_->vfs;
    const auto listed = vfs.Await(ListConflicts(vfs.store().client(), vfs.store().env(), "", 100));
    std::vector<std::string> kinds;
    for (const ListedConflict& conflict : *listed) {
      kinds.push_back(conflict.kind);
    }
    std::ranges::sort(kinds);
    return kinds;
  }

  std::unique_ptr<ConflictFork> fork_;
  std::unique_ptr<ConflictSide> merged_;
};

TEST_F(DuplicatesTest, EqualFilesCreatedOnBothSidesBecomeOne) {
  for (ConflictSide* side : Both()) {
    ASSERT_EQ(side->Write("/small", "same"), 0);
    ASSERT_EQ(side->Write("/large", Large('s')), 0);
    ASSERT_EQ(side->Symlink("/link", "small"), 0);
    ASSERT_EQ(side->Link("/small", "/hard"), 0);
  }
  const ConflictSide::Tree expected{{"/hard", "file same"},
                                    {"/large", "file " + Large('s')},
                                    {"/link", "link small"},
                                    {"/small", "file same"}};
  EXPECT_TRUE(Resolve() == expected);
  EXPECT_EQ(merged_->vfs.Walk("/hard"), merged_->vfs.Walk("/small"));
  EXPECT_TRUE(Kinds().empty());
}

TEST_F(DuplicatesTest, MergedDirectoriesKeepAndListOnlyFilesThatDiffer) {
  for (ConflictSide* side : Both()) {
    ASSERT_EQ(side->Mkdir("/d"), 0);
    ASSERT_EQ(side->Mkdir("/d/e"), 0);
    ASSERT_EQ(side->Write("/d/e/same", Large('s')), 0);
    ASSERT_EQ(side->Write("/d/e/other", side == &fork_->a ? "from a" : "from b"), 0);
  }
  std::multiset<std::string> contents;
  for (const auto& [path, what] : Resolve()) {
    contents.insert(what.substr(0, 11));
  }
  const std::multiset<std::string> expected{"dir", "dir", "file from a", "file from b",
                                            "file ssssss"};
  EXPECT_EQ(contents, expected);
  EXPECT_EQ(Kinds(), (std::vector<std::string>{"directories", "name"}));
}

TEST_F(DuplicatesTest, FileWithAnAttributeOfItsOwnIsKept) {
  for (ConflictSide* side : Both()) {
    ASSERT_EQ(side->Write("/f", "same"), 0);
    auto& vfs = side->vfs;
    const Bytes value = side == &fork_->a ? "a" : "b";
    ASSERT_TRUE(vfs.Await(vfs->SetXattr(vfs.Walk("/f"), "user.tag", value, 0, false)).ok());
  }
  EXPECT_EQ(Resolve().size(), 2U);
}

TEST_F(DuplicatesTest, SameEditInPlaceAndByRenameGivesOneFile) {
  ASSERT_EQ(fork_->a.Write("/old", "edited"), 0);
  ASSERT_EQ(fork_->b.Write("/new", "edited"), 0);
  ASSERT_EQ(fork_->b.Rename("/new", "/old"), 0);
  EXPECT_TRUE(Resolve().empty());
  EXPECT_EQ(merged_->Read("/old"), "edited");
  EXPECT_TRUE(Kinds().empty());
}

class OpenDuplicatesTest : public SidesTest {};

TEST_F(OpenDuplicatesTest, PatchAndRewriteWithTheSameResultGiveOneFile) {
  Bytes content = Chunks("ab");
  ASSERT_EQ(WriteFile(kNear, kRootIno, "file", content), 0);
  Sleep(kSecond);
  Cut();
  const Open open = OpenFile(kNear, "/file");
  Write(kNear, open, 10, "patch");
  Close(kNear, open);
  ASSERT_EQ(WriteFile(kFar, kRootIno, "file", content.replace(10, 5, "patch")), 0);
  Heal();
  EXPECT_EQ(Names(kNear), std::set<std::string>{"file"});
  EXPECT_TRUE(ReadFile(kNear, "/file") == content);
}

TEST_F(OpenDuplicatesTest, DuplicateThatIsWrittenLaterGetsItsNameBack) {
  Cut();
  std::array<Open, 2> open;
  for (const Side side : {kNear, kFar}) {
    ASSERT_EQ(Create(side, kRootIno, "file", &open[side]), 0);
    Write(side, open[side], 0, "header ");
    Publish(side, open[side]);
  }
  Heal();
  Sleep(200 * kSecond);  // longer than an orphan that nobody holds is kept
  ASSERT_EQ(Names(kNear), std::set<std::string>{"file"});
  for (const Side side : {kNear, kFar}) {
    Write(side, open[side], 7, side == kNear ? "near" : "far");
    Close(side, open[side]);
  }
  Sleep(30 * kSecond);
  std::set<Bytes> contents;
  for (const std::string& name : Names(kNear)) {
    contents.insert(ReadFile(kNear, "/" + name));
  }
  EXPECT_EQ(contents, (std::set<Bytes>{"header far", "header near"}));
  EXPECT_EQ(Conflicts().size(), 1U);
}

TEST_F(OpenDuplicatesTest, EmptyLogThatIsWrittenLaterIsJoined) {
  Cut();
  std::array<Open, 2> open;
  for (const Side side : {kNear, kFar}) {
    const auto created =
        nodes_.Run(vfs_[side]->CreateFile(kRootIno, "file", 0644, O_WRONLY | O_APPEND, who_));
    ASSERT_TRUE(created.ok());
    open[side] = {created->attr.ino, created->open.handle};
  }
  Heal();
  ASSERT_EQ(Names(kNear), std::set<std::string>{"file"});
  for (const Side side : {kNear, kFar}) {
    Write(side, open[side], 0, side == kNear ? "near\n" : "far\n", {.append = true});
    Close(side, open[side]);
  }
  Sleep(30 * kSecond);
  EXPECT_EQ(Names(kNear), std::set<std::string>{"file"});
  const Bytes log = ReadFile(kNear, "/file");
  EXPECT_TRUE(log == "near\nfar\n" || log == "far\nnear\n") << log;
}

}  // namespace
}  // namespace kvfs::fs
