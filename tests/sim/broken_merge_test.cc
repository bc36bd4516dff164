// One mount works without a quorum, and the link fails again when only some directories are merged.
#include <gtest/gtest.h>
#include <map>
#include <random>

#include "fs/fsck/fsck.h"
#include "fs/mount/tests/sides_test_support.h"
#include "tests/support/seeds.h"

namespace kvfs::fs {
namespace {

class BrokenMerge : public SidesTest, public ::testing::WithParamInterface<uint64_t> {
 protected:
  struct Name {
    Ino parent = 0;
    Bytes name;
    Ino ino = 0;
    bool is_directory = false;
  };
  using Tree = std::map<std::string, Name>;  // by path

  // Nodes merge only on request.
  BrokenMerge()
      : SidesTest(3, /*gossip=*/false, [](node::ClusterNodeOptions* options) {
          options->branches.merge_every_micros = 100'000 * kSecond;
          options->home.page_bytes = 1U << 20;
        }) {}

  // Every listed name must lead to its inode.
  Tree ReadTree(Side side, Ino directory = kRootIno, const std::string& path = "") {
    Tree tree;
    for (const std::string& name : NamesIn(side, directory, /*with_attrs=*/true)) {
      const auto node = nodes_.Run(vfs_[side]->Lookup(directory, name));
      if (!node.ok() || path.size() > 100) {
        ADD_FAILURE() << "side " << side << ": " << path << "/" << name << ": errno "
                      << (node.ok() ? ELOOP : node.error().value()) << log_;
        continue;
      }
      tree[path + "/" + name] = {directory, name, node->attr.ino, S_ISDIR(node->attr.mode)};
      if (S_ISDIR(node->attr.mode)) {
        tree.merge(ReadTree(side, node->attr.ino, path + "/" + name));
      }
    }
    return tree;
  }
  std::string Describe(Side side) {
    std::string text = Walk(side, "/lost+found") != 0 ? "/lost+found " : "";
    for (const auto& [path, name] : ReadTree(side)) {
      text += path + (name.is_directory ? "/ " : "=" + ReadFile(side, path) + " ");
    }
    return text;
  }
  Tree::value_type Pick(const Tree& tree) {
    return *std::next(tree.begin(), static_cast<int>(random_() % tree.size()));
  }
  Errno Remove(const Name& name) {
    return nodes_.Run(name.is_directory ? vfs_[kFar]->RemoveDirectory(name.parent, name.name)
                                        : vfs_[kFar]->Unlink(name.parent, name.name));
  }
  // Returns what it did.
  std::string Change(uint64_t kind) {
    const Tree tree = ReadTree(kFar);
    Tree directories = tree;
    std::erase_if(directories, [](const auto& one) { return !one.second.is_directory; });
    directories[""].ino = kRootIno;
    const auto [to_path, to] = Pick(directories);
    const std::string fresh = "n" + std::to_string(++changes_);
    Vfs& vfs = *vfs_[kFar];
    if (kind == 0 || tree.empty()) {
      paths_[nodes_.Run(vfs.MakeDirectory(to.ino, fresh, 0755, who_))->attr.ino] = fresh;
      return "mkdir " + to_path + "/" + fresh;
    }
    if (kind == 1) {
      EXPECT_EQ(WriteFile(kFar, to.ino, fresh, fresh), 0);
      return "create " + to_path + "/" + fresh;
    }
    const auto [path, from] = Pick(tree);
    const Errno done =
        kind > 2
            ? nodes_.Run(vfs.Rename(from.parent, from.name, to.ino, fresh, RenameMode::kReplace))
            : Remove(from);
    EXPECT_TRUE(done.ok() || done == EINVAL || done == ENOTEMPTY) << done.value() << log_;
    return !done.ok() ? "-" : kind > 2 ? "mv " + path + " " + to_path + "/" + fresh : "rm " + path;
  }
  void FillAndCut() {
    for (const uint64_t kind : {0, 0, 0, 1, 1, 1}) {
      log_ += "; " + Change(kind);
    }
    Sleep(2 * kSecond);
    Cut();
    log_ += "; cut";
  }
  std::multiset<Bytes> Contents(Side side) {
    std::multiset<Bytes> contents;
    for (const auto& [path, name] : ReadTree(side)) {
      if (!name.is_directory) {
        contents.insert(ReadFile(side, path));
      }
    }
    return contents;
  }
  // Puts a file, or a directory with one, under each name that is hidden from the near side.
  // Returns the contents of the files.
  std::multiset<Bytes> TakeHiddenNames() {
    std::multiset<Bytes> contents;
    Tree tree = ReadTree(kNear);
    tree[""] = {.ino = kRootIno, .is_directory = true};
    std::set<Ino> visited;  // a moved directory can have two paths
    for (const auto& [path, above] : tree) {
      if (!above.is_directory || !visited.insert(above.ino).second) {
        continue;
      }
      for (const auto& name : NamesIn(kNear, above.ino)) {
        if (tree.contains(path + "/" + name)) {
          continue;
        }
        log_ += "; take " + path + "/" + name;
        Ino parent = above.ino;
        if (random_() % 2 == 0) {
          const auto made = nodes_.Run(vfs_[kNear]->MakeDirectory(parent, name, 0755, who_));
          parent = made.ok() ? made->attr.ino : 0;
          log_ += "/";
        }
        EXPECT_EQ(WriteFile(kNear, parent, name, *contents.insert("near " + name)), 0) << log_;
      }
    }
    return contents;
  }
  void MergeSomeAndCut() {
    Mend();
    (void)nodes_.world().bus().Partition({nodes_.ClientId(kFar)});
    Sleep(3 * kSecond);
    for (const auto& [directory, name] : paths_) {
      if (random_() % 2 == 0) {
        for (int attempt = 0; !*nodes_.Run(client_->IsWhole(keys::DirectoryPk(directory)));
             ++attempt) {
          ASSERT_LT(attempt, 100);
          Sleep(kSecond / 10);
        }
        log_ += "; merge " + name;
      }
    }
    Mend();
    Cut();
  }
  void ExpectCleanFsck() {
    const auto report = nodes_.Run(CheckFilesystem(client_, Env(), {}, /*repair=*/false));
    ASSERT_TRUE(report.ok());
    for (const FsckProblem& problem : report->problems) {
      ADD_FAILURE() << problem.where << ": " << problem.text << log_;
    }
  }

  std::mt19937_64 random_{GetParam()};
  std::map<Ino, std::string> paths_{{kRootIno, "/"}};  // the first name of each directory
  int changes_ = 0;
  std::string log_;
};

TEST_P(BrokenMerge, ShowsOnlyUsableNamesAndEndsWithTheWritersTree) {
  FillAndCut();

  std::string expected;
  for (int round = 0; round < 2; ++round) {
    Sleep(3 * kSecond);
    for (int change = 0; change < 6; ++change) {
      log_ += "; " + Change(random_() % 5);
    }
    expected = Describe(kFar);
    MergeSomeAndCut();
    for (const int seconds : {3, 90}) {
      Sleep(seconds * kSecond);
      EXPECT_EQ(Describe(kNear).find("=E"), std::string::npos) << Describe(kNear) << log_;
      // After a second break, the writer's replica may have a provisional name (see the known
      // issues).
      ASSERT_TRUE(round > 0 || Describe(kFar) == expected) << log_;
    }
  }
  Heal();
  Sleep(100 * kSecond);
  ASSERT_EQ(Describe(kFar), expected) << log_;
  EXPECT_EQ(Describe(kNear), expected) << log_;
}

TEST_P(BrokenMerge, TakingHiddenNamesLosesNoFile) {
  FillAndCut();
  Sleep(3 * kSecond);
  for (int change = 0; change < 8; ++change) {
    log_ += "; " + Change(random_() % 5);
  }
  MergeSomeAndCut();
  Sleep(3 * kSecond);
  std::multiset<Bytes> expected = TakeHiddenNames();
  for (int change = 0; change < 4; ++change) {
    log_ += "; " + Change(random_() % 5);
  }
  expected.merge(Contents(kFar));

  Heal();
  Sleep(100 * kSecond);
  EXPECT_EQ(Contents(kNear), expected) << Describe(kNear) << log_;
  EXPECT_EQ(Describe(kFar), Describe(kNear)) << log_;
  ExpectCleanFsck();
}

TEST_P(BrokenMerge, RemovedTreeStaysRemoved) {
  FillAndCut();
  Sleep(3 * kSecond);
  for (int change = 0; change < 6; ++change) {
    log_ += "; " + Change(random_() % 5);
  }
  MergeSomeAndCut();
  Sleep(20 * kSecond);
  if (random_() % 2 == 0) {
    log_ += "; near reads " + Describe(kNear);
  }
  const Tree tree = ReadTree(kFar);
  for (auto entry = tree.rbegin(); entry != tree.rend(); ++entry) {
    ASSERT_EQ(Remove(entry->second).value(), 0) << entry->first << log_;
  }
  log_ += "; rm -r";
  MergeSomeAndCut();
  Sleep(20 * kSecond);

  Heal();
  Sleep(100 * kSecond);
  ASSERT_EQ(Describe(kFar), "") << log_;
  EXPECT_EQ(Describe(kNear), "") << log_;
  ExpectCleanFsck();
}

INSTANTIATE_TEST_SUITE_P(Seeds, BrokenMerge,
                         kvfs::test::SeedParameters(kvfs::test::IsLongRun() ? 500 : 15));
// Rare histories: a renamed file is read on the other side, one side's moves look like a cycle, a
// directory's new parent is merged last, old and new entries form a cycle, the resolver
// changes a renamed directory, it names a directory just before its removal arrives, and a
// directory's record gets siblings on a branch.
INSTANTIATE_TEST_SUITE_P(RareHistories, BrokenMerge,
                         ::testing::Values(385, 406, 449, 300, 311, 407, 273, 280, 289, 187, 337));

}  // namespace
}  // namespace kvfs::fs
