// The rules for logs, SQLite, LMDB and git's index.
#include "fs/model/git_format_test_support.h"
#include "tests/derive/apart.h"

namespace kvfs::fs::derive {
namespace {

using Logs = Apart;

TEST_F(Logs, AppendedLinesAreJoined) {
  const Bytes large = Bytes(20'000, 'x') + "\n";
  base()->Write("/small", "base\n");
  base()->Write("/large", large);
  for (const char* path : {"/small", "/large"}) {
    early()->Append(path, "same\nearly\n");
    late()->Append(path, "same\n");
  }
  ExpectJoined(
      {{"/small", "base\nsame\nearly\nsame\n"}, {"/large", large + "same\nearly\nsame\n"}});
  EXPECT_TRUE(Conflicts({}).empty());
}

TEST_F(Logs, LogThatBothSidesBeganIsJoined) {
  early()->Append("/log", "early\n");
  late()->Append("/log", "late\n");
  ExpectJoined({{"/log", "late\nearly\n"}});
}

TEST_F(Logs, LogThatWasEmptyAtFirstIsJoinedHoweverLateItsLinesCome) {
  early()->Append("/log", "early\n");
  late()->Append("/log", "");
  early().ReceiveAllOf(late());
  early().Work(/*days=*/2);
  late()->Append("/log", "late\n");
  Meet();
  early().Work();
  Meet();
  const Bytes log = early()->Read("/log");
  EXPECT_TRUE(log == "early\nlate\n" || log == "late\nearly\n") << log;
  EXPECT_EQ(ListingOf(early()).size(), 1U);
}

TEST_F(Logs, OnlyWholeAppendedLinesOfTextAreJoined) {
  for (const char* path : {"/part", "/binary", "/rewritten"}) {
    base()->Write(path, "0\n");
  }
  early()->Append("/part", "1");
  early()->Append("/binary", "\1\n");
  early()->Write("/rewritten", "0\n1\n");
  Listing expected{{"/part~", "0\n1"}, {"/binary~", "0\n\1\n"}, {"/rewritten~", "0\n1\n"}};
  for (const char* path : {"/part", "/binary", "/rewritten"}) {
    late()->Append(path, "2\n");
    expected.emplace(path, "0\n2\n");
  }
  ExpectJoined(expected);
}

TEST_F(Logs, LogThatIsRenamedBeforeTheJoinStillGetsItsLines) {
  base()->Write("/log", "base\n");
  early()->Append("/log", "early\n");
  late()->Append("/log", "late\n");
  Meet();
  late()->Chmod("/log", 0600);
  late()->Rename("/log", "/log.1");
  ExpectJoined({{"/log.1", "base\nearly\nlate\n"}});
}

TEST_F(Logs, JoinDoesNotBringBackADeletedLog) {
  base()->Write("/log", "base\n");
  early()->Append("/log", "early\n");
  late()->Append("/log", "late\n");
  Meet();
  early().Work();
  late().Work();
  late()->Unlink("/log");
  ExpectJoined({});
}

TEST_F(Logs, JoinedLogDoesNotRepeatItsLinesInTheNextLog) {
  early()->Append("/log", "early\n");
  late()->Append("/log", "late\n");
  late().ReceiveAllOf(early());
  late().Work();
  late()->Rename("/log", "/log.1");
  late()->Append("/log", "next\n");
  early()->Append("/log", "more\n");
  ExpectJoined({{"/log", "next\n"}, {"/log.1", "late\nearly\n"}, {"/log~", "early\nmore\n"}});
}

TEST_F(Logs, AppendsAfterALostConflictDoNotAbsorbItsCopy) {
  base()->Write("/log", "base\n");
  early()->Append("/log", "half");
  late()->Append("/log", "late\n");
  Meet();
  early()->Append("/log", "a longer line\n");
  ExpectJoined({{"/log", "base\nlate\na longer line\n"}, {"/log~", "base\nhalf"}});
}

class Databases : public Apart {
 protected:
  static Bytes Database(const Bytes& rows) { return Bytes("SQLite format 3\0", 16) + rows; }
  static Bytes Wal(const Bytes& rows) { return "\x37\x7f\x06\x82 a WAL header " + rows; }
  static Bytes Index(const Bytes& side) { return "\x18\xe2\x2d a WAL index of " + side; }
};

TEST_F(Databases, LosingWalStaysWithItsOwnDatabase) {
  base()->Write("/db", Database("base"));
  early()->Write("/db-wal", Wal("early"));
  early()->Write("/db-shm", Bytes(3, '\0'));
  late()->Write("/db", Database("late"));
  ExpectFiles({{"/db", Database("late")}, {"/db~", Database("base")}, {"/db-wal~", Wal("early")}});
  ASSERT_EQ(Conflicts().size(), 1U);
  EXPECT_EQ(early()->Read(Conflicts().front().versions.at(1).path + "-wal"), Wal("early"));
}

TEST_F(Databases, EqualDatabasesWithDifferentWalsAreBothKept) {
  base()->Write("/db", Database("base"));
  base()->Write("/db-wal", Wal("base"));
  const Ino wal = base().vfs().Walk("/db-wal");
  early()->Write("/db-wal", Wal("early"));
  late()->Write("/db-wal", Wal("late"));
  ExpectFiles({{"/db", Database("base")},
               {"/db-wal", Wal("late")},
               {"/db~", Database("base")},
               {"/db-wal~", Wal("early")}});
  EXPECT_EQ(Stat("/db-wal").ino, wal);
}

TEST_F(Databases, WalSurvivesTheOtherSidesCheckpoint) {
  base()->Write("/db", Database("base"));
  base()->Write("/db-wal", Wal("base"));
  early()->Append("/db-wal", " early");
  late()->Write("/db", Database("checkpointed"));
  late()->Unlink("/db-wal");
  ExpectFiles({{"/db", Database("base")},
               {"/db-wal", Wal("base early")},
               {"/db~", Database("checkpointed")}});
}

TEST_F(Databases, HotJournalIsNotLeftBesideTheWinner) {
  base()->Write("/db", Database("base"));
  early()->Write("/db-journal", "old pages");
  early()->Write("/db", Database("half written"));
  late()->Write("/db", Database("late"));
  ExpectFiles({{"/db", Database("late")},
               {"/db~", Database("half written")},
               {"/db-journal~", "old pages"}});
}

TEST_F(Databases, WalOfADeletedVersionIsNotLeftBesideAnother) {
  base()->Write("/db", Database("base"));
  early()->Write("/db", Database("early"));
  late()->Write("/db-wal", Wal("late"));
  late()->Unlink("/db");
  ExpectFiles({{"/db", Database("early")}, {"/db-wal~", Wal("late")}});
}

TEST_F(Databases, DatabasesInNewDirectoriesKeepTheirWals) {
  for (const auto& [side, rows] : {std::pair(&early(), "early"), std::pair(&late(), "late")}) {
    (*side)->Mkdir("/d");
    (*side)->Write("/d/db", Database("empty"));
    (*side)->Write("/d/db-wal", Wal(rows));
    (*side)->Write("/d/db-shm", Index(rows));
  }
  ExpectFiles({{"/d/db", Database("empty")},
               {"/d/db-wal", Wal("late")},
               {"/d/db~", Database("empty")},
               {"/d/db-wal~", Wal("early")}});
}

TEST_F(Databases, WalFollowsItsRenamedDatabase) {
  base()->Write("/db", Database("base"));
  early()->Write("/db-wal", Wal("early"));
  late()->Rename("/db", "/moved");
  ExpectFiles({{"/moved", Database("base")}, {"/moved-wal", Wal("early")}});
}

TEST_F(Databases, WalBringsItsDeletedDatabaseBack) {
  base()->Write("/db", Database("base"));
  early()->Write("/db-wal", Wal("early"));
  late()->Unlink("/db");
  ExpectFiles({{"/db", Database("base")}, {"/db-wal", Wal("early")}});
}

TEST_F(Databases, WalStaysWithADatabaseThatWasReplacedByRename) {
  base()->Write("/db", Database("base"));
  early()->Write("/db-wal", Wal("early"));
  late()->Save("/db", Database("restored"));
  ExpectFiles(
      {{"/db", Database("restored")}, {"/db~", Database("base")}, {"/db-wal~", Wal("early")}});
}

TEST_F(Databases, NextConnectionGetsANewWalIndex) {
  base()->Write("/db", Database("base"));
  base()->Write("/db-shm", Index("base"));
  for (const auto& [side, rows] : {std::pair(&early(), "early"), std::pair(&late(), "late")}) {
    (*side)->Write("/db-wal", Wal(rows));
    (*side)->Write("/db-shm", Index(rows));
  }
  Listing expected{{"/db", Database("base")},
                   {"/db-wal", Wal("late")},
                   {"/db~", Database("base")},
                   {"/db-wal~", Wal("early")}};
  ExpectFiles(expected);
  early()->Write("/db-shm", Index("next"));
  expected.emplace("/db-shm", Index("next"));
  ExpectFiles(expected);
}

TEST_F(Databases, ContestedLockFileOfLmdbGoes) {
  base()->Write("/data.mdb", "base");
  early()->Write("/lock.mdb", "\xde\xc0\xef\xbe the early side");
  late()->Write("/lock.mdb", "\xde\xc0\xef\xbe the late side");
  ExpectFiles({{"/data.mdb", "base"}});
}

TEST_F(Databases, OrdinaryFilesWithSuchNamesAreIndependent) {
  base()->Write("/travel", "base");
  for (const auto& [side, text] : {std::pair(&early(), "early"), std::pair(&late(), "late")}) {
    (*side)->Write("/travel-shm", text);
    (*side)->Write("/alone-shm", Index(text));
  }
  early()->Write("/travel-journal", "early");
  late()->Write("/travel", "late");
  ExpectFiles({{"/travel", "late"},
               {"/travel-journal", "early"},
               {"/travel-shm", "late"},
               {"/travel-shm~", "early"},
               {"/alone-shm", Index("late")},
               {"/alone-shm~", Index("early")}});
}

using GitIndexes = Apart;

TEST_F(GitIndexes, RefreshedIndexLosesWithoutACopy) {
  base()->Write("/HEAD", "");
  base()->Write("/index", git::TestIndex('a', '0'));
  early()->Save("/index", git::TestIndex('b', '1'));
  late()->Save("/index", git::TestIndex('a', '2'));
  late()->Save("/index", git::TestIndex('a', '3'));
  ExpectFiles({{"/HEAD", ""}, {"/index", git::TestIndex('b', '1')}});
}

TEST_F(GitIndexes, IndexesWithStagedWorkAreBothKept) {
  base()->Write("/HEAD", "");
  base()->Save("/index", git::TestIndex('a', '0'));
  early()->Save("/index", git::TestIndex('b', '1'));
  late()->Save("/index", git::TestIndex('c', '2'));
  ExpectFiles(
      {{"/HEAD", ""}, {"/index", git::TestIndex('c', '2')}, {"/index~", git::TestIndex('b', '1')}});
}

class GitCheckout : public Apart {
 protected:
  void SetUp() override {
    base()->Mkdir("/refs");
    base()->Mkdir("/refs/heads");
    base()->Write("/HEAD", kOnMain);
    base()->Write(kMain, "base");
    base()->Save("/index", git::TestIndex('a', '0'));
  }
  static void Commit(Machine& machine, char staged, const Bytes& commit) {
    machine->Save("/index", git::TestIndex(staged, '0'));
    machine->Save(kMain, commit);
  }
  void ExpectWinners(const Bytes& head, const Bytes& main, char staged) {
    Meet();
    EXPECT_EQ(early()->Read("/HEAD"), head);
    EXPECT_EQ(early()->Read(kMain), main);
    EXPECT_EQ(early()->Read("/index"), git::TestIndex(staged, '0'));
  }

  static constexpr const char* kMain = "/refs/heads/main";
  static constexpr const char* kOnMain = "ref: refs/heads/main\n";
};

TEST_F(GitCheckout, LaterStagingTakesItsBranchAlong) {
  Commit(early(), 'b', "early");
  late()->Save("/index", git::TestIndex('c', '0'));
  ExpectWinners(kOnMain, "base", 'c');
  EXPECT_EQ(ListingOf(early()).find("/refs/heads/main~")->second, "early");
}

TEST_F(GitCheckout, EarlierStagingLeavesNoCopyOfTheBranch) {
  early()->Save("/index", git::TestIndex('b', '0'));
  Commit(late(), 'c', "late");
  ExpectWinners(kOnMain, "late", 'c');
  EXPECT_EQ(Conflicts().size(), 1U);
}

TEST_F(GitCheckout, EarlierStagingDoesNotHideAPackedBranch) {
  early()->Save("/index", git::TestIndex('b', '0'));
  Commit(late(), 'c', "late");
  late()->Unlink(kMain);
  Meet();
  early().Work(/*days=*/2);
  Meet();
  EXPECT_EQ(early().vfs().Walk(kMain), 0U);
}

TEST_F(GitCheckout, LaterCommitTakesHeadBack) {
  early()->Save("/index", git::TestIndex('b', '0'));
  early()->Save("/HEAD", "ref: refs/heads/other\n");
  Commit(late(), 'c', "late");
  ExpectWinners(kOnMain, "late", 'c');
}

TEST_F(GitCheckout, StagingOnAPackedBranchLosesToACommit) {
  base()->Unlink(kMain);
  Commit(early(), 'b', "early");
  late()->Save("/index", git::TestIndex('c', '0'));
  ExpectWinners(kOnMain, "early", 'b');
}

TEST_F(GitCheckout, StatusAndUnchangedSavesAreNoWork) {
  Commit(early(), 'b', "early");
  late()->Save("/index", git::TestIndex('a', '1'));
  late()->Save("/HEAD", kOnMain);
  late()->Save(kMain, "base");
  ExpectWinners(kOnMain, "early", 'b');
  EXPECT_TRUE(Conflicts().empty());
}

}  // namespace
}  // namespace kvfs::fs::derive
