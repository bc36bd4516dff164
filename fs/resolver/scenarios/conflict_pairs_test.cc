// Operations on two or three sides, whose directories are then merged one by one.
#include <gtest/gtest.h>
#include <algorithm>
#include <random>
#include <sstream>
#include "fs/resolver/scenarios/conflict_test_support.h"
#include "kvcore/model/keys.h"
#include "tests/support/seeds.h"

namespace kvfs::fs {
namespace {

constexpr SideOptions kWithAtime{.keeps_atime = true};
constexpr std::array kOperations{
    "read /d/f",        "write /d/f",       "write-chunks /d/f", "append /d/f",
    "empty /d/f",       "save /d/f",        "chmod /d/f",        "unlink /d/f",
    "rename /d/f /d/n", "rename /d/f /e/f", "rename /d/f /d/g",  "rename /d/g /d/f",
    "link /d/f /e/l",   "write /d/n",       "append /d/n",       "mkdir /d/n",
    "write /e/f",       "write /d/s/h",     "unlink /d/s/h",     "remove /d/s",
    "remove /d",        "remove /e",        "rename /d/s /d/n",  "rename /d/s /e/s",
    "rename /d /e/d",   "rename /e /d/s/e"};

using Lines = std::set<std::string>;

// Each line is written once, so it can be traced under any name.
Lines LinesOf(const ConflictSide::Tree& tree) {
  Lines lines;
  for (const auto& [path, what] : tree) {
    std::istringstream text(what.starts_with("file ") ? what.substr(5) : "");
    for (std::string line; std::getline(text, line);) {
      lines.insert(line.substr(0, 8));
    }
  }
  return lines;
}

int ApplyOperation(const std::string& operation, const std::string& label, ConflictSide* side) {
  std::string verb;
  std::string path;
  std::string target;
  std::istringstream(operation) >> verb >> path >> target;
  const std::map<std::string, std::function<int()>> verbs{
      {"read", [&] { return side->Read(path) == "f\n" ? 0 : EIO; }},
      {"write", [&] { return side->Write(path, label + "\n"); }},
      {"write-chunks", [&] { return side->Write(path, label + Bytes(20'000, 'x') + "\n"); }},
      {"append", [&] { return side->Append(path, label + "\n"); }},
      {"empty", [&] { return side->Write(path, ""); }},
      {"save", [&] { return side->Save(path, label + "\n"); }},
      {"chmod", [&] { return side->Chmod(path, 0600); }},
      {"unlink", [&] { return side->Unlink(path); }},
      {"rename", [&] { return side->Rename(path, target); }},
      {"link", [&] { return side->Link(path, target); }},
      {"mkdir",
       [&] { return side->Mkdir(path) != 0 ? EIO : side->Write(path + "/f", label + "\n"); }},
      {"remove", [&] { return side->RemoveTree(path); }}};
  return verbs.at(verb)();
}

class ConflictPairs : public ::testing::TestWithParam<size_t> {
 protected:
  struct Branch {
    testing::Contents contents;
    Lines lines;
  };
  // One key of one branch.
  using Arrival = std::pair<const Branch*, Bytes>;

  ConflictPairs() {
    ConflictSide first(1, {});
    for (const char* path : {"/d", "/d/s", "/e"}) {
      EXPECT_EQ(first.Mkdir(path), 0);
    }
    EXPECT_EQ(first.Write("/d/f", "f\n") | first.Write("/d/g", "g\n") | first.Write("/e/h", "h\n"),
              0);
    EXPECT_EQ(first.Link("/e/h", "/d/s/h"), 0);  // once linked, and born in another directory
    EXPECT_EQ(first.Unlink("/e/h"), 0);
    base_ = {first.Contents(), LinesOf(first.WholeTree())};
  }

  // The side with the higher number has the later clock.
  Branch Work(uint64_t number, const std::string& operation) {
    ConflictSide side(number, base_.contents, kWithAtime);
    EXPECT_EQ(ApplyOperation(operation, "side" + std::to_string(number), &side), 0) << operation;
    side.vfs.Remount();  // writes the access times
    return {side.vfs.store().memory().Contents(), LinesOf(side.WholeTree())};
  }

  std::vector<Arrival> ArrivalsOf(const Branch& branch) const {
    std::vector<std::pair<Bytes, Bytes>> changed;
    std::ranges::set_symmetric_difference(base_.contents, branch.contents,
                                          std::back_inserter(changed));
    std::set<Arrival> arrivals;
    for (const auto& [key, value] : changed) {
      const auto parsed = replication::ParseKey(key, false);
      if (parsed->kind == replication::KeyKind::kItem && keys::HomeOfPk(parsed->pk).has_value()) {
        arrivals.emplace(&branch, parsed->pk);
      }
    }
    return {arrivals.begin(), arrivals.end()};
  }

  // A mount resolves what it can after each arrival.
  ConflictSide::Tree Merge(const Branch& trunk, const std::vector<Arrival>& order) const {
    testing::Contents now = trunk.contents;
    uint64_t number = 5;
    for (auto next = order.begin(); next != order.end(); ++next) {
      const bool is_last = std::ranges::count(next, order.end(), next->first, &Arrival::first) == 1;
      ConflictSide side(
          number++, testing::MergeContents(
                        base_.contents, now, next->first->contents,
                        [&](ByteView pk) { return pk == next->second; }, /*with_work=*/is_last));
      std::for_each(next + 1, order.end(),
                    [&](const Arrival& late) { side.vfs.cluster().unmerged.insert(late.second); });
      now = side.Contents();
    }
    ConflictSide side(number, now);
    ResolveAll(&side);
    ExpectWhole(&side);
    return HasFailure() ? ConflictSide::Tree() : side.WholeTree();  // it may be endless
  }

  void ExpectNothingLost(const std::vector<Branch>& sides, const ConflictSide::Tree& tree) const {
    const Lines found = LinesOf(tree);
    std::map<std::string, size_t> holders;
    for (const Branch& side : sides) {
      std::ranges::for_each(side.lines, [&](const std::string& line) { ++holders[line]; });
    }
    for (const auto& [line, count] : holders) {
      const bool was_removed = base_.lines.contains(line) && count < sides.size();
      EXPECT_TRUE(was_removed || found.contains(line)) << line << " is lost";
    }
    for (const std::string& line : found) {
      EXPECT_TRUE(holders.contains(line)) << line << " has come back";
    }
    EXPECT_FALSE(tree.contains("/lost+found"));
  }

 private:
  Branch base_;
};

TEST_P(ConflictPairs, EveryPairInEveryOrderOfArrival) {
  const std::string earlier = kOperations[GetParam()];
  for (const std::string later : kOperations) {
    const std::vector<Branch> sides{Work(2, earlier), Work(3, later)};
    for (const size_t trunk : {0, 1}) {
      SCOPED_TRACE(::testing::Message() << earlier << "; " << later << "; trunk " << trunk);
      std::vector<Arrival> order = ArrivalsOf(sides[1 - trunk]);
      ASSERT_FALSE(order.empty());
      do {
        const ConflictSide::Tree tree = Merge(sides[trunk], order);
        ExpectNothingLost(sides, tree);
        if (earlier.starts_with("read") || later.starts_with("read")) {
          EXPECT_EQ(LinesOf(tree), sides[later.starts_with("read") ? 0 : 1].lines);
        }
        ASSERT_FALSE(HasFailure());
      } while (std::ranges::next_permutation(order).found);
    }
  }
}

TEST_P(ConflictPairs, RandomTriples) {
  const auto seeds = kvfs::test::Seeds(20, 0);
  for (uint64_t seed = seeds.first; seed <= seeds.last && !HasFailure(); ++seed) {
    std::mt19937_64 random(seed * kOperations.size() + GetParam());
    const char* const second = kOperations[random() % kOperations.size()];
    const char* const third = kOperations[random() % kOperations.size()];
    SCOPED_TRACE(::testing::Message() << "seed " << seed << ": " << kOperations[GetParam()] << "; "
                                      << second << "; " << third);
    std::vector<Branch> sides{Work(2, kOperations[GetParam()]), Work(3, second), Work(4, third)};
    std::shuffle(sides.begin(), sides.end(), random);
    std::vector<Arrival> order = ArrivalsOf(sides[1]);
    std::ranges::copy(ArrivalsOf(sides[2]), std::back_inserter(order));
    std::shuffle(order.begin(), order.end(), random);
    ExpectNothingLost(sides, Merge(sides[0], order));
  }
}

INSTANTIATE_TEST_SUITE_P(Operations, ConflictPairs,
                         ::testing::Range<size_t>(0, kOperations.size()));

}  // namespace
}  // namespace kvfs::fs
