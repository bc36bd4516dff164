// Two sides work in directories of the same names, each on its own files only, while the resolver
// unites the directories and decides contested names. Nothing that the resolver does meanwhile may
// count as a second user's rename.
#include <gtest/gtest.h>
#include <array>
#include <random>
#include "fs/resolver/scenarios/conflict_test_support.h"
#include "tests/support/seeds.h"

namespace kvfs::fs {
namespace {

// Returns the path that a conflict copy, or an entry of a losing directory, was meant to have.
std::string IntendedPath(std::string path) {
  for (size_t at = path.find('.'); at != std::string::npos; at = path.find('.')) {
    path.erase(at, path.find('/', at) - at);
  }
  return path;
}

class OwnedFiles {
 public:
  explicit OwnedFiles(uint64_t seed) : random_(seed) {}

  void Run() {
    store_ = ConflictSide(1, {}).Contents();
    for (size_t rounds = 2 + Below(4); rounds > 0; --rounds) {
      ConflictSide one(++sides_, store_);
      ConflictSide other(++sides_, store_);
      const size_t owner = Below(2);
      Work(owner, &one);
      Work(1 - owner, &other);
      renamed_.clear();
      log_ += "merge\n";
      store_ = testing::MergeContents(store_, one.vfs.store().memory().Contents(),
                                      other.vfs.store().memory().Contents(),
                                      [](ByteView) { return true; });
    }
    ExpectLastNames();
  }
  const std::string& log() const { return log_; }

 private:
  using PathByContent = std::map<std::string, std::string>;

  size_t Below(size_t bound) { return random_() % bound; }

  void Work(size_t owner, ConflictSide* side) {
    for (size_t steps = 1 + Below(5); steps > 0; --steps) {
      side->vfs.Advance(1000);
      log_ += std::to_string(owner) + ": ";
      if (Below(4) == 0) {
        EXPECT_TRUE(side->vfs.Await(side->vfs->RunWorkNow()).ok());
        log_ += "resolve";
      } else {
        Change(&files_.at(owner), side);
      }
      log_ += "\n";
    }
  }

  void Change(PathByContent* own, ConflictSide* side) {
    const std::string directory = std::string("/") + "de"[Below(2)];
    if (side->vfs.Walk(directory) == 0) {
      ASSERT_EQ(side->Mkdir(directory), 0);
    }
    const std::string name = std::string("/") + "abc"[Below(3)];
    side->VisibleTree();  // its lookups resolve conflicts, which can take names away
    const ConflictSide::Tree tree = side->VisibleTree();
    std::vector<std::string> paths;
    for (const auto& [path, what] : tree) {
      if (own->contains(what)) {
        paths.push_back(path);
      }
    }
    const size_t choice = paths.empty() ? 0 : Below(8);
    const std::string from = paths.empty() ? "" : paths[Below(paths.size())];
    // A program that has a directory open goes on in it after it has lost its name.
    const std::string to = (choice > 3 ? from.substr(0, from.rfind('/')) : directory) + name;
    if (side->vfs.Walk(to) != 0) {
      return;
    }
    if (choice < 2) {
      const std::string content = "<" + std::to_string(++writes_) + ">";
      ASSERT_EQ(side->Write(to, content), 0);
      (*own)["file " + content] = to;
      log_ += "write " + content + " " + to;
    } else if (choice == 2) {
      ASSERT_EQ(side->Unlink(from), 0);
      own->erase(tree.at(from));
      if (renamed_.contains(tree.at(from))) {
        may_return_.insert(tree.at(from));
      }
      log_ += "rm " + from;
    } else if (const int error = side->Rename(from, to); error != 0) {
      // The other side's resolver has emptied and removed that losing directory.
      ASSERT_TRUE(error == ENOENT && IntendedPath(to) != to) << error << " " << to;
    } else {
      (*own)[tree.at(from)] = IntendedPath(to);
      renamed_.insert(tree.at(from));
      log_ += "mv " + from + " " + to;
    }
  }

  void ExpectLastNames() {
    ConflictSide side(++sides_, store_);
    ResolveAll(&side);
    std::multimap<std::string, std::string> expected(files_[0].begin(), files_[0].end());
    expected.insert(files_[1].begin(), files_[1].end());
    std::multimap<std::string, std::string> found;
    for (const auto& [path, what] : side.WholeTree()) {
      if (what != "dir" && !may_return_.contains(what)) {
        found.emplace(what, IntendedPath(path));
      }
    }
    EXPECT_EQ(found, expected);
    for (const FsckProblem& problem : side.vfs.Fsck().problems) {
      FAIL() << KindName(problem.kind) << " " << problem.where << " " << problem.text;
    }
  }

  std::mt19937_64 random_;
  uint64_t sides_ = 1;
  int writes_ = 0;
  testing::Contents store_;
  std::array<PathByContent, 2> files_;  // by owner
  std::set<std::string> renamed_;       // since the last merge
  // Renamed and then deleted. If the other side has merged the record meanwhile, the resolver
  // cannot tell that from a user's change, and keeps the file (doc/reference/known-issues.md).
  std::set<std::string> may_return_;
  std::string log_;
};

TEST(ConflictOwners, EachFileHasOnlyTheNameThatItsOwnerGaveItLast) {
  const auto seeds = kvfs::test::Seeds(kvfs::test::IsLongRun() ? 2000 : 200);
  for (uint64_t seed = seeds.first; seed <= seeds.last; ++seed) {
    OwnedFiles files(seed);
    files.Run();
    ASSERT_FALSE(HasFailure()) << "seed " << seed << "\n" << files.log();
  }
}

}  // namespace
}  // namespace kvfs::fs
