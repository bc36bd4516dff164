// The table of doc/guides/conflicts.md, row by row, and the special cases in guarantees.md.
#include "fs/model/own_names.h"
#include "fs/model/xattr_names.h"
#include "fs/subtrees/quotas.h"
#include "fs/subtrees/tree_cloner.h"
#include "tests/derive/apart.h"

namespace kvfs::fs::derive {
namespace {

using Outcomes = Apart;
using Kinds = std::multiset<std::string>;

TEST_F(Outcomes, TwoContentsAreBothKept) {
  base()->Write("/plan.txt", "base");
  base().SetXattr("/plan.txt", "user.a", "1");
  early()->Write("/plan.txt", Bytes(20'000, 'e'));
  late()->Write("/plan.txt", "late");
  late()->Chmod("/plan.txt", 0600);
  ExpectFiles({{"/plan.txt", "late"}, {"/plan.txt~", Bytes(20'000, 'e')}});
  EXPECT_TRUE(Copy().starts_with("/plan.conflict-") && Copy().ends_with(".txt"));
  EXPECT_EQ(Stat(Copy()).mode, S_IFREG | 0600U);
  EXPECT_EQ(*early().vfs().Await(early().vfs()->GetXattr(Stat(Copy()).ino, "user.a")), "1");
  EXPECT_EQ(OpenKinds(), Kinds{"content"});
}

TEST_F(Outcomes, EqualContentsLeaveNoCopyHoweverTheyAreStored) {
  const Bytes large(40'000, 'x');
  base()->Write("/f", large);
  base()->Write("/cut", large);
  early()->Append("/f", "end");
  late()->Write("/f", large + "end");
  SetAttrRequest cut{.set_size = true, .size = 10};
  ASSERT_TRUE(early().vfs().Await(early().vfs()->SetAttr(Stat("/cut").ino, cut, {})).ok());
  late()->Write("/cut", large.substr(0, 10));
  ExpectFiles({{"/f", large + "end"}, {"/cut", large.substr(0, 10)}});
  EXPECT_EQ(OpenKinds(), Kinds{});
}

TEST_F(Outcomes, EmptyFileLosesWithoutACopy) {
  base()->Write("/old", "base");
  for (const char* path : {"/old", "/new"}) {
    early()->Write(path, "work");
    late()->Write(path, "");
  }
  ExpectFiles({{"/old", "work"}, {"/new", "work"}});
}

TEST_F(Outcomes, FileThatWasSavedUnchangedLosesWithoutACopy) {
  for (const char* path : {"/in-place", "/renamed", "/both"}) {
    base()->Write(path, "base");
  }
  early()->Write("/in-place", "work");
  early()->Write("/renamed", "work");
  early()->Save("/both", "work");
  for (int i = 0; i < 20; ++i) {
    late()->Write("/in-place", "base");
    late()->Save("/renamed", "base");
    late()->Save("/both", "base");
  }
  ExpectFiles({{"/in-place", "work"}, {"/renamed", "work"}, {"/both", "work"}});
}

TEST_F(Outcomes, UndoingAnEditThatTheOtherSideHasSeenIsAChange) {
  base()->Write("/f", "first");
  base()->Write("/f", "second");
  early()->Write("/f", "third");
  late()->Write("/f", "first");
  ExpectFiles({{"/f", "first"}, {"/f~", "third"}});
}

TEST_F(Outcomes, LaterSaveKeepsTheNameHoweverEachWasMade) {
  for (const char* path : {"/in-place", "/renamed", "/recreated", "/backup", "/restored"}) {
    base()->Write(path, Bytes("base of ") + path);
  }
  early()->Save("/in-place", "early");
  early()->Write("/renamed", "early");
  early()->Unlink("/recreated");
  early()->Write("/recreated", "early");
  early()->Write("/restored", "early");
  late()->Write("/in-place", "late");
  late()->Save("/renamed", "late");
  late()->Write("/recreated", "late");
  late()->Rename("/backup", "/restored");
  Listing expected{{"/restored", "base of /backup"}, {"/restored~", "early"}};
  for (const std::string path : {"/in-place", "/renamed", "/recreated"}) {
    expected.insert({{path, "late"}, {path + "~", "early"}});
  }
  ExpectFiles(expected);
  EXPECT_EQ(OpenKinds(), (Kinds{"name", "name", "name", "name"}));
  for (const ListedConflict& conflict : Conflicts()) {
    EXPECT_GT(conflict.versions.at(0).time, conflict.versions.at(1).time);
    EXPECT_GT(conflict.versions.at(1).time, base().log().back().time());
  }
}

TEST_F(Outcomes, ConflictThatASaveInPlaceHasWonEndsWithItsCopy) {
  base()->Write("/f", "base");
  for (const Bytes round : {"1", "2"}) {
    late()->Write("/f", "first " + round);
    early().vfs().Advance(10'000'000);
    early()->Save("/f", "renamed " + round);
    late().vfs().Advance(10'000'000);
    late()->Write("/f", "last " + round);
    ExpectFiles({{"/f", "last " + round}, {"/f~", "renamed " + round}});
    early()->Unlink(Copy());
    EXPECT_EQ(OpenKinds(), Kinds{});
    early()->Write("/f", "edited " + round);
    ExpectFiles({{"/f", "edited " + round}});
    EXPECT_EQ(OpenKinds(), Kinds{});
  }
  late()->Write("/f", "in place");
  early().vfs().Advance(10'000'000);
  early()->Save("/f", "renamed later");
  ExpectFiles({{"/f", "renamed later"}, {"/f~", "in place"}});
}

TEST_F(Outcomes, SameEditInPlaceAndByRenameIsNoConflict) {
  base()->Write("/f", "base");
  early()->Save("/f", "same");
  late()->Write("/f", "same");
  ExpectFiles({{"/f", "same"}});
  EXPECT_EQ(OpenKinds(), Kinds{});
}

TEST_F(Outcomes, ChmodIsNoSave) {
  base()->Write("/f", "base");
  early()->Save("/f", "saved");
  late()->Chmod("/f", 0600);
  ExpectFiles({{"/f", "saved"}, {"/f~", "base"}});
}

TEST_F(Outcomes, ConflictFromRelease05KeepsItsWinner) {
  base()->Write("/f", "base");
  early()->Save("/f", "early");
  late()->Write("/f", "late");
  Machine upgraded(4, &early());
  for (Record record : late().log()) {
    pb::FactChanges facts;
    ASSERT_TRUE(facts.ParseFromString(record.facts()));
    for (pb::FactChanges::OfInode& inode : *facts.mutable_inodes()) {
      for (pb::FactChange& change : *inode.mutable_changes()) {
        change.mutable_fact()->clear_competes();
      }
    }
    record.set_facts(facts.SerializeAsString());
    if (!upgraded.Has(record)) {
      upgraded.Receive(record);
    }
  }
  EXPECT_EQ(ListingOf(upgraded), (Listing{{"/f", "early"}, {"/f~", "late"}}));
  const std::string copy = upgraded->WholeTree().rbegin()->first;
  upgraded->Write(copy, "edited copy");
  EXPECT_EQ(ListingOf(upgraded), (Listing{{"/f", "early"}, {"/f~", "edited copy"}}));
}

TEST_F(Outcomes, ImportCountsAsWrittenAtItsMtime) {
  early()->Write("/f", "written");
  const std::string staged = "/" + Bytes(kImportPrefix) + "1";
  late()->Write(staged, "imported");
  SetAttrRequest old{.set_mtime = true, .mtime = {.seconds = 1}};
  ASSERT_TRUE(late().vfs().Await(late().vfs()->SetAttr(late().vfs().Walk(staged), old, {})).ok());
  late()->Rename(staged, "/f");
  ExpectFiles({{"/f", "written"}, {"/f~", "imported"}});
}

TEST_F(Outcomes, WriteAndOtherChangesBothApply) {
  for (const char* path : {"/mode", "/xattr", "/renamed", "/linked", "/over", "/victim"}) {
    base()->Write(path, "base");
  }
  for (const char* path : {"/mode", "/xattr", "/renamed", "/linked", "/over"}) {
    early()->Write(path, "work");
  }
  late()->Chmod("/mode", 0600);
  late().SetXattr("/xattr", "user.a", "1");
  late()->Rename("/renamed", "/moved");
  late()->Link("/linked", "/link");
  late()->Rename("/over", "/victim");
  ExpectFiles({{"/mode", "work"},
               {"/xattr", "work"},
               {"/moved", "work"},
               {"/linked", "work"},
               {"/link", "work"},
               {"/victim", "work"}});
  EXPECT_EQ(Stat("/mode").mode, S_IFREG | 0600U);
  EXPECT_EQ(*early().vfs().Await(early().vfs()->GetXattr(Stat("/xattr").ino, "user.a")), "1");
  EXPECT_EQ(OpenKinds(), Kinds{});
}

TEST_F(Outcomes, LaterPermissionsWinWithoutPrivileges) {
  base()->Write("/f", "base");
  early()->Chmod("/f", 0600);
  late()->Chmod("/f", 04755);
  const Bytes capability = Bytes("\1\0\0\2", 4) + Bytes(16, '\0');
  ASSERT_EQ(late().SetXattr("/f", Bytes(kCapabilityName), capability), 0);
  ExpectFiles({{"/f", "base"}});
  for (int round = 0; round < 2; ++round) {
    EXPECT_EQ(Stat("/f").mode, S_IFREG | 0700U);
    EXPECT_FALSE(
        early().vfs().Await(early().vfs()->GetXattr(Stat("/f").ino, Bytes(kCapabilityName))).ok());
    early()->Link("/f", "/g");  // replaces the siblings
  }
}

TEST_F(Outcomes, LaterTimeAndXattrWin) {
  base()->Write("/f", "base");
  for (const auto& [side, seconds] : {std::pair(&early(), 200), std::pair(&late(), 100)}) {
    SetAttrRequest touch{.set_mtime = true, .mtime = {.seconds = seconds}};
    ASSERT_TRUE(side->vfs().Await(side->vfs()->SetAttr(side->vfs().Walk("/f"), touch, {})).ok());
    side->SetXattr("/f", "user.a", std::to_string(seconds));
  }
  Meet();
  EXPECT_EQ(Stat("/f").mtime.seconds, 100);
  EXPECT_EQ(*early().vfs().Await(early().vfs()->GetXattr(Stat("/f").ino, "user.a")), "100");
  EXPECT_EQ(OpenKinds(), Kinds{"xattr"});
}

TEST_F(Outcomes, LaterFileKeepsTheNameAndAnEqualOneIsHidden) {
  const std::string longest = "/" + std::string(kMaxNameBytes, 'n');
  for (const auto& [side, text] : {std::pair(&early(), "early"), std::pair(&late(), "late")}) {
    (*side)->Write("/f", text);
    (*side)->Write(longest, text);
    (*side)->Write("/equal", "same");
    (*side)->Write("/tagged", "same");
  }
  early().SetXattr("/tagged", "user.a", "1");
  late().SetXattr("/tagged", "user.b", "1");
  Meet();
  const Listing listing = ListingOf(early());
  EXPECT_EQ(listing.size(), 7U);
  EXPECT_EQ(listing.find("/f~")->second, "early");
  EXPECT_EQ(early()->Read(longest), "late");
  EXPECT_EQ(listing.count("/tagged~"), 1U);
  EXPECT_EQ(OpenKinds(), (Kinds{"name", "name", "name"}));
}

TEST_F(Outcomes, DirectoriesOfOneNameBecomeOne) {
  for (const auto& [side, text] : {std::pair(&early(), "early"), std::pair(&late(), "late")}) {
    (*side)->Mkdir("/d");
    (*side)->Mkdir("/d/e");
    (*side)->Write(std::string("/d/e/") + text, text);
    (*side)->Write("/d/both", text);
  }
  early()->Chmod("/d", 0750);
  late()->Chmod("/d", 0705);
  const Ino lower = std::min(early().vfs().Walk("/d"), late().vfs().Walk("/d"));
  ExpectFiles(
      {{"/d/e/early", "early"}, {"/d/e/late", "late"}, {"/d/both", "late"}, {"/d/both~", "early"}});
  EXPECT_EQ(Stat("/d").ino, lower);
  EXPECT_EQ(Stat("/d").mode, S_IFDIR | 0700U);
  EXPECT_EQ(Stat("/d").nlink, 3U);
  early()->Chmod("/d", 0777);
  EXPECT_EQ(Stat("/d").mode, S_IFDIR | 0777U);
}

TEST_F(Outcomes, GroupAndOthersGetOnlyWhatEachSideThatChangedTheModeGave) {
  for (const char* path : {"/both", "/one"}) {
    base()->Write(path, "base");
    base()->Chmod(path, 0640);
  }
  early()->Chmod("/both", 0604);
  late()->Chmod("/both", 0754);
  early()->Chmod("/one", 0644);
  late()->Write("/one", "late");
  Meet();
  EXPECT_EQ(Stat("/both").mode, S_IFREG | 0704U);
  EXPECT_EQ(Stat("/one").mode, S_IFREG | 0644U);
  early()->Chmod("/both", 0755);
  Meet();
  EXPECT_EQ(Stat("/both").mode, S_IFREG | 0755U);
}

TEST_F(Outcomes, DirectoriesThatMustNotUniteStayApart) {
  late().vfs().who.uid = 1001;
  for (Machine* const side : {&early(), &late()}) {
    (*side)->Mkdir("/private");
    (*side)->Chmod("/private", 0700);
    (*side)->Mkdir("/limited");
  }
  ASSERT_TRUE(late()
                  .vfs()
                  .Await(SetQuota(late().client(), late().vfs().Walk("/limited"),
                                  QuotaState{.limit_files = 9}))
                  .ok());
  ExpectFiles({{"/private", "/"}, {"/private~", "/"}, {"/limited", "/"}, {"/limited~", "/"}});
}

TEST_F(Outcomes, DirectoryKeepsTheNameAgainstAFile) {
  early()->Mkdir("/x");
  late()->Write("/x", "file");
  ExpectFiles({{"/x", "/"}, {"/x~", "file"}});
}

TEST_F(Outcomes, ListShowsWhenEachWinnerWasMade) {
  base()->Write("/edited", "old");
  const client::HybridTime parted = base().log().back().time();
  early()->Write("/edited", "new");
  early()->Write("/name", "file");
  late()->Unlink("/edited");
  late()->Mkdir("/name");
  Meet();
  ASSERT_EQ(Conflicts().size(), 2U);
  for (const ListedConflict& conflict : Conflicts()) {
    EXPECT_GT(conflict.versions.front().time, parted) << conflict.kind;
  }
}

TEST_F(Outcomes, AnyChangeWinsOverADeletion) {
  const std::vector<std::string> paths{"/written", "/mode",   "/xattr",
                                       "/renamed", "/linked", "/read"};
  for (const std::string& path : paths) {
    base()->Write(path, "base");
    base().SetXattr(path, "user.a", "0");
  }
  early()->Write("/written", "work");
  early()->Chmod("/mode", 0600);
  early().SetXattr("/xattr", "user.a", "1");
  early()->Rename("/renamed", "/moved");
  early()->Link("/linked", "/link");
  early()->Read("/read");
  for (const std::string& path : paths) {
    late()->Unlink(path);
  }
  ExpectFiles({{"/written", "work"},
               {"/mode", "base"},
               {"/xattr", "base"},
               {"/moved", "base"},
               {"/link", "base"}});
  EXPECT_EQ(OpenKinds().count("edit-and-delete"), 3U);
}

TEST_F(Outcomes, ChangedFileThatWasReplacedGetsAConflictName) {
  base()->Write("/f", "base");
  early()->Write("/f", "work");
  late()->Rename("/f", "/f~backup");  // as vim saves
  late()->Write("/f", "saved");
  late()->Unlink("/f~backup");
  ExpectFiles({{"/f", "saved"}, {"/f~", "work"}});
}

TEST_F(Outcomes, DeletedOnBothSidesStaysDeleted) {
  base()->Mkdir("/d");
  base()->Write("/d/f", "base");
  early()->Write("/d/f", "changed");
  early()->RemoveTree("/d");
  late()->RemoveTree("/d");
  ExpectFiles({});
}

TEST_F(Outcomes, RemovedTreeReturnsOnlyForWhatWasChanged) {
  for (const char* path : {"/a", "/a/created", "/a/mode", "/a/other"}) {
    base()->Mkdir(path);
  }
  base()->Write("/a/created/old", "base");
  early()->Write("/a/created/new", "work");
  early()->Chmod("/a/mode", 0700);
  late()->RemoveTree("/a");
  ExpectFiles({{"/a/created/new", "work"}, {"/a/mode", "/"}});
}

TEST_F(Outcomes, DirectoryThatReturnsIsUnitedWithItsSuccessor) {
  base()->Mkdir("/d");
  early()->Write("/d/early", "early");
  late()->Rmdir("/d");
  late()->Mkdir("/d");
  late()->Write("/d/late", "late");
  ExpectFiles({{"/d/early", "early"}, {"/d/late", "late"}});
}

TEST_F(Outcomes, FileRenamedTwiceHasBothNamesAndADirectoryTheLater) {
  base()->Write("/f", "base");
  base()->Mkdir("/d");
  for (const auto& [side, text] : {std::pair(&early(), "early"), std::pair(&late(), "late")}) {
    (*side)->Rename("/f", std::string("/f-") + text);
    (*side)->Rename("/d", std::string("/d-") + text);
  }
  ExpectFiles({{"/f-early", "base"}, {"/f-late", "base"}, {"/d-late", "/"}});
  EXPECT_EQ(Stat("/f-early").nlink, 2U);
  EXPECT_EQ(OpenKinds(), Kinds{"moved-twice"});
}

TEST_F(Outcomes, LaterMoveOfACycleIsUndone) {
  for (const char* path : {"/p", "/p/a", "/p/a/x", "/p/b", "/p/b/y"}) {
    base()->Mkdir(path);
  }
  early()->Rename("/p/a", "/p/b/a");
  early()->Rename("/p/b/a", "/p/b/y/a");
  late()->Rename("/p/b", "/p/a/b");
  late()->Rename("/p/a/b", "/p/a/x/b");
  ExpectFiles({{"/p/b/y/a/x", "/"}});
  EXPECT_EQ(OpenKinds(), Kinds{"rescued"});
}

TEST_F(Outcomes, SnapshotsStayApartAndClonesUnite) {
  base()->Mkdir("/d");
  for (const auto& [side, text] : {std::pair(&early(), "early"), std::pair(&late(), "late")}) {
    (*side)->Write(std::string("/d/") + text, text);
    const InodeRef source = DirectoryRef(side->vfs().Walk("/d"));
    for (const bool is_snapshot : {true, false}) {
      CloneProgress progress;
      TreeCloner cloner({.is_snapshot = is_snapshot, .policy = PolicyOf(true, side->client())},
                        side->client(), side->vfs().store().env(), nullptr, &progress);
      ASSERT_TRUE(
          side->vfs()
              .Await(cloner.Clone(source, DirectoryRef(kRootIno), is_snapshot ? "snap" : "clone"))
              .ok());
    }
  }
  ExpectFiles({{"/d/early", "early"},
               {"/d/late", "late"},
               {"/clone/early", "early"},
               {"/clone/late", "late"},
               {"/snap/early", "early"},
               {"/snap/late~", "late"}});
}

TEST_F(Outcomes, VersionsInTheTrashAreNumbered) {
  for (const auto& [side, text] : {std::pair(&early(), "early"), std::pair(&late(), "late")}) {
    (*side)->Mkdir("/.trash");
    (*side)->Mkdir("/.trash/hour");
    (*side)->Write("/.trash/hour/f", text);
  }
  ExpectFiles({{"/.trash/hour/f", "early"}, {"/.trash/hour/f~2", "late"}});
  EXPECT_EQ(OpenKinds(), Kinds{});
}

class QuotaOutcomes : public Apart {
 protected:
  static void Limit(Machine& side, std::optional<QuotaState> limits) {
    EXPECT_TRUE(side.vfs().Await(SetQuota(side.client(), side.vfs().Walk("/q"), limits)).ok());
  }
  QuotaState Quota() {
    early().vfs().Remount();
    return early()
        .vfs()
        .Await(early().vfs()->quotas()->Get(early().vfs().Walk("/q")))
        ->value_or(QuotaState());
  }
};

TEST_F(QuotaOutcomes, NewQuotaCountsTheOtherSidesFiles) {
  base()->Mkdir("/q");
  Limit(early(), QuotaState{.limit_files = 3});
  late()->Mkdir("/q/d");
  late()->Write("/q/d/f", "f");
  Meet();
  EXPECT_EQ(Quota().used_files, 3U);
  EXPECT_EQ(early()->Mkdir("/q/d/e"), EDQUOT);
}

TEST_F(QuotaOutcomes, LaterLimitsWinAndUsageOfBothSidesCounts) {
  base()->Mkdir("/q");
  early()->Write("/q/early", "");
  Limit(early(), QuotaState{.limit_files = 5});
  late()->Write("/q/late", "");
  Limit(late(), QuotaState{.limit_files = 9});
  Meet();
  EXPECT_EQ(Quota().limit_files, 9U);
  EXPECT_EQ(Quota().used_files, 3U);
}

TEST_F(QuotaOutcomes, UsageDoesNotBringARemovedQuotaBack) {
  base()->Mkdir("/q");
  Limit(base(), QuotaState{.limit_files = 2});
  Limit(early(), std::nullopt);
  late()->Write("/q/f", "");
  late().vfs().Remount();
  Meet();
  EXPECT_EQ(Quota().limit_files, 0U);
  EXPECT_EQ(early()->Rename("/q/f", "/f"), 0);
}

TEST_F(Outcomes, WhatHasNoPlaceLeftAppearsInLostAndFound) {
  base()->Mkdir("/d");
  const Ino directory = base().vfs().Walk("/d");
  early()->Write("/d/f", "work");
  late()->Rmdir("/d");
  late().Work(/*days=*/2);  // forgets the directory, although the other machine has not seen it go
  const std::string rescued = "/lost+found/#" + std::to_string(directory);
  ExpectFiles({{rescued + "/f", "work"}});
  EXPECT_EQ(Stat(rescued).uid, early().vfs().who.uid);
  EXPECT_EQ(early()->Rename(rescued + "/f", "/f"), 0);
  EXPECT_EQ(early()->RemoveTree("/lost+found"), 0);
  ExpectFiles({{"/f", "work"}});
}

}  // namespace
}  // namespace kvfs::fs::derive
