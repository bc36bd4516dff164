// A merge breaks between an entry and its inode, and the side that cannot see the name uses it.
#include <gtest/gtest.h>

#include <set>
#include <string>
#include <tuple>

#include "fs/fsck/fsck.h"
#include "fs/model/names.h"
#include "fs/subtrees/tree_cloner.h"
#include "tests/sim/partial_merge_test_support.h"

namespace kvfs::fs {
namespace {

// How the near side makes /top/it.
enum class NameUse : uint8_t { kMkdir, kCreate, kLink, kRenameFile, kRenameDirectory };
// What the far side does to its /top/it after the merge has broken.
enum class Afterwards : uint8_t { kKeep, kChange, kRename, kRemove };

// Each side's /top/it is a file with the name of the side in it, or a directory with such a file.
class HiddenName : public PartialMergeTest {
 protected:
  using Files = std::multiset<std::string>;  // "path=content"; conflict names end in "~"

  Ino Mkdir(Side side, Ino parent, const Bytes& name) {
    const auto made = nodes_.Run(vfs_[side]->MakeDirectory(parent, name, 0755, who_));
    EXPECT_TRUE(made.ok()) << made.error().value();
    return made.ok() ? made->attr.ino : 0;
  }
  void Move(Side side, Ino from, const Bytes& name, Ino to, const Bytes& new_name) {
    EXPECT_EQ(
        nodes_.Run(vfs_[side]->Rename(from, name, to, new_name, RenameMode::kReplace)).value(), 0);
  }
  void Remove(Side side, bool is_directory) {
    Vfs& vfs = *vfs_[side];
    if (is_directory) {
      EXPECT_TRUE(
          nodes_.Run(vfs.Unlink(Walk(side, "/top/it"), side == kFar ? "far" : "near")).ok());
    }
    EXPECT_EQ(
        nodes_.Run(is_directory ? vfs.RemoveDirectory(top_, "it") : vfs.Unlink(top_, "it")).value(),
        0);
  }

  void Separate() {
    EXPECT_NE(Walk(kFar, "/top"), 0U);
    EXPECT_NE(Walk(kFar, "/birth"), 0U);
    Sleep(2 * kSecond);
    Cut();
    Sleep(3 * kSecond);
  }
  // Returns the directory whose key holds the inode.
  Ino MakeFar(bool is_directory) {
    const Ino home = is_directory ? Mkdir(kFar, top_, "it") : birth_;
    EXPECT_EQ(WriteFile(kFar, home, "far", "far"), 0);
    if (!is_directory) {
      Move(kFar, birth_, "far", top_, "it");
    }
    return home;
  }
  // Returns whether it has made a directory.
  bool MakeNear(NameUse use) {
    const bool is_directory = use == NameUse::kMkdir || use == NameUse::kRenameDirectory;
    const Bytes name = use == NameUse::kMkdir || use == NameUse::kCreate ? "it" : "temporary";
    EXPECT_EQ(is_directory ? WriteFile(kNear, Mkdir(kNear, top_, name), "near", "near")
                           : WriteFile(kNear, top_, name, "near"),
              0);
    if (use == NameUse::kLink) {
      EXPECT_TRUE(nodes_.Run(vfs_[kNear]->Link(Walk(kNear, "/top/" + name), top_, "it")).ok());
      EXPECT_TRUE(nodes_.Run(vfs_[kNear]->Unlink(top_, name)).ok());
    } else if (name != "it") {
      Move(kNear, top_, name, top_, "it");
    }
    return is_directory;
  }

  Files FilesBelow(Side side, const std::string& path = "", const std::string& shown = "") {
    Files files;
    const Ino directory = Walk(side, path);
    for (const std::string& name : NamesIn(side, directory, /*with_attrs=*/true)) {
      const auto node = nodes_.Run(vfs_[side]->Lookup(directory, name));
      const std::string label =
          shown + "/" + (IsConflictName(name) ? name.substr(0, name.find('.')) + "~" : name);
      if (node.ok() && S_ISDIR(node->attr.mode)) {
        files.merge(FilesBelow(side, path + "/" + name, label));
      } else {
        files.insert(label + "=" + (node.ok() ? ReadFile(side, path + "/" + name) : "error"));
      }
    }
    return files;
  }
  static std::string FileOf(const std::string& side, bool is_directory,
                            const std::string& name = "it") {
    return "/top/" + name + (is_directory ? "/" + side : "") + "=" + side;
  }
  // Two directories are united. Otherwise a directory keeps the name, or else the later file.
  static Files Contested(bool is_near_directory, bool is_far_directory, bool is_far_later) {
    const bool near_stays = is_near_directory || (!is_far_directory && !is_far_later);
    return {FileOf("near", is_near_directory, near_stays ? "it" : "it~"),
            FileOf("far", is_far_directory, is_far_directory || !near_stays ? "it" : "it~")};
  }

  void ExpectAfterHealing(const Files& expected) {
    Heal();
    Sleep(100 * kSecond);
    const auto report = nodes_.Run(CheckFilesystem(client_, Env(), {}, /*repair=*/false));
    ASSERT_TRUE(report.ok());
    for (const FsckProblem& problem : report->problems) {
      ADD_FAILURE() << KindName(problem.kind) << " " << problem.where << ": " << problem.text;
    }
    EXPECT_EQ(FilesBelow(kNear), expected);
    EXPECT_EQ(FilesBelow(kFar), expected);
    EXPECT_LE(NamesIn(kNear, top_).size(), expected.size());
  }

  const Ino top_ = Mkdir(kNear, kRootIno, "top");
  const Ino birth_ = Mkdir(kNear, kRootIno, "birth");
};

TEST_F(HiddenName, ContestedNameCanBeWrittenWithoutTheOtherSidesChunks) {
  Separate();
  EXPECT_EQ(WriteFile(kNear, top_, "it", Chunks("n")), 0);
  EXPECT_EQ(WriteFile(kFar, top_, "it", Chunks("f")), 0);
  MergeOnly(top_);
  ASSERT_FALSE(Holders('n').contains(3));

  const int64_t began = Now();
  EXPECT_EQ(WriteFile(kFar, top_, "it", "far"), 0);
  EXPECT_LT(Now() - began, 5 * kSecond);
  EXPECT_EQ(NamesIn(kFar, top_).size(), 2U);
  ExpectAfterHealing({"/top/it=far", "/top/it~=" + Chunks("n")});
}

TEST_F(HiddenName, CanBeTheTargetOfAClone) {
  Separate();
  MakeFar(/*is_directory=*/true);
  MergeOnly(top_);
  EXPECT_EQ(WriteFile(kNear, top_, "source", "near"), 0);
  CloneProgress progress;
  TreeCloner cloner({.policy = PolicyOf(MountKind::kQuorum)}, client_, Env(), /*contents=*/nullptr,
                    &progress);
  const InodeRef source{.ino = Walk(kNear, "/top/source"), .home = top_};
  EXPECT_EQ(nodes_.Run(cloner.Clone(source, {.ino = top_, .home = top_}, "it")).value(), 0);
  ExpectAfterHealing({"/top/source=near", "/top/it~=near", "/top/it/far=far"});
}

class HiddenNameAhead
    : public HiddenName,
      public ::testing::WithParamInterface<std::tuple<bool, NameUse, Afterwards>> {};

TEST_P(HiddenNameAhead, CanBeUsedAndIsContestedWhenItsInodeArrives) {
  const auto [is_far_directory, use, afterwards] = GetParam();
  Separate();
  const Ino home = MakeFar(is_far_directory);
  MergeOnly(top_);
  ASSERT_EQ(NamesIn(kNear, top_).size(), 1U);
  ASSERT_EQ(Walk(kNear, "/top/it"), 0U);

  const bool is_near_directory = MakeNear(use);
  Files expected{FileOf("near", is_near_directory)};
  Sleep(20 * kSecond);
  EXPECT_EQ(FilesBelow(kNear), expected);
  EXPECT_EQ(FilesBelow(kFar), Files{FileOf("far", is_far_directory)});

  if (afterwards == Afterwards::kRemove) {
    Remove(kFar, is_far_directory);
  } else if (afterwards == Afterwards::kRename) {
    Move(kFar, top_, "it", top_, "renamed");
    expected.insert(FileOf("far", is_far_directory, "renamed"));
  } else {
    if (afterwards == Afterwards::kChange) {
      EXPECT_EQ(
          WriteFile(kFar, is_far_directory ? home : top_, is_far_directory ? "far" : "it", "far"),
          0);
    }
    expected = Contested(is_near_directory, is_far_directory, afterwards == Afterwards::kChange);
  }
  ExpectAfterHealing(expected);
}

auto AllNameUses() {
  return ::testing::Values(NameUse::kMkdir, NameUse::kCreate, NameUse::kLink, NameUse::kRenameFile,
                           NameUse::kRenameDirectory);
}

INSTANTIATE_TEST_SUITE_P(
    All, HiddenNameAhead,
    ::testing::Combine(::testing::Bool(), AllNameUses(),
                       ::testing::Values(Afterwards::kKeep, Afterwards::kChange,
                                         Afterwards::kRename, Afterwards::kRemove)));

class HiddenNameUse : public HiddenName,
                      public ::testing::WithParamInterface<std::tuple<bool, NameUse>> {
 protected:
  // Returns whether the near side's is a directory.
  bool MakeBothAndMergeTheEntries() {
    Separate();
    const bool is_directory = MakeNear(use_);
    Sleep(kSecond);
    MakeFar(is_far_directory_);
    MergeOnly(top_);
    return is_directory;
  }

  const bool is_far_directory_ = std::get<bool>(GetParam());
  const NameUse use_ = std::get<NameUse>(GetParam());
};

TEST_P(HiddenNameUse, OwnNameStaysVisible) {
  const bool is_directory = MakeBothAndMergeTheEntries();
  EXPECT_EQ(FilesBelow(kNear), Files{FileOf("near", is_directory)});
  ExpectAfterHealing(Contested(is_directory, is_far_directory_, /*is_far_later=*/true));
}

TEST_P(HiddenNameUse, OwnNameCanBeRemoved) {
  Remove(kNear, MakeBothAndMergeTheEntries());
  EXPECT_EQ(FilesBelow(kNear), Files());
  ExpectAfterHealing({FileOf("far", is_far_directory_)});
}

TEST_P(HiddenNameUse, OwnNameCanBeRenamed) {
  const bool is_directory = MakeBothAndMergeTheEntries();
  Move(kNear, top_, "it", top_, "renamed");
  // The far mount returns last. Otherwise it may unite the two before it learns of the rename.
  Mend();
  (void)nodes_.world().bus().Partition({nodes_.ClientId(kFar)});
  Sleep(10 * kSecond);
  ExpectAfterHealing({FileOf("near", is_directory, "renamed"), FileOf("far", is_far_directory_)});
}

TEST_P(HiddenNameUse, NameOfARemovedInodeCanBeUsed) {
  Walk(kFar, "/top");
  Walk(kFar, "/birth");
  const Ino home = MakeFar(is_far_directory_);
  Separate();
  Remove(kFar, is_far_directory_);
  MergeOnly(home);
  ASSERT_EQ(Walk(kNear, "/top/it"), 0U);
  ExpectAfterHealing({FileOf("near", MakeNear(use_))});
}

TEST_P(HiddenNameUse, SecondBrokenMergeHidesNothingFromItsWriter) {
  Separate();
  MakeFar(is_far_directory_);
  MergeOnly(top_);
  const bool is_directory = MakeNear(use_);
  MergeOnly(top_);
  EXPECT_TRUE(std::ranges::any_of(FilesBelow(kFar),
                                  [](const std::string& file) { return file.ends_with("=far"); }));
  ExpectAfterHealing(Contested(is_directory, is_far_directory_, /*is_far_later=*/false));
}

INSTANTIATE_TEST_SUITE_P(All, HiddenNameUse, ::testing::Combine(::testing::Bool(), AllNameUses()));

}  // namespace
}  // namespace kvfs::fs
