// Machines that are added, removed and replaced while most others are off.
#include "fs/cache/on_demand.h"
#include "fs/files/content_reader.h"
#include "fs/history/restore/history.h"
#include "kvcore/node/rpc/bus_fork.h"
#include "tests/sim/local_first/roster_test_support.h"

namespace kvfs::sim {
namespace {

using journal::Storage;

// A and B vote, and B is off.
class Newcomer : public FiveMachines {
 protected:
  Newcomer() {
    Write(kA, "old", Chunks("ab"));
    Sleep(10 * kSecond);
    RunOnly({kA});
  }
};

TEST_F(Newcomer, WorksOfflineAndKeepsItsContentWithoutAVote) {
  Invite(kA, kC);
  Sleep(kHour);
  EXPECT_TRUE(nodes_.node(kA)->members()->HoldsAllContent(kC + 1));
  EXPECT_THAT(StuckJobs(kC), IsEmpty());
  RunOnly({});
  RunOnly({kC});
  EXPECT_EQ(VotersOn(kC), (Machines{kA, kB}));
  EXPECT_EQ(Read(kC, "old"), Chunks("ab"));
  Write(kC, "new", Chunks("c"));
  RunOnly({kA, kB, kC});
  EXPECT_TRUE(VotersBecome(kB, {kA, kB, kC}));
  EXPECT_TRUE(Shows(kB, "new", Chunks("c")));
}

TEST_F(Newcomer, InvitesAnotherWhileAllVotersAreOff) {
  Invite(kA, kC);
  Sleep(20 * kSecond);
  RunOnly({kC});
  Invite(kC, kD);
  Write(kD, "new", "d");
  EXPECT_TRUE(Shows(kC, "new", "d"));
  EXPECT_EQ(Read(kD, "old"), Chunks("ab"));
}

TEST_F(Newcomer, MeetsOneThatWasInvitedElsewhere) {
  for (const auto& [inviter, machine] : {std::pair<size_t, size_t>(kA, kC), {kB, kD}}) {
    RunOnly({inviter});
    Invite(inviter, machine);
    Write(machine, "from" + std::to_string(machine), "x");
    Sleep(20 * kSecond);
  }
  RunOnly({kA, kB});
  RunOnly({kA, kC});
  RunOnly({kB, kD});
  RunOnly({kC, kD});
  Write(kC, "last", "y");
  EXPECT_TRUE(Shows(kD, "last", "y"));
  EXPECT_THAT(Names(kD), ElementsAre("from2", "from3", "last", "old"));
}

TEST_F(Newcomer, CountsForSettlingOnAMachineThatItHasNeverMet) {
  Invite(kA, kC);
  Sleep(20 * kSecond);
  RunOnly({kC});
  ASSERT_EQ(Try(kC, &SimFiles::WriteAt, "old", uint64_t{kChunkBytes}, Chunks("c")), 0);
  RunOnly({kA, kB});
  Remove(kB, "old");
  Sleep(kHour);
  EXPECT_GT(CountKeys(kB, journal::Table::kRecord), 0U);
  RunOnly({kA, kB, kC});
  EXPECT_TRUE(Shows(kB, "old", Chunks("ac")));
}

TEST_F(Newcomer, ForgetsDeletedFilesWhoseBytesItNeverHad) {
  const size_t rows = CountKeys(kA, journal::Table::kTreeRow);
  Write(kA, "small", "secret");
  Write(kA, "large", Chunks("sssssssss"));
  ASSERT_EQ(Try(kA, &SimFiles::WriteAt, "large", uint64_t{10}, Bytes("patch")), 0);
  Remove(kA, "small");
  Remove(kA, "large");
  Invite(kA, kC);
  Sleep(20 * kSecond);
  EXPECT_FALSE(mounts_[kC].client->local_replica()->HasChunk(Sha256(Chunks("s"))));
  EXPECT_GT(CountKeys(kC, journal::Table::kTreeRow), rows);
  RunOnly({kC});
  LockOut(kC, kA);
  LockOut(kC, kB);
  Sleep(kHour);
  EXPECT_EQ(CountJobs(kC), 0U);
  EXPECT_EQ(CountKeys(kC, journal::Table::kTreeRow), rows);
  EXPECT_THAT(StuckJobs(kC), IsEmpty());
}

TEST_F(Newcomer, NamesAFileThatCameBackWithoutItsBytes) {
  Write(kA, "small", "first");
  RunOnly({kA, kB});
  RunOnly({kB});
  ASSERT_EQ(Try(kB, &SimFiles::Rename, std::string("small"), std::string("renamed")), 0);
  RunOnly({kA});
  Write(kA, "small", "second");
  Remove(kA, "small");
  Invite(kA, kC);
  Sleep(20 * kSecond);
  RunOnly({kB, kC});
  Admit(kB, kC, Storage::kFilling);  // as if it had met A for a moment
  Sleep(20 * kSecond);
  EXPECT_THAT(Names(kC), ElementsAre("old", "renamed"));
  EXPECT_THAT(Read(kC, "renamed"), StartsWith("errno"));
  LockOut(kC, kA);
  Sleep(60 * kSecond);
  EXPECT_THAT(nodes_.Run(mounts_[kC].vfs->on_demand()->losses()->List())->paths,
              ElementsAre("/renamed"));
  LetIn(kC, kA);
  RunOnly({kA, kB, kC});
  EXPECT_TRUE(Shows(kB, "renamed", "second"));
  EXPECT_TRUE(Shows(kC, "renamed", "second"));
}

TEST_F(Newcomer, GetsTheRestWhenItsInviterWasThin) {
  ASSERT_TRUE(nodes_.Run(ops::SetThin(nodes_.node(kA), true)).ok());
  RunOnly({kA, kB});
  Write(kB, "uncached", Chunks("u"));
  Sleep(30 * kSecond);
  RunOnly({kA});
  Invite(kA, kC);
  Sleep(30 * kSecond);
  EXPECT_EQ(Read(kC, "old"), Chunks("ab"));
  EXPECT_FALSE(nodes_.node(kA)->members()->HoldsAllContent(kC + 1));
  EXPECT_THAT(nodes_.Run(mounts_[kC].vfs->on_demand()->losses()->List())->paths,
              ElementsAre("/uncached"));
  RunOnly({kA, kB});
  RunOnly({kB, kC});
  RunOnly({kC});
  EXPECT_EQ(Read(kC, "uncached"), Chunks("u"));
  EXPECT_TRUE(nodes_.node(kC)->members()->HoldsAllContent(kC + 1));
}

TEST_F(Newcomer, BecomesThinAndFullAgainWithoutAVote) {
  Invite(kA, kC, Storage::kThin);
  Sleep(20 * kSecond);
  EXPECT_FALSE(mounts_[kC].client->local_replica()->HasChunk(Sha256(Chunks("a"))));
  ASSERT_TRUE(nodes_.Run(ops::SetThin(nodes_.node(kC), false)).ok());
  Sleep(20 * kSecond);
  RunOnly({kC});
  EXPECT_EQ(Read(kC, "old"), Chunks("ab"));
}

TEST_F(FiveMachines, ThatEachBecomeThinStillSync) {
  for (const size_t machine : {kA, kB}) {
    RunOnly({machine});
    ASSERT_EQ(nodes_.Run(ops::SetThin(nodes_.node(machine), true)).message(), "");
  }
  RunOnly({kA, kB});
  Write(kA, "f", Chunks("f"));
  EXPECT_TRUE(Shows(kB, "f", Chunks("f")));
}

// D reaches all voters, but their messages about layouts are lost, so it gets no vote.
class WithoutVote : public FiveMachines {
 protected:
  WithoutVote() : FiveMachines(3) {
    MakeStrong(kA, "strong");
    Write(kA, "db", "0");
    DropAlso([](const env::Message& message) {
      node::pb::RpcHeader header;
      return message.type == node::kRpcType && header.ParseFromString(message.header) &&
             header.method() == static_cast<uint32_t>(replication::Method::kLayout);
    });
    Invite(kA, kD);
    Sleep(20 * kSecond);
  }
};

TEST_F(WithoutVote, LocksAreExact) {
  const std::array files{Open(kA, "db"), Open(kD, "db")};
  for (size_t turn = 0; turn < 6; ++turn) {
    const OpenFile& holder = files[turn % 2];
    Lock(holder, std::make_shared<fs::LockWait>());
    EXPECT_EQ(fs::JoinPieces(*nodes_.Run(holder.vfs->Read(holder.ino, holder.handle, 0, 9))),
              std::to_string(turn));
    Sleep(2 * fs::LockOptions().lease_micros);
    EXPECT_EQ(TryLock(files[1 - turn % 2]), EAGAIN) << turn;
    EXPECT_TRUE(
        nodes_.Run(holder.vfs->Write(holder.ino, holder.handle, 0, std::to_string(turn + 1))).ok());
    Unlock(holder);
  }
  EXPECT_EQ(VotersOn(kD), (Machines{kA, kB, kC}));
}

TEST_F(WithoutVote, LockOutlastsTheVote) {
  const OpenFile held = Open(kD, "db");
  Lock(held);
  DropAlso({});
  ASSERT_TRUE(VotersBecome(kD, {kA, kB, kC, kD}));
  EXPECT_EQ(TryLock(Open(kB, "db")), EAGAIN);
  EXPECT_FALSE(held.vfs->IsFenced(held.handle));
}

TEST_F(WithoutVote, StrongDirectoriesAreExact) {
  MakeDirectory(kD, "strong/once");
  EXPECT_EQ(Try(kB, &SimFiles::MakeDirectory, "strong/once"), EEXIST);
  MakeDirectory(kB, "strong/twice");
  EXPECT_EQ(Try(kD, &SimFiles::MakeDirectory, "strong/twice"), EEXIST);
  RunOnly({kA, kD});
  EXPECT_EQ(Try(kD, &SimFiles::MakeDirectory, "strong/without"), ETIMEDOUT) << "D is no voter";
}

class FourVoters : public FiveMachines {
 protected:
  FourVoters() : FiveMachines(4) {}

  std::multiset<Bytes> AllContents(size_t machine) {
    std::multiset<Bytes> contents;
    for (std::vector<std::string> open{""}; !open.empty();) {
      const std::string directory = open.back();
      open.pop_back();
      for (const std::string& name : Names(machine, directory)) {
        const std::string path = directory.empty() ? name : directory + "/" + name;
        if (const Bytes content = Read(machine, path);
            content.starts_with("errno") && !Names(machine, path).contains("cannot be listed")) {
          open.push_back(path);
        } else {
          contents.insert(content);
        }
      }
    }
    return contents;
  }
};

TEST_F(FourVoters, FreeSpaceAlone) {
  Write(kA, "f", Chunks("ab"));
  Sleep(10 * kSecond);
  RunOnly({kB});
  ASSERT_EQ(Try(kB, &SimFiles::Rename, std::string("f"), std::string("kept")), 0);
  RunOnly({kA});
  Remove(kA, "f");
  Sleep(120 * kSecond);
  EXPECT_FALSE(mounts_[kA].client->local_replica()->HasChunk(Sha256(Chunks("a"))));
  RunOnly({kA, kB});
  RunOnly({kA});
  EXPECT_EQ(Read(kA, "kept"), Chunks("ab"));
}

TEST_F(FourVoters, SettleWithoutARemovedOneBeforeAnyVote) {
  RunOnly({kA});
  LockOut(kA, kD);
  Write(kA, "f", "x");
  for (const size_t machine : {kB, kC}) {
    RunOnly({kA, machine});
  }
  EXPECT_EQ(VotersOn(kA), (Machines{kA, kB, kC, kD}));
  const journal::Journal::Extent extent = JournalOf(kA).shared().journal->extent();
  EXPECT_EQ(extent.floor, extent.applied);
  Sleep(31 * kDay);
  Write(kA, "g", "x");
  for (const size_t machine : {kB, kC}) {
    RunOnly({kA, machine});
  }
  EXPECT_EQ(CountKeys(kA, journal::Table::kRecord), 0U) << "they are kept a month for an undo";
}

TEST_F(FourVoters, ForceTheLayoutWhenHalfAreRemoved) {
  RunOnly({kA, kB});
  LockOut(kA, kC);
  LockOut(kB, kD);
  ASSERT_TRUE(VotersBecome(kB, {kA, kB}));
  Sleep(10 * kSecond);
  MakeStrong(kB, "strong");
  Write(kA, "strong/f", "x");

  RunOnly({kA, kB, kD});
  Write(kD, "unsent", Chunks("d"));
  LetIn(kA, kD);
  EXPECT_TRUE(VotersBecome(kD, {kA, kB, kD}));
  EXPECT_TRUE(Shows(kB, "unsent", Chunks("d")));
  EXPECT_TRUE(Shows(kD, "strong/f", "x"));
}

TEST_F(FourVoters, ForceNothingIfAStrongDirectoryExists) {
  MakeStrong(kA, "strong");
  RunOnly({kA, kB});
  LockOut(kA, kC);
  LockOut(kA, kD);
  Sleep(kHour);
  EXPECT_EQ(VotersOn(kA), (Machines{kA, kB, kC, kD}));
  EXPECT_EQ(Try(kA, &SimFiles::Write, "strong/f", "x"), ETIMEDOUT);
  Write(kA, "f", "x");
  EXPECT_TRUE(Shows(kB, "f", "x"));
}

TEST_F(FourVoters, LockOutTheMachineThatAThiefHasInvited) {
  RunOnly({kA});
  LockOut(kA, kD);
  Write(kA, "secret", "x");
  RunOnly({kB, kD});
  Invite(kD, kE);
  Sleep(20 * kSecond);
  ASSERT_TRUE(MembersOn(kB).contains(kE));
  RunOnly({kA, kB, kD, kE});
  EXPECT_TRUE(Shows(kB, "secret", "x"));
  Sleep(60 * kSecond);
  EXPECT_EQ(MembersOn(kB), (Machines{kA, kB, kC}));
  EXPECT_THAT(Names(kE), IsEmpty());
  LetIn(kB, kE);
  EXPECT_TRUE(Shows(kE, "secret", "x"));
  EXPECT_THAT(Names(kD), IsEmpty());
}

TEST_F(FourVoters, KeepARemovedMachinesEditOfAFileThatTheyHaveForgotten) {
  MakeDirectory(kA, "d");
  Write(kA, "d/f", Chunks("ab"));
  Sleep(10 * kSecond);
  LockOut(kA, kD);
  Sleep(10 * kSecond);
  ASSERT_EQ(Try(kD, &SimFiles::WriteAt, "d/f", uint64_t{kChunkBytes}, Chunks("c")), 0);
  Write(kD, "d/new", "n");
  Remove(kA, "d/f");
  ASSERT_EQ(Try(kA, &SimFiles::RemoveDirectory, std::string("d")), 0);
  Sleep(kHour);
  LetIn(kA, kD);
  Sleep(120 * kSecond);
  for (const size_t machine : {size_t{kA}, kD}) {
    EXPECT_TRUE(AllContents(machine) == (std::multiset<Bytes>{Chunks("ac"), "n"}))
        << machine << " has " << ::testing::PrintToString(Names(machine));
  }
}

TEST_F(FiveMachines, ThatHaveRemovedEachOtherMeetAgain) {
  for (const auto& [machine, other] : {std::pair<size_t, size_t>(kA, kB), {kB, kA}}) {
    RunOnly({machine});
    LockOut(machine, other);
    ASSERT_TRUE(VotersBecome(machine, {machine}));
    Write(machine, "from" + std::to_string(machine), Chunks(std::to_string(machine)));
    Sleep(kHour);
  }
  RunOnly({kA});
  LetIn(kA, kB);
  RunOnly({kB});
  LetIn(kB, kA);
  RunOnly({kA, kB});
  EXPECT_TRUE(Shows(kA, "from1", Chunks("1")));
  EXPECT_TRUE(Shows(kB, "from0", Chunks("0")));
  EXPECT_TRUE(VotersBecome(kA, {kA, kB}));
  Write(kA, "later", "x");
  Sleep(60 * kSecond);
  EXPECT_EQ(CountKeys(kA, journal::Table::kRecord) + CountKeys(kB, journal::Table::kRecord), 0U);
}

TEST_F(FiveMachines, MachineThatIsLetInAgainCountsAsBehind) {
  RunOnly({kA});
  LockOut(kA, kB);
  ASSERT_TRUE(VotersBecome(kA, {kA}));
  Write(kA, "f", Chunks("a"));
  Sleep(60 * kSecond);
  LetIn(kA, kB);
  const auto lacked = [this] { return JournalOf(kA).Summarize().peers.at(0).behind.changes; };
  EXPECT_GT(lacked(), 0U);
  RunOnly({kA, kB});
  EXPECT_TRUE(Within(60 * kSecond, [&] { return lacked() == 0; }));
  EXPECT_EQ(Read(kB, "f"), Chunks("a"));
}

TEST_F(FiveMachines, HistorySurvivesTheCopyOfAnotherTree) {
  ASSERT_TRUE(nodes_.Run(mounts_[kB].vfs->history()->SetPeriod(365 * kDay)).ok());
  Write(kB, "note", "first");
  Write(kB, "gone", Chunks("g"));
  Sleep(3 * kDay);  // thinning keeps a state that has lasted so long
  const int64_t then = fs::history::WallMicros(mounts_[kB].env.clock);
  Sleep(kSecond);
  Write(kB, "note", "second");
  Sleep(20 * kSecond);
  RunOnly({kA});
  LockOut(kA, kB);
  ASSERT_TRUE(VotersBecome(kA, {kA}));
  Write(kA, "note", "third");
  Remove(kA, "gone");
  Sleep(31 * kDay);
  Write(kA, "later", "x");
  Sleep(60 * kSecond);
  ASSERT_EQ(CountKeys(kA, journal::Table::kRecord), 0U) << "B could catch up without a copy";
  const auto past = [&](const char* path) {
    const fs::history::RewindRequest request{.path = path, .at = then};
    const auto piece = nodes_.Run(mounts_[kB].vfs->history()->Read(&request, 0));
    return piece.ok() ? piece->bytes : "errno " + std::to_string(piece.error().value());
  };
  RunOnly({kB});
  Sleep(kHour);
  ASSERT_EQ(past("/note"), "first");
  RunOnly({kA});
  LetIn(kA, kB);
  RunOnly({kA, kB});
  ASSERT_TRUE(Within(60 * kSecond, [&] { return Read(kB, "note") == "third"; }));
  EXPECT_EQ(past("/note"), "first");
  EXPECT_TRUE(past("/gone") == Chunks("g"));
}

// A had the only full copy, and is dead. B has cached one of the two files.
class DeadServer : public FiveMachines {
 protected:
  DeadServer() : FiveMachines(3) {
    for (const size_t machine : {kB, kC}) {
      EXPECT_TRUE(nodes_.Run(ops::SetThin(nodes_.node(machine), true)).ok());
      Sleep(20 * kSecond);
    }
    Write(kA, "cached", Chunks("c"));
    Write(kA, "lost", Chunks("l"));
    EXPECT_TRUE(Shows(kB, "cached", Chunks("c")));
    RunOnly({kB, kC});
  }

  void ExpectTakeOverAndReturnOfTheDisk() {
    ASSERT_TRUE(VotersBecome(kD, {kB, kC, kD}));
    Sleep(30 * kSecond);
    EXPECT_THAT(nodes_.Run(mounts_[kD].vfs->on_demand()->losses()->List())->paths,
                ElementsAre("/lost"));
    RunOnly({kD});
    EXPECT_EQ(Read(kD, "cached"), Chunks("c"));
    LetIn(kD, kA);
    RunOnly({kB, kD});
    RunOnly({kA, kB, kD});
    Sleep(60 * kSecond);
    EXPECT_THAT(nodes_.Run(mounts_[kD].vfs->on_demand()->losses()->List())->paths, IsEmpty());
    RunOnly({kD});
    EXPECT_EQ(Read(kD, "lost"), Chunks("l"));
  }
};

TEST_F(DeadServer, IsRemovedBeforeItsSuccessorJoins) {
  LockOut(kC, kA);
  Sleep(60 * kSecond);
  Invite(kC, kD);
  ExpectTakeOverAndReturnOfTheDisk();
}

TEST_F(DeadServer, IsRemovedAfterItsSuccessorHasJoined) {
  Invite(kC, kD);
  Sleep(60 * kSecond);
  LockOut(kC, kA);
  ExpectTakeOverAndReturnOfTheDisk();
}

// Two weeks, or a year with KVFS_LONG=1.
TEST_F(FiveMachines, OfWhichAtMostTwoAreOnKeepTheirCosts) {
  const size_t days = std::getenv("KVFS_LONG") != nullptr ? 365 : 14;
  WriteDocuments();
  Sleep(30 * kSecond);
  for (const size_t machine : {size_t{kC}, kD, kE}) {
    RunOnly({machine - 1});
    Invite(machine - 1, machine);
    Sleep(30 * kSecond);
  }
  const auto visit_all = [&](const std::function<void(size_t)>& work) {
    for (size_t machine = 0; machine < kMachines && !HasFailure(); ++machine) {
      RunOnly({machine, (machine + 1) % kMachines});
      work(machine);
      Sleep(kHour / 20);
    }
  };
  for (int round = 0; round < 3; ++round) {  // until neighbours have heard of each other
    visit_all([](size_t) {});
  }
  for (size_t day = 0; day < days; ++day) {
    visit_all([&](size_t machine) { Work(machine, day * kMachines + machine); });
    RunOnly({});
    Sleep(kDay - kHour / 3);
  }
  visit_all([](size_t) {});
  visit_all([](size_t) {});
  visit_all([&](size_t machine) {
    EXPECT_EQ(Names(machine).size(), kDocuments + 1);
    EXPECT_LE(StoredBytes(machine), kDocuments * kDocumentBytes * 13 / 10) << machine;
  });
}

}  // namespace
}  // namespace kvfs::sim
