#include "kvcore/journal/log/hold_set.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace kvfs::journal {
namespace {

// Two files of one directory, of which the first is new.
HoldSet TwoHolds() {
  HoldSet holds;
  holds.Add({.file = {.home = 9, .ino = 1},
             .items = {{"dir", "i1"}, {"dir", "x1"}},
             .guards = {{"dir", "alive"}},
             .entry = client::ItemKey{"dir", "name"}});
  holds.Add(
      {.file = {.home = 9, .ino = 2}, .items = {{"dir", "i2"}}, .guards = {{"dir", "alive"}}});
  return holds;
}

std::vector<client::Txn> PutsInDirectory(const std::vector<Bytes>& cks) {
  std::vector<client::Txn> txns(1);
  txns[0].pk = "dir";
  for (const Bytes& ck : cks) {
    txns[0].writes.push_back({.kind = client::Write::Kind::kPut, .ck = ck, .value = ""});
  }
  return txns;
}

TEST(HoldSet, KeyStandsForAllItemsThatBeginWithIt) {
  const HoldSet holds = TwoHolds();
  EXPECT_EQ(holds.OwnerOf("dir", "x1user.tag"), 1U);
  EXPECT_EQ(holds.OwnerOf("dir", "x2"), std::nullopt);
  EXPECT_EQ(holds.OwnerOf("other", "i1"), std::nullopt);
}

TEST(HoldSet, GuardsAndEntriesConcernAFileButAreNotItsOwn) {
  HoldSet holds = TwoHolds();
  EXPECT_THAT(holds.ConcernedBy("dir", "alive"), testing::UnorderedElementsAre(1, 2));
  EXPECT_THAT(holds.ConcernedBy("dir", "name"), testing::ElementsAre(1));
  EXPECT_EQ(holds.OwnerOf("dir", "name"), std::nullopt);
  holds.Remove(1);
  EXPECT_THAT(holds.ConcernedBy("dir", "alive"), testing::ElementsAre(2));
  EXPECT_THAT(holds.ConcernedBy("dir", "name"), testing::IsEmpty());
}

TEST(HoldSet, CommitHasASoleOwnerOnlyIfItChangesNothingElse) {
  const HoldSet holds = TwoHolds();
  EXPECT_EQ(holds.SoleOwnerOf(PutsInDirectory({"i1", "x1a"})), 1U);
  EXPECT_EQ(holds.SoleOwnerOf(PutsInDirectory({"i1", "i2"})), std::nullopt);
  EXPECT_EQ(holds.SoleOwnerOf(PutsInDirectory({"i1", "name"})), std::nullopt);
  std::vector<client::Txn> with_job = PutsInDirectory({"i1"});
  with_job[0].work_erases.emplace_back();
  EXPECT_EQ(holds.SoleOwnerOf(with_job), std::nullopt);
}

}  // namespace
}  // namespace kvfs::journal
