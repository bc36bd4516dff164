// The rules that depend on what a file holds, and those for kvfs's own data.
#include <gtest/gtest.h>
#include "fs/admin/conflict_list.h"
#include "fs/model/git_format_test_support.h"
#include "fs/programs/program_files.h"
#include "fs/resolver/scenarios/conflict_test_support.h"
#include "fs/subtrees/quotas.h"

namespace kvfs::fs {
namespace {

// Paths and contents. A conflict mark is shown as "~" at the end of the path.
using Listing = std::multimap<std::string, std::string>;

// Changes on `early` come before those on `late`.
class ConflictRules : public ::testing::Test {
 protected:
  ConflictSide& base() { return base_; }
  ConflictSide& early() { return Fork().a; }
  ConflictSide& late() { return Fork().b; }
  ConflictSide& merged() { return *merged_; }

  void ExpectFiles(const Listing& expected) {
    for (const bool early_is_trunk : {true, false}) {
      merged_ = Fork().Merge(early_is_trunk);
      ResolveAll(merged_.get());
      ExpectWhole(merged_.get());
      EXPECT_EQ(Files(), expected);
    }
  }
  Listing Files() {
    Listing files;
    for (const auto& [path, what] : merged_->WholeTree()) {
      const std::string plain = WithoutConflictMarks(path);
      if (what != "dir") {
        files.emplace(plain == path ? path : plain + "~", what.substr(5));
      }
    }
    return files;
  }
  ConflictFork& Fork() {
    if (fork_ == nullptr) {
      fork_ = std::make_unique<ConflictFork>(base_.Contents());
    }
    return *fork_;
  }
  // Merges what `side` has done since it had the contents `sent`.
  void MergeAgain(const testing::Contents& sent, ConflictSide* side) {
    merged_ = std::make_unique<ConflictSide>(
        5, testing::MergeContents(sent, merged_->Contents(), side->Contents(),
                                  [](ByteView) { return true; }));
    ResolveAll(merged_.get());
    ExpectWhole(merged_.get());
  }
  void MergeWithoutWaiting() {
    merged_ = Fork().Merge();
    merged_->Contents();
  }

  static Bytes Database(const Bytes& rows) { return Bytes("SQLite format 3\0", 16) + rows; }
  static Bytes Wal(const Bytes& rows) { return "\x37\x7f\x06\x82 a WAL header " + rows; }

  // Sets the quota of /q while the other side is away.
  static void Limit(ConflictSide* side, std::optional<QuotaState> limits) {
    const Ino directory = side->vfs.Walk("/q");
    side->vfs.cluster().unmerged = {keys::DirectoryPk(directory)};
    EXPECT_TRUE(side->vfs.Await(SetQuota(&side->vfs.cluster(), directory, limits)).ok());
  }
  QuotaState Quota() {
    return merged()
        .vfs.Await(merged().vfs->quotas()->Get(merged().vfs.Walk("/q")))
        ->value_or(QuotaState());
  }

 private:
  ConflictSide base_{1, {}};
  std::unique_ptr<ConflictFork> fork_;
  std::unique_ptr<ConflictSide> merged_;
};

TEST_F(ConflictRules, EmptyFileLosesWithoutACopy) {
  base().Write("/old", "base");
  for (const char* path : {"/old", "/new"}) {
    early().Write(path, "work");
    late().Write(path, "");
  }
  ExpectFiles({{"/old", "work"}, {"/new", "work"}});
}

TEST_F(ConflictRules, EqualFileThatWasStillBeingWrittenKeepsNoCopy) {
  early().Write("/f", "first half");
  late().Write("/f", "first half, second half");
  MergeWithoutWaiting();
  ASSERT_EQ(Files().size(), 2U);
  merged().Append(merged().WholeTree().rbegin()->first, ", second half");
  ResolveAll(&merged());
  EXPECT_EQ(Files(), (Listing{{"/f", "first half, second half"}}));
}

TEST_F(ConflictRules, AppendedLinesAreJoinedEvenIfEqual) {
  const Bytes large = Bytes(20'000, 'x') + "\n";
  base().Write("/small", "base\n");
  base().Write("/large", large);
  for (const char* path : {"/small", "/large"}) {
    early().Append(path, "same\nearly\n");
    late().Append(path, "same\n");
  }
  ExpectFiles({{"/small", "base\nsame\nearly\nsame\n"}, {"/large", large + "same\nearly\nsame\n"}});
}

TEST_F(ConflictRules, LogThatBothSidesBeganIsJoined) {
  early().Append("/log", "early\n");
  late().Append("/log", "late\n");
  ExpectFiles({{"/log", "late\nearly\n"}});
}

TEST_F(ConflictRules, LogThatWasDroppedBeforeItsFirstLineArrivedIsJoined) {
  early().Append("/log", "early\n");
  late().Append("/log", "");
  const testing::Contents sent = late().Contents();
  MergeWithoutWaiting();
  ASSERT_EQ(Files(), (Listing{{"/log", "early\n"}}));
  late().Append("/log", "late\n");
  MergeAgain(sent, &late());
  EXPECT_EQ(Files(), (Listing{{"/log", "early\nlate\n"}}));
}

// The early side's first version has arrived, lost and got a copy. Its later commits are still due.
class PartlyArrived : public ConflictRules {
 protected:
  void SetUp() override {
    base().Write("/f", "base");
    early().Write("/f", Bytes(20'000, 'e'));
    late().Write("/f", "late");
    sent_ = early().Contents();
    MergeWithoutWaiting();
    ASSERT_EQ(Files(), (Listing{{"/f", "late"}, {"/f~", Bytes(20'000, 'e')}}));
    copy_ = merged().WholeTree().rbegin()->first;
  }
  std::multiset<Bytes> ContentsAfterTheRest() {
    MergeAgain(sent_, &early());
    std::multiset<Bytes> contents;
    for (const auto& [path, content] : Files()) {
      contents.insert(content.substr(0, 6));
    }
    return contents;
  }
  using Contents = std::multiset<Bytes>;
  static constexpr SideOptions kEarlyWriter{.continues = 2};

  testing::Contents sent_;
  std::string copy_;
};

TEST_F(PartlyArrived, CopyOfAnOverwrittenVersionGoes) {
  early().Write("/f", "second");
  EXPECT_EQ(ContentsAfterTheRest(), (Contents{"late", "second"}));
}

TEST_F(PartlyArrived, CopyOfADeletedVersionGoes) {
  early().Unlink("/f");
  EXPECT_EQ(ContentsAfterTheRest(), (Contents{"late"}));
}

TEST_F(PartlyArrived, CopyOfAVersionThatASaveReplacedGoes) {
  early().Save("/f", "second");
  EXPECT_EQ(ContentsAfterTheRest(), (Contents{"late", "second"}));
}

TEST_F(PartlyArrived, CopyStaysAfterAChmod) {
  early().Chmod("/f", 0600);
  EXPECT_EQ(ContentsAfterTheRest(), (Contents{"late", "eeeeee"}));
}

TEST_F(PartlyArrived, CopyThatAUserHasWrittenStays) {
  merged().Write(copy_, "edited");
  early().Write("/f", "second");
  EXPECT_EQ(ContentsAfterTheRest(), (Contents{"late", "second", "edited"}));
}

TEST_F(PartlyArrived, CopyThatAUserHasRenamedStays) {
  merged().Rename(copy_, "/kept");
  early().Write("/f", "second");
  EXPECT_EQ(ContentsAfterTheRest(), (Contents{"late", "second", "eeeeee"}));
}

TEST_F(PartlyArrived, CopyThatAUserHasMovedStays) {
  merged().Mkdir("/kept");
  merged().Rename(copy_, "/kept" + copy_);
  early().Write("/f", "second");
  EXPECT_EQ(ContentsAfterTheRest(), (Contents{"late", "second", "eeeeee"}));
}

TEST_F(PartlyArrived, CopyThatItsOwnWriterHasWrittenStays) {
  ConflictSide writer(6, merged().Contents(), kEarlyWriter);
  writer.Write(copy_, "edited");
  early().Write("/f", "second");
  early().Write("/f", "third");
  MergeAgain(merged().Contents(), &writer);
  EXPECT_EQ(ContentsAfterTheRest(), (Contents{"late", "third", "edited"}));
}

TEST_F(PartlyArrived, CopyStaysIfItsWriterReplacesTheWinner) {
  const testing::Contents resolved = merged().Contents();
  ConflictSide writer(6, resolved, kEarlyWriter);
  writer.Write("/f", "third");
  merged().Write("/f", "fourth");
  MergeAgain(resolved, &writer);
  EXPECT_EQ(Files().size(), 3U);
  EXPECT_EQ(merged().Read(copy_), Bytes(20'000, 'e'));
}

TEST_F(ConflictRules, WinnerGoesIfItsWritersDeletionArrivesAfterTheResolution) {
  base().Write("/f", "base");
  early().Write("/f", "early");
  late().Write("/f", "late");
  const auto sent = late().Contents();
  MergeWithoutWaiting();
  late().Unlink("/f");
  MergeAgain(sent, &late());
  EXPECT_EQ(Files(), (Listing{{"/f~", "early"}}));
}

TEST_F(ConflictRules, MovedNameYieldsToARenameAlthoughAnotherFileContestsIt) {
  early().Mkdir("/d");
  late().Mkdir("/d");
  late().Write("/d/tmp", "first");
  const testing::Contents sent_early = early().Contents();
  const testing::Contents sent_late = late().Contents();
  MergeWithoutWaiting();
  ASSERT_EQ(Files(), (Listing{{"/d/tmp", "first"}}));
  late().Rename("/d/tmp", "/d/f");
  early().Write("/d/tmp", "second");
  const auto all = [](ByteView) { return true; };
  const testing::Contents renamed =
      testing::MergeContents(sent_late, merged().Contents(), late().Contents(), all);
  ConflictSide side(5, testing::MergeContents(sent_early, renamed, early().Contents(), all));
  ResolveAll(&side);
  ExpectWhole(&side);
  const ConflictSide::Tree expected{
      {"/d", "dir"}, {"/d/f", "file first"}, {"/d/tmp", "file second"}};
  EXPECT_EQ(side.WholeTree(), expected);
}

TEST_F(ConflictRules, JoinedLogDoesNotRepeatItsLinesInTheNextLog) {
  early().Append("/log", "early\n");
  late().Append("/log", "late\n");
  const testing::Contents sent = early().Contents();
  ExpectFiles({{"/log", "late\nearly\n"}});
  merged().Rename("/log", "/log.1");
  merged().Append("/log", "next\n");
  early().Append("/log", "more\n");
  MergeAgain(sent, &early());
  EXPECT_EQ(Files(),
            (Listing{{"/log", "next\n"}, {"/log.1", "late\nearly\n"}, {"/log~", "early\nmore\n"}}));
}

TEST_F(ConflictRules, OnlyWholeAppendedLinesOfTextAreJoined) {
  for (const char* path : {"/part", "/binary", "/rewritten"}) {
    base().Write(path, "0\n");
  }
  early().Append("/part", "1");
  early().Append("/binary", "\1\n");
  early().Write("/rewritten", "0\n1\n");
  Listing expected{{"/part~", "0\n1"}, {"/binary~", "0\n\1\n"}, {"/rewritten~", "0\n1\n"}};
  for (const char* path : {"/part", "/binary", "/rewritten"}) {
    late().Append(path, "2\n");
    expected.emplace(path, "0\n2\n");
  }
  ExpectFiles(expected);
}

TEST_F(ConflictRules, LosingWalStaysWithItsOwnDatabase) {
  base().Write("/db", Database("base"));
  early().Write("/db-wal", Wal("early"));
  early().Write("/db-shm", Bytes(3, '\0'));
  late().Write("/db", Database("late"));
  ExpectFiles({{"/db", Database("late")}, {"/db~", Database("base")}, {"/db-wal~", Wal("early")}});
}

TEST_F(ConflictRules, EqualDatabasesWithDifferentWalsAreBothKept) {
  base().Write("/db", Database("base"));
  base().Write("/db-wal", Wal("base"));
  early().Write("/db-wal", Wal("early"));
  late().Write("/db-wal", Wal("late"));
  ExpectFiles({{"/db", Database("base")},
               {"/db-wal", Wal("late")},
               {"/db~", Database("base")},
               {"/db-wal~", Wal("early")}});
}

TEST_F(ConflictRules, WalSurvivesTheOtherSidesCheckpoint) {
  base().Write("/db", Database("base"));
  base().Write("/db-wal", Wal("base"));
  early().Append("/db-wal", " early");
  late().Write("/db", Database("checkpointed"));
  late().Unlink("/db-wal");
  ExpectFiles({{"/db", Database("base")},
               {"/db-wal", Wal("base early")},
               {"/db~", Database("checkpointed")}});
}

TEST_F(ConflictRules, HotJournalIsNotLeftBesideTheWinner) {
  base().Write("/db", Database("base"));
  early().Write("/db-journal", "old pages");
  early().Write("/db", Database("half written"));
  late().Write("/db", Database("late"));
  ExpectFiles({{"/db", Database("late")},
               {"/db~", Database("half written")},
               {"/db-journal~", "old pages"}});
}

TEST_F(ConflictRules, DatabasesInNewDirectoriesKeepTheirWals) {
  for (const auto& [side, rows] : {std::pair(&early(), "early"), std::pair(&late(), "late")}) {
    side->Mkdir("/d");
    side->Write("/d/db", Database("empty"));
    side->Write("/d/db-wal", Wal(rows));
  }
  ExpectFiles({{"/d/db", Database("empty")},
               {"/d/db-wal", Wal("late")},
               {"/d/db~", Database("empty")},
               {"/d/db-wal~", Wal("early")}});
}

TEST_F(ConflictRules, WalFollowsItsRenamedDatabase) {
  base().Write("/db", Database("base"));
  early().Write("/db-wal", Wal("early"));
  late().Rename("/db", "/moved");
  ExpectFiles({{"/moved", Database("base")}, {"/moved-wal", Wal("early")}});
}

TEST_F(ConflictRules, WalBringsItsDeletedDatabaseBack) {
  base().Write("/db", Database("base"));
  early().Write("/db-wal", Wal("early"));
  late().Unlink("/db");
  ExpectFiles({{"/db", Database("base")}, {"/db-wal", Wal("early")}});
}

TEST_F(ConflictRules, WalStaysWithADatabaseThatWasReplacedByRename) {
  base().Write("/db", Database("base"));
  early().Write("/db-wal", Wal("early"));
  late().Save("/db", Database("restored"));
  ExpectFiles(
      {{"/db", Database("restored")}, {"/db~", Database("base")}, {"/db-wal~", Wal("early")}});
}

TEST_F(ConflictRules, OrdinaryFilesWithSuchNamesAreIndependent) {
  base().Write("/travel", "base");
  early().Write("/travel-journal", "early");
  late().Write("/travel", "late");
  ExpectFiles({{"/travel", "late"}, {"/travel-journal", "early"}});
}

TEST_F(ConflictRules, RefreshedGitIndexLosesWithoutACopy) {
  base().Write("/HEAD", "");
  base().Write("/index", git::TestIndex('a', '0'));
  early().Save("/index", git::TestIndex('b', '1'));
  late().Save("/index", git::TestIndex('a', '2'));
  late().Save("/index", git::TestIndex('a', '3'));
  ExpectFiles({{"/HEAD", ""}, {"/index", git::TestIndex('b', '1')}});
}

TEST_F(ConflictRules, GitIndexesWithStagedWorkAreBothKept) {
  base().Write("/HEAD", "");
  base().Save("/index", git::TestIndex('a', '0'));
  early().Save("/index", git::TestIndex('b', '1'));
  late().Save("/index", git::TestIndex('c', '2'));
  ExpectFiles(
      {{"/HEAD", ""}, {"/index", git::TestIndex('c', '2')}, {"/index~", git::TestIndex('b', '1')}});
}

TEST_F(ConflictRules, CycleIsUndoneAfterSeveralMovesOnEachSide) {
  for (const char* path : {"/p", "/p/a", "/p/a/x", "/p/b", "/p/b/y"}) {
    base().Mkdir(path);
  }
  base().Write("/p/a/f", "f");
  early().Rename("/p/a", "/p/b/a");
  early().Rename("/p/b/a", "/p/b/y/a");
  late().Rename("/p/b", "/p/a/b");
  late().Rename("/p/a/b", "/p/a/x/b");
  ExpectFiles({{"/p/b/y/a/f", "f"}});
}

struct ReadCounter final : client::ForwardingClient {
  using ForwardingClient::ForwardingClient;
  Task<Result<std::vector<std::optional<client::Item>>>> GetMany(
      std::vector<client::ItemKey> keys) override {
    ++reads;
    return ForwardingClient::GetMany(std::move(keys));
  }
  int reads = 0;
};

TEST_F(ConflictRules, MoveIntoAnUnresolvedCycleFailsAtOnce) {
  for (const char* path : {"/a", "/a/x", "/b", "/b/y", "/c"}) {
    base().Mkdir(path);
  }
  early().Rename("/a", "/b/y/a");
  late().Rename("/b", "/a/x/b");
  const auto side = Fork().Merge();
  ReadCounter counter(&side->vfs.cluster());
  Namespace names({.policy = PolicyOf(MountKind::kQuorum)}, &counter, side->vfs.store().env(),
                  nullptr);
  const Ino inside = base().vfs.Walk("/a");
  const auto moved = side->vfs.Await(names.Rename(
      names.Root(), "c", {.ino = inside, .home = inside}, "c", RenameMode::kNoReplace));
  ASSERT_FALSE(moved.ok());
  EXPECT_EQ(moved.error(), Errno(EIO));
  EXPECT_GT(counter.reads, 0);
  EXPECT_LT(counter.reads, 50);
}

TEST_F(ConflictRules, PrivateDirectoriesOfTwoUsersStayApart) {
  late().vfs.who.uid = 1001;
  for (ConflictSide* const side : {&early(), &late()}) {
    side->Mkdir("/d");
    side->Chmod("/d", 0700);
  }
  ExpectFiles({});
  EXPECT_EQ(merged().WholeTree().size(), 2U);
}

TEST_F(ConflictRules, ReadDoesNotBringBackWhatWasChangedAndThenDeleted) {
  base().Write("/f", "base");
  ConflictFork fork(base().Contents(), {.keeps_atime = true});
  fork.a.Write("/f", "changed");
  fork.a.Unlink("/f");
  EXPECT_EQ(fork.b.Read("/f"), "base");
  fork.b.vfs.Remount();
  const auto side = fork.Merge();
  ResolveAll(side.get());
  ExpectWhole(side.get());
  EXPECT_TRUE(side->WholeTree().empty());
}

TEST_F(ConflictRules, VersionsInTheTrashAreNumbered) {
  for (const auto& [side, text] : {std::pair(&early(), "early"), std::pair(&late(), "late")}) {
    side->Mkdir("/.trash");
    side->Write("/.trash/f", text);
  }
  ExpectFiles({{"/.trash/f", "early"}, {"/.trash/f~2", "late"}});
}

TEST_F(ConflictRules, NewQuotaCountsTheOtherSidesFiles) {
  base().Mkdir("/q");
  Limit(&early(), QuotaState{.limit_files = 3});
  late().Mkdir("/q/d");
  late().Write("/q/d/f", "f");
  ExpectFiles({{"/q/d/f", "f"}});
  EXPECT_EQ(Quota().used_files, 3U);
  EXPECT_EQ(merged().Mkdir("/q/d/e"), EDQUOT);
}

TEST_F(ConflictRules, UsageOfBothSidesCountsAndDoesNotUndoALimit) {
  base().Mkdir("/q");
  Limit(&base(), QuotaState{.limit_files = 5});
  early().Write("/q/early", "");
  early().vfs.Remount();
  Limit(&early(), QuotaState{.limit_files = 9});
  late().Write("/q/late", "");
  late().vfs.Remount();
  ExpectFiles({{"/q/early", ""}, {"/q/late", ""}});
  EXPECT_EQ(Quota().limit_files, 9U);
  EXPECT_EQ(Quota().used_files, 3U);
}

TEST_F(ConflictRules, UsageDoesNotBringARemovedQuotaBack) {
  base().Mkdir("/q");
  Limit(&base(), QuotaState{.limit_files = 2});
  Limit(&early(), std::nullopt);
  late().Write("/q/f", "");
  late().vfs.Remount();
  ExpectFiles({{"/q/f", ""}});
  EXPECT_EQ(Quota().limit_files, 0U);
  EXPECT_EQ(merged().Rename("/q/f", "/f"), 0);
}

TEST_F(ConflictRules, PartThatArrivesHoursLaterIsChecked) {
  base().Mkdir("/d");
  base().Mkdir("/e");
  base().Write("/d/f", "base");
  base().Rename("/d/f", "/e/f");
  const Bytes delayed = keys::DirectoryPk(base().vfs.Walk("/e"));
  early().Rename("/e/f", "/d/early");
  late().Rename("/e/f", "/e/late");
  const auto arrive = [&](ConflictSide* at, bool is_delayed) {
    return testing::MergeContents(
        Fork().base(), at->Contents(), late().Contents(),
        [&](ByteView pk) { return (pk == delayed) == is_delayed; }, !is_delayed);
  };
  ConflictSide first(4, arrive(&early(), false));
  first.vfs.cluster().unmerged = {delayed};
  ResolveAll(&first);
  ResolveAll(&first);
  ConflictSide second(5, arrive(&first, true));
  for (int round = 0; round < 3; ++round) {  // its clock starts anew
    ResolveAll(&second);
  }
  ExpectWhole(&second);
  EXPECT_EQ(second.Read("/e/late"), "base");
}

}  // namespace
}  // namespace kvfs::fs
