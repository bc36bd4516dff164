#include "fs/history/restore/selection.h"

#include <gtest/gtest.h>

#include <set>

namespace kvfs::fs::history {
namespace {

TEST(Selection, NamesLeadToEachSelectedPathAndNoOther) {
  pb::UndoPlan plan;
  for (const char* const path : {"/a/b/c", "/a/b/d", "/a.txt", "/a0", "/ab/e"}) {
    plan.add_paths()->set_path(path);
  }
  plan.mutable_paths()->rbegin()->set_moved(7);
  const Selection selection(plan);
  EXPECT_EQ(selection.NamesIn(""), (std::set<Bytes>{"a", "a.txt", "a0", "ab"}));
  EXPECT_EQ(selection.NamesIn("/a"), std::set<Bytes>{"b"});
  EXPECT_TRUE(selection.NamesIn("/a0").empty());
  EXPECT_EQ(selection.MovedNamesIn(""), std::set<Bytes>{"ab"});
  EXPECT_TRUE(selection.IsMoved(7));
  EXPECT_FALSE(selection.Has("/a"));
}

}  // namespace
}  // namespace kvfs::fs::history
