// A member that was invited with --read-only, with the real program and with one that writes.
#include <cerrno>

#include "tests/sim/local_first/roster_test_support.h"

namespace kvfs::sim {
namespace {

// A and B write and vote, and C is read-only.
class ReadOnlyMember : public FiveMachines {
 protected:
  static constexpr env::NodeId kReader = kC + 1;

  ReadOnlyMember() {
    Write(kA, "kept", "original");
    Write(kA, "large", Chunks("ab"));
    Sleep(10 * kSecond);
    Admit(kA, kC, journal::Storage::kFilling, /*is_read_only=*/true);
    Boot(kC);
    Sleep(20 * kSecond);
  }

  // Takes the mark out of C's own list, with a later stamp. C then does all that a writer does, and
  // offers that list to the others.
  void LetReaderTakeItselfForAWriter() {
    node::AccessKeeper* const access = nodes_.node(kC)->access();
    std::vector<node::Grant> keys = access->Allowed();
    std::erase_if(keys, [](const node::Grant& key) { return key.node != kReader; });
    keys.at(0).is_read_only = false;
    keys.at(0).stamp += 1'000'000;
    ASSERT_TRUE(nodes_.Run(access->Handle(kA + 1, node::EncodeGrants(0, keys))).ok());
    ASSERT_FALSE(nodes_.node(kC)->IsReadOnly(kReader));
  }
  uint64_t RecordsOfReaderOn(size_t machine) {
    const uint64_t actor = JournalOf(kC).shared().journal->actor();
    return journal::CountOf(JournalOf(machine).shared().journal->extent().applied, actor);
  }
};

TEST_F(ReadOnlyMember, GetsEveryChangeAndMakesNoRecord) {
  Write(kB, "new", Chunks("c"));
  Remove(kA, "large");
  EXPECT_TRUE(Shows(kC, "new", Chunks("c")));
  EXPECT_EQ(Try(kC, &SimFiles::Unlink, std::string("kept")), EROFS);
  Sleep(kHour);
  EXPECT_THAT(Names(kC), ElementsAre("kept", "new"));
  EXPECT_EQ(RecordsOfReaderOn(kC), 0);
  for (const size_t machine : {kA, kB, kC}) {
    EXPECT_THAT(StuckJobs(machine), IsEmpty()) << machine;
    EXPECT_EQ(CountKeys(machine, journal::Table::kRecord), 0) << machine;
  }
  RunOnly({});
  RunOnly({kC});
  EXPECT_EQ(Read(kC, "new"), Chunks("c"));
  EXPECT_EQ(Try(kC, &SimFiles::Unlink, std::string("kept")), EROFS);
}

TEST_F(ReadOnlyMember, GetsWhatItHasMissedAsRecords) {
  RunOnly({kA, kB});
  Write(kB, "missed", "m");
  Sleep(kHour);
  EXPECT_GT(CountKeys(kA, journal::Table::kRecord), 0);
  RunOnly({kA, kC});
  EXPECT_TRUE(Shows(kC, "missed", "m"));
}

TEST_F(ReadOnlyMember, HasNoVoteAndCountsAsNoCopy) {
  Sleep(120 * kSecond);
  EXPECT_EQ(VotersOn(kA), (Machines{kA, kB}));
  EXPECT_EQ(nodes_.node(kA)->members()->roster.StorageOf(kReader), journal::Storage::kFull);
  EXPECT_FALSE(nodes_.node(kA)->members()->HoldsAllContent(kReader));
  RunOnly({kA, kB});
  MakeStrong(kA, "strong");
  Write(kB, "strong/file", "s");
  Lock(Open(kA, "kept"));
}

TEST_F(ReadOnlyMember, ReadsAStrongDirectory) {
  MakeStrong(kA, "strong");
  Write(kB, "strong/file", "s");
  EXPECT_TRUE(Shows(kC, "strong/file", "s"));
  EXPECT_THAT(Names(kC, "strong"), ElementsAre("file"));
}

TEST_F(ReadOnlyMember, FollowsAsWritersComeAndGo) {
  Invite(kA, kD);
  ASSERT_TRUE(VotersBecome(kA, {kA, kB, kD}));
  RunOnly({kA, kD});
  LockOut(kA, kB);
  ASSERT_TRUE(VotersBecome(kA, {kA, kD}));
  RunOnly({kC, kA});
  RunOnly({kC, kD});
  Write(kD, "new", Chunks("c"));
  EXPECT_TRUE(Shows(kC, "new", Chunks("c")));
  EXPECT_TRUE(nodes_.node(kD)->IsReadOnly(kReader));
  EXPECT_THAT(StuckJobs(kC), IsEmpty());
}

TEST_F(ReadOnlyMember, ChangesNoFileWhenItWrites) {
  LetReaderTakeItselfForAWriter();
  ASSERT_EQ(Try(kC, &SimFiles::WriteAt, "kept", uint64_t{0}, Bytes("REPLACED")), 0);
  Remove(kC, "large");
  Sleep(kHour);
  ASSERT_GT(RecordsOfReaderOn(kC), 0);
  for (const size_t machine : {kA, kB}) {
    EXPECT_EQ(RecordsOfReaderOn(machine), 0);
    EXPECT_EQ(Read(machine, "kept"), "original");
    EXPECT_EQ(Read(machine, "large"), Chunks("ab"));
    EXPECT_THAT(StuckJobs(machine), IsEmpty());
  }
  Write(kA, "later", "l");
  EXPECT_TRUE(Shows(kB, "later", "l"));
}

TEST_F(ReadOnlyMember, TakesNoLockAndNoVoteWhenItTries) {
  LetReaderTakeItselfForAWriter();
  TryLock(Open(kC, "kept"));  // whatever C concludes
  Sleep(kSecond);
  EXPECT_EQ(TryLock(Open(kA, "kept")), 0);
  Sleep(120 * kSecond);
  EXPECT_EQ(VotersOn(kA), (Machines{kA, kB}));
}

TEST_F(ReadOnlyMember, InvitesAndRemovesNobodyWhenItTries) {
  LetReaderTakeItselfForAWriter();
  Admit(kC, kD, journal::Storage::kFilling);
  LockOut(kC, kB);
  Sleep(120 * kSecond);
  for (const size_t machine : {kA, kB}) {
    EXPECT_EQ(nodes_.node(machine)->NodeNames().size(), 3);
    EXPECT_THAT(nodes_.node(machine)->access()->Leaving(), IsEmpty());
    EXPECT_TRUE(nodes_.node(machine)->IsReadOnly(kReader));
  }
}

TEST_F(ReadOnlyMember, ItsReportSettlesAndMergesNothing) {
  RunOnly({kA, kC});
  Write(kA, "unsent", "u");
  Sleep(10 * kSecond);
  const uint64_t actor = JournalOf(kA).shared().journal->actor();
  journal::Progress* const claims = JournalOf(kC).shared().progress;
  const journal::Frontier records = claims->Own(Stage::kDurable);
  ASSERT_GT(journal::CountOf(records, actor), 0);
  claims->Advance(Stage::kMerged, records);
  claims->Advance(Stage::kFloor, records);
  claims->PassOn({{kB + 1, records}});
  Sleep(120 * kSecond);
  EXPECT_TRUE(JournalOf(kA).HasUnmergedRecords());
  EXPECT_LT(journal::CountOf(JournalOf(kA).shared().progress->Own(Stage::kFloor), actor),
            journal::CountOf(records, actor));
}

}  // namespace
}  // namespace kvfs::sim
