// The common ancestor of a file that both sides of a broken network have written.
#include <gtest/gtest.h>

#include "fs/mount/tests/sides_test_support.h"

namespace kvfs::fs {
namespace {

// With content that is inline, in chunks, and in a tree of them.
class AncestorTest : public SidesTest, public ::testing::WithParamInterface<size_t> {
 protected:
  AncestorTest() {
    Fill(kNear, 'o');
    Sleep(kSecond);
  }

  static Bytes Text(char letter) { return Bytes(GetParam(), letter); }
  void Fill(Side side, char letter) {
    EXPECT_EQ(WriteFile(side, kRootIno, "file", Text(letter)), 0);
  }
  void ExpectAncestor(char letter) {
    const auto conflicts = Conflicts();
    ASSERT_FALSE(conflicts.empty());
    ASSERT_TRUE(conflicts.back().ancestor.has_value());
    const auto bytes =
        nodes_.Run(ReadAncestor(client_, Env(), &*conflicts.back().ancestor, 0, 4 << 20));
    ASSERT_TRUE(bytes.ok()) << bytes.error().value();
    EXPECT_TRUE(*bytes == Text(letter)) << bytes->size() << " of " << bytes->substr(0, 1);
  }
  size_t Count(keys::Tag tag) {
    const Bytes prefix(1, static_cast<char>(tag));
    return nodes_
        .Run(client_->Scan(keys::DirectoryPk(kRootIno), prefix, keys::PrefixEnd(prefix), 100))
        ->items.size();
  }
};

TEST_P(AncestorTest, StaysUntilTheConflictIsSettled) {
  Cut();
  for (const char letter : {'a', 'b', 'c'}) {
    Fill(kFar, letter);
  }
  Fill(kNear, 'm');
  Fill(kNear, 'n');
  Heal();
  Sleep(100 * kSecond);  // other orphans are gone by now
  ASSERT_NO_FATAL_FAILURE(ExpectAncestor('o'));
  EXPECT_EQ(Count(keys::Tag::kAncestor), 0u);
  EXPECT_EQ(Names(kFar).size(), 2u);

  ASSERT_TRUE(nodes_.Run(SettleConflict(client_, Env(), Conflicts().back(), false)).ok());
  Sleep(30 * kSecond);
  EXPECT_EQ(Count(keys::Tag::kInode), 2u);
  const auto chunk =
      nodes_.Run(client_->GetChunkInfo(Sha256(Text('o').substr(0, client_->info().chunk_bytes))));
  EXPECT_FALSE(chunk->present);
}

TEST_P(AncestorTest, SettlingSucceedsIfTheAncestorHasChangedSinceTheListing) {
  Cut();
  Fill(kFar, 'f');
  Fill(kNear, 'n');
  Heal();
  ASSERT_NO_FATAL_FAILURE(ExpectAncestor('o'));
  const ListedConflict listed = Conflicts().back();
  for (const int seconds : {0, 0, 100}) {  // it is kept, released, and reclaimed
    Sleep(seconds * kSecond);
    EXPECT_EQ(nodes_.Run(SettleConflict(client_, Env(), listed, false)).value(), 0);
  }
  EXPECT_EQ(Count(keys::Tag::kInode), 2U);
}

TEST_P(AncestorTest, IsKnownWhereEditorsSaveByRename) {
  const auto rename = [this](Side side, const std::string& from, const std::string& to) {
    ASSERT_TRUE(
        nodes_.Run(vfs_[side]->Rename(kRootIno, from, kRootIno, to, RenameMode::kReplace)).ok());
  };
  const auto save_as_sed = [&](Side side, char letter) {
    const std::string temporary = std::string("sed") + letter;
    ASSERT_EQ(WriteFile(side, kRootIno, temporary, Text(letter)), 0);
    rename(side, temporary, "file");
  };
  const auto save_as_vim = [&](Side side, char letter) {
    rename(side, "file", "file~");
    Fill(side, letter);
    ASSERT_TRUE(nodes_.Run(vfs_[side]->Unlink(kRootIno, "file~")).ok());
  };
  save_as_sed(kNear, 'p');
  Sleep(kSecond);
  Cut();
  save_as_vim(kFar, 'a');
  Fill(kFar, 'b');
  save_as_sed(kFar, 'c');
  save_as_sed(kNear, 'm');
  save_as_vim(kNear, 'n');
  Heal();
  Sleep(100 * kSecond);
  ASSERT_EQ(Conflicts().size(), 1U);
  ExpectAncestor('p');
  EXPECT_EQ(Names(kFar).size(), 2U);
  EXPECT_EQ(Count(keys::Tag::kAncestor), 0U);
}

TEST_P(AncestorTest, IsKnownWhereOneSideWritesInPlaceAndTheOtherRenames) {
  Cut();
  Fill(kFar, 'a');
  ASSERT_EQ(WriteFile(kNear, kRootIno, "new", Text('n')), 0);
  ASSERT_TRUE(
      nodes_.Run(vfs_[kNear]->Rename(kRootIno, "new", kRootIno, "file", RenameMode::kReplace))
          .ok());
  Heal();
  ASSERT_EQ(Conflicts().size(), 1U);
  EXPECT_EQ(Conflicts().back().versions.size(), 2U);
  ExpectAncestor('o');
}

TEST_P(AncestorTest, IsWhatBothSidesHadLast) {
  Cut();
  Fill(kFar, 'a');
  Heal();
  EXPECT_TRUE(Conflicts().empty());
  EXPECT_EQ(Count(keys::Tag::kAncestor), 0u);
  Cut();
  Fill(kNear, 'n');
  Fill(kFar, 'b');
  Heal();
  ExpectAncestor('a');
  Cut();
  Fill(kFar, 'c');
  Fill(kNear, 'm');
  Heal();
  ExpectAncestor('b');
}

TEST_P(AncestorTest, IsKeptByAWriteThatFindsTheMajorityGone) {
  const Open open = OpenFile(kFar, "/file");
  Write(kFar, open, 0, "far");
  Cut();
  Close(kFar, open);
  Fill(kNear, 'n');
  Heal();
  ExpectAncestor('o');
}

TEST_P(AncestorTest, WaitsForSomebodyToResolveTheFile) {
  Cut();
  for (const char letter : {'a', 'b', 'c'}) {
    Fill(kFar, letter);
  }
  Fill(kNear, 'n');
  for (auto& vfs : vfs_) {  // their clients go on, and have references to drop
    (void)nodes_.Run(vfs->Stop());
  }
  Heal();
  EXPECT_EQ(Count(keys::Tag::kAncestor), 1u);
  VfsOptions options;
  options.is_shared = true;
  vfs_[kNear] = Vfs::Create(options, client_, Env());
  ASSERT_TRUE(nodes_.Run(vfs_[kNear]->Start(who_)).ok());
  Heal();
  ExpectAncestor('o');
}

INSTANTIATE_TEST_SUITE_P(Sizes, AncestorTest, ::testing::Values(3000, 20'000, 1'100'000));

}  // namespace
}  // namespace kvfs::fs
