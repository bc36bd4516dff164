// Apart: a fixture with two machines that change a common tree without hearing from each other.
#pragma once

#include <gtest/gtest.h>

#include <regex>

#include "fs/admin/conflict_list.h"
#include "fs/programs/program_files.h"
#include "tests/derive/machine.h"

namespace kvfs::fs::derive {

// Paths and contents. A conflict mark is shown as "~" at the end of the path, and an empty
// directory as "/".
using Listing = std::multimap<std::string, std::string>;

inline Listing ListingOf(Machine& machine) {
  const ConflictSide::Tree tree = machine->WholeTree();
  Listing listing;
  for (const auto& [path, what] : tree) {
    const auto below = tree.lower_bound(path + "/");
    static const std::regex kMark(R"(\.conflict-[\w-]+?-\w{16}-\w{8})");
    const std::string plain = std::regex_replace(path, kMark, "");
    if (what != "dir" || below == tree.end() || !below->first.starts_with(path + "/")) {
      listing.emplace(plain == path ? path : plain + "~", what == "dir" ? "/" : what.substr(5));
    }
  }
  return listing;
}

// Changes on `early` come before those on `late`.
class Apart : public ::testing::Test {
 protected:
  Machine& base() { return base_; }
  Machine& early() { return Side(0); }
  Machine& late() { return Side(1); }

  // Exchanges all records. Neither machine may write one because of that.
  void Meet() {
    const uint64_t written = Written();
    early().ReceiveAllOf(late());
    late().ReceiveAllOf(early());
    EXPECT_EQ(Written(), written);
    EXPECT_EQ(testing::FirstDifference(early().items(), late().items()), "");
    early().ExpectSound();
  }
  void ExpectFiles(const Listing& expected) {
    Meet();
    EXPECT_EQ(ListingOf(early()), expected);
  }
  void ExpectJoined(const Listing& expected) {
    Meet();
    early().Work();
    late().Work();
    ExpectFiles(expected);
  }

  // Returns the path of the only conflict copy.
  std::string Copy() {
    std::vector<std::string> copies;
    for (const auto& [path, what] : early()->WholeTree()) {
      if (WithoutConflictMarks(path) != path) {
        copies.push_back(path);
      }
    }
    EXPECT_EQ(copies.size(), 1U);
    return copies.empty() ? "" : copies.front();
  }
  Attr Stat(const std::string& path) {
    return *early().vfs().Await(early().vfs()->GetAttr(early().vfs().Walk(path)));
  }
  std::vector<ListedConflict> Conflicts(ConflictFilter filter = {.skips_settled = true}) {
    testing::TestVfs& vfs = early().vfs();
    return *vfs.Await(ListConflicts(early().client(), vfs.store().env(), "", 100, filter));
  }
  std::multiset<std::string> OpenKinds() {
    std::multiset<std::string> kinds;
    for (const ListedConflict& conflict : Conflicts()) {
      kinds.insert(conflict.kind);
    }
    return kinds;
  }

 private:
  Machine& Side(size_t index) {
    if (sides_.empty()) {
      sides_.push_back(std::make_unique<Machine>(2, &base_));
      sides_.push_back(std::make_unique<Machine>(3, &base_));
    }
    return *sides_[index];
  }
  uint64_t Written() {
    return Counts(early().counts())[early().number()] + Counts(late().counts())[late().number()];
  }

  Machine base_{1};
  std::vector<std::unique_ptr<Machine>> sides_;
};

}  // namespace kvfs::fs::derive
