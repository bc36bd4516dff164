// Two writers send their changes to a hub, which resolves the conflicts. A writer often goes on
// without receiving the result. A line may be missing in the end only if a writer that could read
// it has overwritten or deleted it.
#include <gtest/gtest.h>
#include <array>
#include <random>
#include <sstream>
#include "fs/resolver/scenarios/conflict_test_support.h"
#include "tests/support/seeds.h"

namespace kvfs::fs {
namespace {

// Returns the numbered lines in the file at `top`, or in the files below it.
std::set<std::string> LinesAt(const ConflictSide::Tree& tree, const std::string& top) {
  std::set<std::string> lines;
  for (const auto& [path, what] : tree) {
    std::istringstream words(path == top || path.starts_with(top + "/") ? what : "");
    for (std::string word; words >> word;) {
      if (word.starts_with('<')) {
        lines.insert(word);
      }
    }
  }
  return lines;
}

class RelayedChanges {
 public:
  explicit RelayedChanges(uint64_t seed) : random_(seed) {}

  void Run() {
    ConflictSide first(1, {});
    for (size_t steps = 1 + Below(3); steps > 0; --steps) {
      Change("common", &first);
    }
    hub_ = first.Contents();
    for (size_t writer = 0; writer < writers_.size(); ++writer) {
      Receive(writer);
    }
    for (size_t steps = 4 + Below(16); steps > 0; --steps) {
      const size_t writer = Below(writers_.size());
      Change(std::to_string(writer), writers_.at(writer).side.get());
      const size_t choice = Below(8);
      if (choice < 4) {
        Send(writer);
      }
      if (choice == 0) {
        Receive(writer);
      }
    }
    for (size_t writer = 0; writer < writers_.size(); ++writer) {
      Send(writer);
    }
    ExpectNothingLost();
  }
  const std::string& log() const { return log_; }

 private:
  struct Writer {
    std::unique_ptr<ConflictSide> side;
    testing::Contents sent;
    uint64_t first_side = 0;
  };

  size_t Below(size_t bound) { return random_() % bound; }
  std::string AnyOf(const std::vector<std::string>& paths) { return paths[Below(paths.size())]; }

  // Gives all sides one clock.
  void Tick(ConflictSide* side) {
    const int64_t own = side->vfs.store().env().clock->WallNanos() / 1000;
    now_micros_ = std::max(now_micros_, own) + 2'000'000;
    side->vfs.Advance(now_micros_ - own);
  }

  void Send(size_t number) {
    Writer& writer = writers_.at(number);
    const testing::Contents before =
        std::exchange(writer.sent, writer.side->vfs.store().memory().Contents());
    ConflictSide hub(
        ++sides_, testing::MergeContents(before, hub_, writer.sent, [](ByteView) { return true; }),
        {.keeps_atime = Below(2) == 0});
    Tick(&hub);
    hub.VisibleTree();
    hub_ = hub.Contents();
    log_ += std::to_string(number) + ": send\n";
  }

  void Receive(size_t number) {
    Writer& writer = writers_.at(number);
    writer.side =
        std::make_unique<ConflictSide>(++sides_, hub_, SideOptions{.continues = writer.first_side});
    writer.first_side = writer.first_side == 0 ? sides_ : writer.first_side;
    writer.sent = hub_;
    log_ += std::to_string(number) + ": receive\n";
  }

  void Change(const std::string& name, ConflictSide* side) {
    Tick(side);
    seen_ = side->VisibleTree();
    std::vector<std::string> directories{""};
    std::vector<std::string> files;
    for (const auto& [path, what] : seen_) {
      (what == "dir" ? directories : files).push_back(path);
    }
    const std::string parent = AnyOf(directories);
    const size_t choice = Below(files.empty() ? 4 : 7);
    const std::string to = parent + "/" + (choice == 0 ? "de" : "ab")[Below(2)];
    const std::string done = choice == 0  ? ChangeDirectory(AnyOf(directories), to, side)
                             : choice < 4 ? WriteLine(to, side)
                                          : ChangeFile(AnyOf(files), to, side);
    log_ += done.empty() ? "" : name + ": " + done + "\n";
  }

  void Discard(const std::string& path) {
    for (const std::string& line : LinesAt(seen_, path)) {
      kept_.erase(line);
    }
  }

  // These three return what they did, or nothing if it failed.
  std::string ChangeDirectory(const std::string& path, const std::string& to, ConflictSide* side) {
    switch (path.empty() ? 0 : Below(3)) {
      case 0:
        return side->Mkdir(to) == 0 ? "mkdir " + to : "";
      case 1:
        return side->Rename(path, to) == 0 ? "mv " + path + " " + to : "";
      default:
        Discard(path);
        return side->RemoveTree(path) == 0 ? "rm -r " + path : "";
    }
  }
  std::string WriteLine(const std::string& path, ConflictSide* side) {
    const std::string line = "<" + std::to_string(++writes_) + ">";
    const Bytes content = line + Bytes(Below(4) == 0 ? ConflictSide::kChunkBytes : 0, ' ') + "\n";
    kept_.insert(line);
    const size_t choice = Below(3);
    if (choice == 0) {
      EXPECT_EQ(side->Append(path, content), 0);
      return "append " + line + " " + path;
    }
    Discard(path);
    EXPECT_EQ(choice == 1 ? side->Save(path, content) : side->Write(path, content), 0);
    return (choice == 1 ? "save " : "write ") + line + " " + path;
  }
  std::string ChangeFile(const std::string& path, const std::string& to, ConflictSide* side) {
    switch (Below(6)) {
      case 0:
        return side->Chmod(path, Below(2) == 0 ? 0644 : 0755) == 0 ? "chmod " + path : "";
      case 1:
        return side->Link(path, to) == 0 ? "ln " + path + " " + to : "";
      case 2:
        Discard(to);
        return side->Rename(path, to) == 0 ? "mv " + path + " " + to : "";
      case 3:
        Discard(path);
        return side->Write(path, "") == 0 ? "truncate " + path : "";
      default:
        Discard(path);
        return side->Unlink(path) == 0 ? "rm " + path : "";
    }
  }

  void ExpectNothingLost() {
    ConflictSide hub(++sides_, hub_);
    Tick(&hub);
    ResolveAll(&hub);
    for (const FsckProblem& problem : hub.vfs.Fsck().problems) {
      FAIL() << KindName(problem.kind) << " " << problem.where << " " << problem.text;
    }
    const std::set<std::string> found = LinesAt(hub.WholeTree(), "");
    for (const std::string& line : kept_) {
      EXPECT_TRUE(found.contains(line)) << line << " is lost";
    }
  }

  std::mt19937_64 random_;
  uint64_t sides_ = 1;
  int writes_ = 0;
  int64_t now_micros_ = 0;
  testing::Contents hub_;
  std::array<Writer, 2> writers_;
  ConflictSide::Tree seen_;  // by the writer of the current change, before it
  std::set<std::string> kept_;
  std::string log_;
};

TEST(ConflictRelay, OnlyAWriterThatHasSeenALineRemovesIt) {
  const auto seeds = kvfs::test::Seeds(kvfs::test::IsLongRun() ? 5000 : 400);
  for (uint64_t seed = seeds.first; seed <= seeds.last; ++seed) {
    RelayedChanges changes(seed);
    changes.Run();
    ASSERT_FALSE(HasFailure()) << "seed " << seed << "\n" << changes.log();
  }
}

}  // namespace
}  // namespace kvfs::fs
