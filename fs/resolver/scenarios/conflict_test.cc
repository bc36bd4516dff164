// What becomes of changes on two sides of a broken network, pair by pair.
#include <gtest/gtest.h>

#include "fs/resolver/conflict_resolver.h"
#include "fs/model/names.h"
#include "fs/names/namespace.h"
#include "fs/admin/conflict_list.h"
#include "fs/resolver/scenarios/conflict_test_support.h"

namespace kvfs::fs {
namespace {

Bytes Big(char fill) { return Bytes(20'000, fill); }

class ConflictTest : public ::testing::Test {
 protected:
  ConflictTest() {
    ConflictSide first(1, {});
    EXPECT_EQ(first.Mkdir("/d"), 0);
    EXPECT_EQ(first.Mkdir("/e"), 0);
    EXPECT_EQ(first.Write("/d/f", "base"), 0);
    EXPECT_EQ(first.Write("/d/g", "other"), 0);
    EXPECT_EQ(first.Write("/d/big", Big('o')), 0);
    fork = std::make_unique<ConflictFork>(first.Contents());
  }
  ConflictSide& a() { return fork->a; }
  ConflictSide& b() { return fork->b; }
  // After merge and resolution, whichever side had the majority.
  ConflictSide::Tree Resolved() {
    ConflictSide::Tree trees[2];
    for (const bool a_is_trunk : {true, false}) {
      merged = fork->Merge(a_is_trunk);
      ResolveAll(merged.get());
      ExpectWhole(merged.get());
      trees[a_is_trunk] = merged->WholeTree();
      const testing::Contents once = merged->Contents();
      ResolveAll(merged.get());
      EXPECT_TRUE(once == merged->Contents()) << "resolved twice";
    }
    EXPECT_EQ(trees[0], trees[1]);
    return trees[1];
  }
  // The path of the only conflict copy of `name`; empty if there is none.
  static std::string CopyOf(const ConflictSide::Tree& tree, const std::string& path) {
    std::string found;
    for (const auto& [at, what] : tree) {
      if (at.starts_with(path + ".conflict-")) {
        EXPECT_TRUE(found.empty()) << at << " and " << found;
        found = at;
      }
    }
    return found;
  }
  std::unique_ptr<ConflictFork> fork;
  std::unique_ptr<ConflictSide> merged;
};

TEST_F(ConflictTest, TwoContentsAreBothKept) {
  for (const bool is_big : {false, true}) {
    const std::string path = is_big ? "/d/big" : "/d/f";
    ASSERT_EQ(a().Write(path, is_big ? Big('a') : "from a"), 0);
    ASSERT_EQ(b().Write(path, is_big ? Big('b') : "from b"), 0);
  }
  const auto tree = Resolved();
  for (const bool is_big : {false, true}) {
    const std::string path = is_big ? "/d/big" : "/d/f";
    const std::string copy = CopyOf(tree, path);
    ASSERT_NE(copy, "");
    // The second clock is ahead.
    EXPECT_EQ(tree.at(path), "file " + (is_big ? Big('b') : Bytes("from b")));
    EXPECT_EQ(tree.at(copy), "file " + (is_big ? Big('a') : Bytes("from a")));
    auto origin =
        merged->vfs.Await(merged->vfs->GetXattr(merged->vfs.Walk(copy), "user.kvfs.conflict"));
    ASSERT_TRUE(origin.ok());
    EXPECT_NE(origin->find("inode=" + std::to_string(merged->vfs.Walk(path))), Bytes::npos);
  }
}

TEST_F(ConflictTest, ContentAgainstAttributesIsNoConflict) {
  ASSERT_EQ(a().Write("/d/f", "from a"), 0);
  ASSERT_EQ(b().Chmod("/d/f", 0600), 0);
  ASSERT_EQ(a().Chmod("/d/big", 0600), 0);
  ASSERT_EQ(b().Write("/d/big", Big('b')), 0);
  const auto tree = Resolved();
  EXPECT_EQ(tree.size(), fork->a.WholeTree().size());
  EXPECT_EQ(tree.at("/d/f"), "file from a");
  EXPECT_EQ(tree.at("/d/big"), "file " + Big('b'));
  for (const char* path : {"/d/f", "/d/big"}) {
    auto attr = merged->vfs.Await(merged->vfs->GetAttr(merged->vfs.Walk(path)));
    EXPECT_EQ(attr->mode & 07777, 0600u);
  }
}

TEST_F(ConflictTest, PermissionsSetOnBothSidesLoseSuid) {
  ASSERT_EQ(a().Chmod("/d/f", 04755), 0);
  ASSERT_EQ(b().Chmod("/d/f", 06711), 0);
  Resolved();
  auto attr = merged->vfs.Await(merged->vfs->GetAttr(merged->vfs.Walk("/d/f")));
  EXPECT_EQ(attr->mode & 07777, 0711u);
}

TEST_F(ConflictTest, TwoFilesOfOneName) {
  ASSERT_EQ(a().Write("/d/new.txt", "from a"), 0);
  ASSERT_EQ(b().Write("/d/new.txt", "from b"), 0);
  const auto tree = Resolved();
  const std::string copy = CopyOf(tree, "/d/new");
  EXPECT_EQ(tree.at("/d/new.txt"), "file from b");
  ASSERT_NE(copy, "");
  EXPECT_TRUE(copy.ends_with(".txt"));
  EXPECT_EQ(tree.at(copy), "file from a");
  auto origin =
      merged->vfs.Await(merged->vfs->GetXattr(merged->vfs.Walk(copy), "user.kvfs.conflict"));
  ASSERT_TRUE(origin.ok());
  EXPECT_NE(origin->find("inode=" + std::to_string(merged->vfs.Walk("/d/new.txt"))), Bytes::npos);
  auto listed = merged->vfs.Await(
      ListConflicts(merged->vfs.store().client(), merged->vfs.store().env(), "/d/new.txt", 10));
  ASSERT_TRUE(listed.ok());
  ASSERT_EQ(listed->size(), 1u);
  EXPECT_EQ(listed->front().kind, "name");
  ASSERT_EQ(listed->front().versions.size(), 2u);
  EXPECT_EQ(listed->front().versions[1].path, copy);
  EXPECT_TRUE(listed->front().versions[1].is_there);
  EXPECT_EQ(listed->front().versions[1].size, 6u);
  EXPECT_TRUE(merged->vfs
                  .Await(SettleConflict(merged->vfs.store().client(), merged->vfs.store().env(),
                                        listed->front(), /*newest=*/true))
                  .ok());
  EXPECT_EQ(CopyOf(merged->WholeTree(), "/d/new"), "");
  EXPECT_EQ(merged->Read("/d/new.txt"), "from b");
  ExpectWhole(merged.get());
}

TEST_F(ConflictTest, TwoDirectoriesOfOneNameBecomeOne) {
  for (ConflictSide* side : {&a(), &b()}) {
    const std::string who = side == &a() ? "a" : "b";
    ASSERT_EQ(side->Mkdir("/d/sub"), 0);
    ASSERT_EQ(side->Mkdir("/d/sub/deep"), 0);
    ASSERT_EQ(side->Write("/d/sub/of-" + who, who), 0);
    ASSERT_EQ(side->Write("/d/sub/both", "both " + who), 0);
    ASSERT_EQ(side->Write("/d/sub/deep/of-" + who, who), 0);
  }
  const auto tree = Resolved();
  EXPECT_EQ(CopyOf(tree, "/d/sub"), "");
  EXPECT_EQ(tree.at("/d/sub/of-a"), "file a");
  EXPECT_EQ(tree.at("/d/sub/of-b"), "file b");
  EXPECT_EQ(tree.at("/d/sub/deep/of-a"), "file a");
  EXPECT_EQ(tree.at("/d/sub/deep/of-b"), "file b");
  ASSERT_NE(CopyOf(tree, "/d/sub/both"), "");
}

// A side that has resolved the name by itself can write it again after its inode was removed.
TEST_F(ConflictTest, VersionOfNameWhoseDirectoryWasRemovedIsDropped) {
  ASSERT_EQ(a().Mkdir("/d/new"), 0);
  ASSERT_EQ(a().Write("/d/new/in", "kept"), 0);
  ASSERT_EQ(b().Mkdir("/d/new"), 0);
  const Ino gone = b().vfs.Walk("/d/new");
  ChangeSet changes;
  for (const Bytes& ck : {keys::Self(), keys::Alive(), keys::Times()}) {
    changes.Erase(gone, ck);
  }
  const client::ItemKey self{keys::DirectoryPk(gone), keys::Self()};
  changes.Put(gone, keys::Grave(), (*b().vfs.Await(b().vfs.store().client()->Get(self)))->value());
  changes.PutWork(gone,
                  keys::Work(keys::WorkKind::kGrave, {.ino = gone, .home = gone}, INT64_MAX / 2));
  ASSERT_TRUE(b().vfs.Await(changes.Commit(b().vfs.store().client())).ok());
  const auto tree = Resolved();
  EXPECT_EQ(tree.at("/d/new/in"), "file kept");
  EXPECT_EQ(CopyOf(tree, "/d/new"), "");
}

TEST_F(ConflictTest, ADirectoryKeepsTheNameAgainstAFile) {
  ASSERT_EQ(a().Mkdir("/d/n"), 0);
  ASSERT_EQ(a().Write("/d/n/in", "x"), 0);
  ASSERT_EQ(b().Write("/d/n", "file of b"), 0);
  const auto tree = Resolved();
  EXPECT_EQ(tree.at("/d/n"), "dir");
  EXPECT_EQ(tree.at("/d/n/in"), "file x");
  EXPECT_EQ(tree.at(CopyOf(tree, "/d/n")), "file file of b");
}

TEST_F(ConflictTest, AnEditWinsOverADelete) {
  ASSERT_EQ(a().Unlink("/d/f"), 0);
  ASSERT_EQ(b().Write("/d/f", "edited"), 0);
  ASSERT_EQ(a().Write("/d/g", "edited too"), 0);
  ASSERT_EQ(b().Unlink("/d/g"), 0);
  ASSERT_EQ(a().Unlink("/d/big"), 0);
  ASSERT_EQ(b().Chmod("/d/big", 0600), 0);
  const auto tree = Resolved();
  EXPECT_EQ(tree.at("/d/f"), "file edited");
  EXPECT_EQ(tree.at("/d/g"), "file edited too");
  EXPECT_EQ(tree.at("/d/big"), "file " + Big('o'));
}

// The access time goes to the disk a while after the read, and may be on the way when the file
// goes.
TEST_F(ConflictTest, AReadDoesNotWinOverADelete) {
  testing::LocalFsStore& store = b().vfs.store();
  Namespace names({.policy = PolicyOf(MountKind::kQuorum)}, store.client(), store.env(), nullptr);
  for (const char* path : {"/d/f", "/d/big"}) {
    const InodeRef file{.ino = b().vfs.Walk(path), .home = b().vfs.Walk("/d")};
    const ReadTime now{.wall = WallTime(store.env().clock), .hybrid = store.client()->Now()};
    ASSERT_TRUE(b().vfs.Await(names.TouchAtimeAt(file, now)).ok());
    ASSERT_EQ(a().Unlink(path), 0);
  }
  const auto tree = Resolved();
  EXPECT_FALSE(tree.contains("/d/f"));
  EXPECT_FALSE(tree.contains("/d/big"));
  EXPECT_TRUE(tree.contains("/d/g"));
}

// Two sides have both resolved an edit against a delete, which writes the name again. Then one of
// them deletes the file.
TEST_F(ConflictTest, ADeleteTakesNamesThatWereWrittenAgain) {
  ConflictSide base(1, fork->base());
  ASSERT_EQ(base.Rename("/d/f", "/e/f"), 0);
  fork = std::make_unique<ConflictFork>(base.Contents());
  ASSERT_EQ(a().Unlink("/e/f"), 0);
  ASSERT_EQ(b().Write("/e/f", "edited"), 0);
  const testing::Contents unresolved = fork->Merge()->vfs.store().memory().Contents();
  ConflictSide one(5, unresolved), two(6, unresolved);
  for (ConflictSide* side : {&one, &two}) {
    ResolveAll(side);
    ASSERT_EQ(side->Read("/e/f"), "edited");
  }
  ASSERT_EQ(two.Unlink("/e/f"), 0);
  ConflictSide last(7, testing::MergeContents(unresolved, one.Contents(), two.Contents(),
                                              [](ByteView) { return true; }));
  ResolveAll(&last);
  EXPECT_TRUE(last.vfs.Fsck().problems.empty());
  EXPECT_EQ(last.Read("/e/f"), "(none)");
}

TEST_F(ConflictTest, ACreateInsideWinsOverRemovingTheTree) {
  for (const bool a_removes : {true, false}) {
    ConflictSide& remover = a_removes ? a() : b();
    ConflictSide& creator = a_removes ? b() : a();
    ASSERT_EQ(remover.RemoveTree(a_removes ? "/d" : "/e"), 0);
    ASSERT_EQ(creator.Write(a_removes ? "/d/new" : "/e/new", "kept"), 0);
  }
  const auto tree = Resolved();
  EXPECT_EQ(tree.at("/d/new"), "file kept");
  EXPECT_EQ(tree.at("/e/new"), "file kept");
  EXPECT_FALSE(tree.contains("/d/f"));
}

TEST_F(ConflictTest, DirectoryThatComesBackIsUnitedWithTheOneMadeInItsPlace) {
  ConflictSide base(9, fork->base());  // its inode numbers lose, and those of /d win
  ASSERT_EQ(base.Mkdir("/d/sub"), 0);
  fork = std::make_unique<ConflictFork>(base.Contents());
  ASSERT_EQ(a().RemoveTree("/d"), 0);
  ASSERT_EQ(a().Mkdir("/d"), 0);
  ASSERT_EQ(a().Mkdir("/d/sub"), 0);
  ASSERT_EQ(a().Write("/d/sub/of-a", "a"), 0);
  ASSERT_EQ(b().Write("/d/sub/of-b", "b"), 0);
  ASSERT_EQ(b().Write("/d/new", "b"), 0);
  const auto tree = Resolved();
  EXPECT_EQ(CopyOf(tree, "/d"), "");
  EXPECT_EQ(CopyOf(tree, "/d/sub"), "");
  EXPECT_TRUE(tree.contains("/d/sub/of-a"));
  EXPECT_TRUE(tree.contains("/d/sub/of-b"));
  EXPECT_TRUE(tree.contains("/d/new"));
  EXPECT_FALSE(tree.contains("/d/f"));
}

TEST_F(ConflictTest, RemovedAncestorsComeBackToo) {
  for (const char* path : {"/d/1", "/d/1/2", "/d/1/2/3"}) {
    ConflictSide base(1, fork->base());
    ASSERT_EQ(base.Mkdir(path), 0);
    fork = std::make_unique<ConflictFork>(base.Contents());
  }
  ASSERT_EQ(a().RemoveTree("/d"), 0);
  ASSERT_EQ(b().Write("/d/1/2/3/f", "kept"), 0);
  const auto tree = Resolved();
  EXPECT_EQ(tree.at("/d/1/2/3/f"), "file kept");
}

TEST_F(ConflictTest, ARenameOnBothSidesKeepsBothNames) {
  ASSERT_EQ(a().Rename("/d/f", "/d/f-a"), 0);
  ASSERT_EQ(b().Rename("/d/f", "/e/f-b"), 0);
  const auto tree = Resolved();
  EXPECT_EQ(tree.at("/d/f-a"), "file base");
  EXPECT_EQ(tree.at("/e/f-b"), "file base");
  EXPECT_FALSE(tree.contains("/d/f"));
}

TEST_F(ConflictTest, ARenameAgainstAnEdit) {
  ASSERT_EQ(a().Rename("/d/f", "/e/moved"), 0);
  ASSERT_EQ(b().Write("/d/f", "edited"), 0);
  const auto tree = Resolved();
  EXPECT_EQ(tree.at("/e/moved"), "file edited");
  EXPECT_FALSE(tree.contains("/d/f"));
}

TEST_F(ConflictTest, ARenameOverAFileThatWasEdited) {
  ASSERT_EQ(a().Rename("/d/g", "/d/f"), 0);
  ASSERT_EQ(b().Write("/d/f", "edited"), 0);
  const auto tree = Resolved();
  EXPECT_EQ(tree.at("/d/f"), "file other");
  EXPECT_EQ(tree.at(CopyOf(tree, "/d/f")), "file edited");
}

TEST_F(ConflictTest, DirectoriesMovedToTwoPlaces) {
  ASSERT_EQ(a().Rename("/e", "/d/e-a"), 0);
  ASSERT_EQ(b().Rename("/e", "/d/e-b"), 0);
  const auto tree = Resolved();
  EXPECT_EQ(tree.contains("/d/e-a"), false);
  EXPECT_EQ(tree.contains("/d/e-b"), true);
}

// (The simulator found the conflict name that it got there to lead nowhere.)
TEST_F(ConflictTest, ADirectoryThatIsElsewhereLeavesTheNameToAnother) {
  ConflictSide base(1, fork->base());
  for (const char* path : {"/d/1", "/d/2", "/d/3"}) {
    ASSERT_EQ(base.Mkdir(path), 0);
    ASSERT_EQ(base.Write(std::string(path) + "/in", path), 0);
  }
  fork = std::make_unique<ConflictFork>(base.Contents());
  ASSERT_EQ(a().Rename("/d/1", "/e/c"), 0);  // of a smaller number than what has the name, and
  ASSERT_EQ(a().Rename("/d/3", "/e/d"), 0);  // of a greater one
  ASSERT_EQ(b().Mkdir("/e/c"), 0);
  ASSERT_EQ(b().Write("/e/c/in", "new"), 0);
  ASSERT_EQ(b().Rename("/d/2", "/e/d"), 0);
  ASSERT_EQ(b().Rename("/d/1", "/d/x"), 0);
  ASSERT_EQ(b().Rename("/d/3", "/d/y"), 0);  // later than on the other side
  const auto tree = Resolved();
  EXPECT_EQ(tree.at("/e/c/in"), "file new");
  EXPECT_EQ(tree.at("/e/d/in"), "file /d/2");
  EXPECT_EQ(tree.at("/d/x/in"), "file /d/1");
  EXPECT_EQ(tree.at("/d/y/in"), "file /d/3");
  EXPECT_EQ(CopyOf(tree, "/e/c") + CopyOf(tree, "/e/d"), "");
}

// (The simulator found a directory under two names, and below itself.)
TEST_F(ConflictTest, ADirectoryHasOneNameAlsoWhereItsRecordComesLater) {
  ConflictSide base(1, fork->base());
  for (const char* path : {"/one", "/two"}) {
    ASSERT_EQ(base.Mkdir(path), 0);
    ASSERT_EQ(base.Write(std::string(path) + "/in", path), 0);
  }
  fork = std::make_unique<ConflictFork>(base.Contents());
  ASSERT_EQ(a().Rename("/one", "/d/c"), 0);
  ASSERT_EQ(b().Rename("/two", "/d/c"), 0);
  const Bytes later = keys::DirectoryPk(b().vfs.Walk("/d/c"));
  const testing::Contents branch = b().Contents();
  ConflictSide early(4, testing::MergeContents(fork->base(), a().Contents(), branch,
                                               [&](ByteView pk) { return pk != later; }));
  ASSERT_TRUE(early.vfs.Await(early.vfs->RunWorkNow()).ok());
  EXPECT_EQ(early.vfs.Walk("/two"), 0u);
  ConflictSide all(5, testing::MergeContents(
                          fork->base(), early.Contents(), branch,
                          [&](ByteView pk) { return pk == later; }, false));
  ResolveAll(&all);
  ExpectWhole(&all);
  const auto tree = all.WholeTree();
  for (const char* content : {"file /one", "file /two"}) {
    EXPECT_EQ(std::count_if(tree.begin(), tree.end(),
                            [&](const auto& file) { return file.second == content; }),
              1);
  }
}

// (The simulator found a directory under two names, of which its record knew one.)
TEST_F(ConflictTest, WhatIsMovedByANameThatItsRecordHasLeftIsLookedAtAgain) {
  ConflictSide base(1, fork->base());
  for (const char* path : {"/from", "/from/dir", "/first", "/second"}) {
    ASSERT_EQ(base.Mkdir(path), 0);
  }
  ASSERT_EQ(base.Rename("/d/g", "/from/file"), 0);
  fork = std::make_unique<ConflictFork>(base.Contents());
  const std::set<Bytes> records = {keys::DirectoryPk(b().vfs.Walk("/from/dir")),
                                   keys::DirectoryPk(b().vfs.Walk("/d"))};
  ASSERT_EQ(b().Rename("/from/dir", "/first/dir"), 0);
  ASSERT_EQ(b().Rename("/from/file", "/first/file"), 0);
  const testing::Contents branch = b().Contents();
  const auto is_record = [&](ByteView pk) { return records.contains(Bytes(pk)); };
  ConflictSide early(4, testing::MergeContents(fork->base(), a().Contents(), branch, is_record));
  ASSERT_EQ(early.Rename("/from/dir", "/second/dir"), 0);
  ASSERT_EQ(early.Rename("/from/file", "/second/file"), 0);
  ConflictSide all(5, testing::MergeContents(fork->base(), early.Contents(), branch,
                                             std::not_fn(is_record), false));
  ResolveAll(&all);
  ExpectWhole(&all);
  EXPECT_EQ(all.TreeBelow("/first"), (ConflictSide::Tree{{"/first/file", "file other"}}));
  EXPECT_EQ(all.TreeBelow("/second").size(), 2u);
}

TEST_F(ConflictTest, DirectoriesMovedIntoEachOther) {
  ASSERT_EQ(a().Rename("/e", "/d/e"), 0);
  ASSERT_EQ(b().Rename("/d", "/e/d"), 0);
  const auto tree = Resolved();
  std::set<std::string> contents;
  for (const auto& [path, what] : tree) {
    contents.insert(what);
  }
  EXPECT_TRUE(contents.contains("file base"));
}

TEST_F(ConflictTest, LinksOfBothSidesStay) {
  ASSERT_EQ(a().Link("/d/f", "/e/by-a"), 0);
  ASSERT_EQ(b().Link("/d/f", "/d/by-b"), 0);
  ASSERT_EQ(a().Unlink("/d/f"), 0);
  const auto tree = Resolved();
  EXPECT_EQ(tree.at("/e/by-a"), "file base");
  EXPECT_EQ(tree.at("/d/by-b"), "file base");
  EXPECT_FALSE(tree.contains("/d/f"));
}

TEST_F(ConflictTest, ReadersSeeTheWinnerBeforeItIsWrittenDown) {
  ASSERT_EQ(a().Write("/d/f", "from a"), 0);
  ASSERT_EQ(b().Write("/d/f", "from b, longer"), 0);
  ASSERT_EQ(b().Chmod("/d/f", 0600), 0);
  ASSERT_EQ(a().Chmod("/d/f", 0640), 0);
  merged = fork->Merge();
  merged->vfs.store().memory().FailApply(Status::Unavailable("no majority"));
  EXPECT_EQ(merged->Read("/d/f"), "from b, longer");
  EXPECT_NE(merged->Write("/d/f", "lost?"), 0);  // not over versions that nobody has looked at
  merged->vfs.store().memory().FailApply(Status::Ok());
  EXPECT_EQ(merged->Write("/d/f", "newest"), 0);
  ResolveAll(merged.get());
  ExpectWhole(merged.get());
  const auto tree = merged->WholeTree();
  EXPECT_EQ(tree.at("/d/f"), "file newest");
  EXPECT_EQ(tree.at(CopyOf(tree, "/d/f")), "file from a");
}

// Says that it is done once more than it is, as where another version comes meanwhile.
class TooEarly final : public ConflictHandler {
 public:
  explicit TooEarly(ConflictHandler* real) : real_(real) {}
  Task<Errno> ResolveInode(InodeRef ref) override {
    return first_++ == 0 ? Done() : real_->ResolveInode(ref);
  }
  Task<Errno> ResolveEntry(Ino directory, Bytes ck) override {
    return first_++ == 0 ? Done() : real_->ResolveEntry(directory, std::move(ck));
  }
  Task<FsResult<InodeRef>> CopyOf(InodeRef original, LostContent lost) override {
    return real_->CopyOf(original, std::move(lost));
  }

 private:
  static Task<Errno> Done() { co_return Errno(); }

  ConflictHandler* const real_;
  int first_ = 0;
};

TEST_F(ConflictTest, AVersionMayComeWhileOthersAreResolved) {
  ASSERT_EQ(a().Mkdir("/d/from-a"), 0);
  ASSERT_EQ(b().Mkdir("/d/from-b"), 0);
  ASSERT_EQ(a().Write("/d/name", "a"), 0);
  ASSERT_EQ(b().Write("/d/name", "b"), 0);
  merged = fork->Merge();
  testing::LocalFsStore& store = merged->vfs.store();
  ConflictResolver resolver(store.client(), store.env(), nullptr);
  const InodeRef root{.ino = kRootIno, .home = kRootIno};
  Namespace names({.policy = PolicyOf(MountKind::kQuorum)}, store.client(), store.env(), nullptr);
  const auto directory = store.Await(names.Lookup(root, "d"));
  ASSERT_TRUE(directory.ok());
  TooEarly for_directory(&resolver);
  names.SetConflictHandler(&for_directory);
  EXPECT_TRUE(store.Await(names.MakeDirectory(directory->ref, "new", 0755, {})).ok());
  TooEarly for_name(&resolver);
  names.SetConflictHandler(&for_name);
  EXPECT_TRUE(store.Await(names.Unlink(directory->ref, "name")).ok());
}

}  // namespace
}  // namespace kvfs::fs
