// Two sides move, link, copy and remove the same few inodes, and merge several times. Unlike in
// conflict_model_test.cc, most operations collide, and different files can have equal content.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <random>
#include "fs/resolver/scenarios/conflict_test_support.h"
#include "kvcore/model/keys.h"
#include "tests/support/seeds.h"

namespace kvfs::fs {
namespace {

using ::testing::_;
using ::testing::Contains;
using ::testing::Pair;

using FileVersions = std::set<std::pair<Ino, std::string>>;

FileVersions FileVersionsOf(ConflictSide* side) {
  FileVersions versions;
  for (const auto& [path, what] : side->VisibleTree()) {
    if (what != "dir") {
      versions.emplace(side->vfs.Walk(path), what);
    }
  }
  return versions;
}

class RandomRounds {
 public:
  explicit RandomRounds(uint64_t seed) : random_(seed) {}

  void Run() {
    ConflictSide first(1, {});
    for (size_t steps = 3 + Below(12); steps > 0; --steps) {
      Change("common", &first);
    }
    store_ = first.Contents();
    for (int round = 0; round < 2 && !::testing::Test::HasFailure(); ++round) {
      std::set<std::string> kept = WorkApartAndMerge();
      if (Below(2) == 0) {
        kept = WorkApartAndMerge();
      }
      ResolveAndExpect(kept);
    }
  }
  const std::string& log() const { return log_; }

 private:
  size_t Below(size_t bound) { return random_() % bound; }
  std::string AnyOf(const std::vector<std::string>& paths) { return paths[Below(paths.size())]; }

  void Change(const std::string& name, ConflictSide* side) {
    std::vector<std::string> directories{""};
    std::vector<std::string> files;
    for (const auto& [path, what] : side->VisibleTree()) {
      (what == "dir" ? directories : files).push_back(path);
    }
    side->vfs.Advance(static_cast<int64_t>(Below(1'000'000)));
    const std::string directory = AnyOf(directories);
    const std::string parent = AnyOf(directories);
    const std::string done = Below(5) < 2
                                 ? ChangeDirectory(directory, parent + "/" + "de"[Below(2)], side)
                                 : ChangeFile(files, parent + "/" + "abc"[Below(3)], side);
    log_ += done.empty() ? "" : name + ": " + done + "\n";
  }

  // These two return what they did, or nothing if it failed.
  std::string ChangeDirectory(const std::string& path, const std::string& to, ConflictSide* side) {
    const size_t choice = path.empty() ? 0 : Below(6);
    if (choice < 2) {
      return side->Mkdir(to) == 0 ? "mkdir " + to : "";
    }
    if (choice < 5) {
      return side->Rename(path, to) == 0 ? "mv " + path + " " + to : "";
    }
    // A later lookup of the listing may have resolved a conflict, and moved the directory.
    return side->vfs.Walk(path) != 0 && side->RemoveTree(path) == 0 ? "rm -r " + path : "";
  }
  std::string ChangeFile(const std::vector<std::string>& files, const std::string& to,
                         ConflictSide* side) {
    const size_t choice = files.empty() ? 0 : Below(9);
    const std::string path = files.empty() ? "" : AnyOf(files);
    if (choice < 3) {
      const bool is_copy = choice > 0;
      const Bytes content = is_copy ? side->Read(path) : "<" + std::to_string(++writes_) + ">";
      if ((is_copy ? side->Save(to, content) : side->Write(to, content)) != 0) {
        return "";
      }
      written_.emplace(side->vfs.Walk(to), "file " + content);
      return (is_copy ? "save " : "write ") + content + " " + to;
    }
    if (choice < 6) {
      return side->Rename(path, to) == 0 ? "mv " + path + " " + to : "";
    }
    if (choice < 8) {
      return side->Link(path, to) == 0 ? "ln " + path + " " + to : "";
    }
    return side->Unlink(path) == 0 ? "rm " + path : "";
  }

  // Only the left side has a majority, and runs jobs. If the last merge is unresolved, both resolve
  // the conflicts that they meet. Returns the contents that the merge must keep.
  std::set<std::string> WorkApartAndMerge() {
    written_.clear();
    ConflictSide left(++sides_, store_);
    ConflictSide right(++sides_, store_);
    for (size_t steps = 1 + Below(8); steps > 0; --steps) {
      Change("left", &left);
      Change("right", &right);
    }
    const FileVersions on_left = FileVersionsOf(&left);
    const FileVersions on_right = FileVersionsOf(&right);
    std::set<std::string> kept;
    for (const FileVersions* side : {&on_left, &on_right}) {
      for (const auto& version : *side) {
        if (written_.contains(version) ||
            (on_left.contains(version) && on_right.contains(version))) {
          kept.insert(version.second);
        }
      }
    }
    log_ += "merge\n";
    store_ = testing::MergeContents(store_, left.Contents(), right.vfs.store().memory().Contents(),
                                    [](ByteView) { return true; });
    return kept;
  }

  void ResolveAndExpect(const std::set<std::string>& kept) {
    log_ += "resolve\n";
    ConflictSide side(++sides_, store_);
    ResolveAll(&side);
    store_ = side.Contents();
    for (const Bytes& key : testing::KeysInConflict(store_)) {
      // Two sides that resolve one conflict both write its note, which belongs to no directory.
      EXPECT_EQ(keys::HomeOfPk(replication::ParseKey(key, false)->pk), std::nullopt);
    }
    for (const FsckProblem& problem : side.vfs.Fsck().problems) {
      FAIL() << KindName(problem.kind) << " " << problem.where << " " << problem.text;
    }
    const ConflictSide::Tree tree = side.WholeTree();
    EXPECT_FALSE(tree.contains("/lost+found"));
    for (const std::string& content : kept) {
      EXPECT_THAT(tree, Contains(Pair(_, content)));
    }
  }

  std::mt19937_64 random_;
  uint64_t sides_ = 1;
  int writes_ = 0;
  testing::Contents store_;
  FileVersions written_;  // since the sides parted
  std::string log_;
};

TEST(ConflictRounds, NamesAndLinksAgreeAndNothingIsLost) {
  const auto seeds = kvfs::test::Seeds(kvfs::test::IsLongRun() ? 2000 : 200);
  for (uint64_t seed = seeds.first; seed <= seeds.last; ++seed) {
    RandomRounds rounds(seed);
    rounds.Run();
    ASSERT_FALSE(HasFailure()) << "seed " << seed << "\n" << rounds.log();
  }
}

}  // namespace
}  // namespace kvfs::fs
