// A union of large directories takes several batches. Nobody sees the states between them.
#include "fs/history/restore/moment_client.h"
#include "tests/sim/local_first/history_test_support.h"

namespace kvfs::sim {
namespace {

class LargeUnion : public WithHistory {
 protected:
  static constexpr size_t kEntries = 1100;  // for three parts

  // Returns when B has applied the first parts of the union of x and y.
  void SetUp() override {
    for (const char* const name : {"x", "y"}) {
      const std::string directory = name;
      MakeDirectory(kA, directory);
      for (size_t i = 0; i < kEntries; ++i) {
        Write(kA, directory + "/" + name + std::to_string(i), "");
      }
    }
    Sleep(10 * kSecond);
    Isolate(kB);
    ASSERT_EQ(Try(kA, &SimFiles::Rename, std::string("x"), std::string("z")), 0);
    ASSERT_EQ(Try(kB, &SimFiles::Rename, std::string("y"), std::string("z")), 0);
    Sleep(kSecond);
    bus().MendAll();
    for (const int64_t end = Now() + 30 * kSecond; journal_of_b().part_count() == 0; Sleep(1)) {
      ASSERT_LT(Now(), end);
    }
    ASSERT_TRUE(journal_of_b().is_unfinished());
  }

  const journal::Journal& journal_of_b() { return *JournalOf(kB).shared().journal; }
};

TEST_F(LargeUnion, ListingWaitsForTheLastPart) { EXPECT_EQ(Names(kB, "z").size(), 2 * kEntries); }

TEST_F(LargeUnion, RestartAppliesTheRest) {
  Isolate(kB);
  nodes_.Kill(kB);
  Boot(kB);
  EXPECT_GT(journal_of_b().part_count(), 0U);
  EXPECT_EQ(Names(kB, "z").size(), 2 * kEntries);
  Write(kB, "z/new", "after");
  Heal();
  EXPECT_EQ(Names(kA, "z"), Names(kB, "z"));
}

TEST_F(LargeUnion, MomentTakenMeanwhileIsTheTreeBefore) {
  fs::pb::MomentRequest request;
  request.set_mark(true);
  const auto mark = nodes_.Run(fs::history::AskMoments(mounts_[kB].client, 0, &request));
  ASSERT_TRUE(mark.ok());
  Sleep(10 * kSecond);
  EXPECT_THAT(Rewind(kB, "/", mark->wall_mark()), IsEmpty());
  EXPECT_THAT(Names(kB), ElementsAre("x", "z"));
  EXPECT_EQ(Names(kB, "x").size(), kEntries);
  EXPECT_EQ(Names(kB, "z").size(), kEntries);
}

}  // namespace
}  // namespace kvfs::sim
