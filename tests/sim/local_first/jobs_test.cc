// Which machine runs a stored job, and what the background jobs report when they get stuck.
#include "tests/sim/local_first/machines_test_support.h"

namespace kvfs::sim {
namespace {

class StuckJobs : public LocalFirst {
 protected:
  env::JobBoard& BoardOf(size_t machine) { return *nodes_.node(machine)->jobs(); }
  static auto HasBlocked(const env::JobKind& kind) {
    using ::testing::Field;
    return ::testing::Contains(
        ::testing::AllOf(Field(&env::JobState::name, kind.name),
                         Field(&env::JobState::health, env::JobHealth::kBlocked)));
  }
  void ExpectNoneStuck() {
    for (const size_t machine : {kA, kB, kC}) {
      for (const env::JobState& job : BoardOf(machine).ListStuck()) {
        ADD_FAILURE() << machine << ", " << job.name << ": " << job.last_error.message();
      }
    }
  }
};

TEST_F(StuckJobs, AbsentMachineBlocksNothingWhileIdle) {
  Isolate(kC);
  Sleep(120 * kSecond);
  ExpectNoneStuck();
}

TEST_F(StuckJobs, PeerThatAnswersButReceivesNothingIsReportedToTheWriter) {
  HoldBackStream(kC);
  Write(kA, "file", "content");
  Sleep(60 * kSecond);
  EXPECT_THAT(BoardOf(kC).ListStuck(), HasBlocked(journal::kReceiveJob));
  EXPECT_THAT(BoardOf(kA).StuckOn(kC + 1), HasBlocked(journal::kReceiveJob));
  Heal();
  Sleep(60 * kSecond);
  ExpectNoneStuck();
  EXPECT_THAT(BoardOf(kA).StuckOn(kC + 1), IsEmpty());
}

TEST_F(StuckJobs, FreeingSpaceIsNotBlockedOffline) {
  Write(kA, "file", Chunks("ab"));
  Isolate(kA);
  Write(kA, "file", Chunks("cd"));
  Sleep(30 * kSecond);
  EXPECT_THAT(BoardOf(kA).ListStuck(), ::testing::Not(HasBlocked(journal::kDropJob)));
  EXPECT_FALSE(mounts_[kA].client->local_replica()->HasChunk(Sha256(Chunks("a"))));
  Heal();
  ExpectNoneStuck();
}

class Forgetting : public Household {
 protected:
  Forgetting() {
    MakeDirectory(kA, "d");
    Write(kA, "f", Chunks("a"));
    Sleep(kHour / 12);
    Remove(kA, "f");
    EXPECT_EQ(Try(kA, &SimFiles::RemoveDirectory, std::string("d")), 0);
    Sleep(5 * kSecond);
  }

  uint64_t RecordsBy(size_t machine) {
    const journal::Journal& journal = *JournalOf(machine).shared().journal;
    return journal::CountOf(journal.extent().applied, journal.actor());
  }
};

TEST_F(Forgetting, IsLeftToTheMachineThatHasDeleted) {
  const uint64_t before = RecordsBy(kB) + RecordsBy(kC);
  ASSERT_GT(CountKeys(kB, journal::Table::kTreeJob), 0U);
  Sleep(kHour);
  EXPECT_EQ(CountKeys(kB, journal::Table::kTreeJob), 0U);
  EXPECT_EQ(CopiesOf('a'), 0U);
  EXPECT_EQ(RecordsBy(kB) + RecordsBy(kC), before);
}

TEST_F(Forgetting, PassesToAnotherMachineIfThatOneHasNoMount) {
  nodes_.Run(mounts_[kA].Stop());
  Sleep(kHour / 6);
  EXPECT_EQ(CopiesOf('a'), 0U);
}

}  // namespace
}  // namespace kvfs::sim
