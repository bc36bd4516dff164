// The space that a vault takes and frees, also when it is full.
#include "tests/sim/local_first/vault_test_support.h"
#include "tests/support/seeds.h"

namespace kvfs::sim {
namespace {

TEST_F(Vault, SettlesRecordsAndFreesChunksOnTheMachines) {
  Write(kB, "large", Chunks("xyz"));
  SyncAll();
  Remove(kC, "large");
  SyncAll();
  Sleep(120 * kSecond);  // the mounts' grace period for orphans
  SyncAll(Depth::kList, 6);
  EXPECT_EQ(CopiesOf('x'), 0U);
  for (const size_t machine : {kA, kB, kC}) {
    EXPECT_EQ(CountKeys(machine, journal::Table::kRecord), 0U);
    EXPECT_THAT(StuckJobs(machine), IsEmpty());
  }
}

TEST_F(Vault, FreesOnlyAfterEveryUserHasVisited) {
  Write(kA, "large", RandomBytes(2'000'000));
  SyncAll();
  SwitchOff(kC);
  Remove(kA, "large");
  for (const size_t machine : {kA, kB, kA, kB}) {
    EXPECT_EQ(Sync(machine, Depth::kTidy), "");
  }
  EXPECT_GT(place.size(), 2'000'000U);
  EXPECT_TRUE(StatusOf(kA).machines(kC).delays_freeing());
  Boot(kC);
  SyncAll(Depth::kTidy);
  EXPECT_LT(place.size(), 400'000U);
  EXPECT_EQ(StatusOf(kB).lost_files(), 0U);
  ExpectRecovery();
}

TEST_F(Vault, KeepsTheContentOfAFileThatAnEditBringsBack) {
  Bytes content = RandomBytes(1'500'000);
  Write(kA, "doc", content);
  SyncAll();
  nodes_.node(kB)->SetPaused(true);
  ASSERT_EQ(Try(kB, &SimFiles::WriteAt, std::string("doc"), uint64_t{0}, Bytes("edit")), 0);
  Remove(kA, "doc");
  EXPECT_EQ(Sync(kA, Depth::kTidy), "");
  EXPECT_GT(StatusOf(kA).retired_bytes(), 1'000'000U);
  nodes_.node(kB)->SetPaused(false);
  EXPECT_EQ(Sync(kB), "");  // first, because the vault lacks the content until B has uploaded it
  SyncAll(Depth::kTidy);
  ExpectRecovery();
  EXPECT_TRUE(Shows(kC, "doc", content.replace(0, 4, "edit")));
}

TEST_F(Vault, GoesOnByItselfOnceThereIsRoom) {
  place.capacity = place.size() + 100'000;
  Write(kA, "large", RandomBytes(700'000));
  EXPECT_THAT(Sync(kA), HasSubstr("full"));
  ExpectRecovery();
  place.capacity = UINT64_MAX;
  Sleep(700 * kSecond);
  EXPECT_EQ(StatusOf(kA).behind_changes(), 0U);
}

TEST_F(Vault, FreesItselfWhenItIsFull) {
  Write(kA, "large", RandomBytes(2'000'000));
  SyncAll();
  place.capacity = place.size();
  Remove(kA, "large");
  SyncAll(Depth::kList, 1);
  ExpectRecovery();
  Sleep(2 * kDay);
  EXPECT_LT(place.size(), 1'000'000U);
  SyncAll();
  ExpectRecovery();
}

TEST_F(Vault, SaysThatThePartOfAFailedWriteStays) {
  place.capacity = place.size() + 100'000;
  place.refuses_deletions = true;
  Write(kA, "large", RandomBytes(700'000));
  EXPECT_THAT(Sync(kA), ::testing::AllOf(HasSubstr("full"), HasSubstr("deleting is forbidden")));
}

// A caching mount needs its machine to run, in order to upload what replaces the retired files.
TEST_F(Vault, FreesOnlyAfterRunningForADaySinceTheLastRelease) {
  Write(kA, "large", RandomBytes(2'000'000));
  SyncAll();
  SwitchOff(kC);
  Remove(kA, "large");
  EXPECT_EQ(Sync(kA, Depth::kTidy), "");
  Sleep(kDay + kHour);
  Boot(kC);
  SyncAll();
  EXPECT_GT(place.size(), 2'000'000U);

  for (const size_t machine : {kA, kB, kC}) {
    SwitchOff(machine);
  }
  Sleep(2 * kDay);
  for (const size_t machine : {kA, kB, kC}) {
    Boot(machine);
  }
  SyncAll();
  EXPECT_GT(place.size(), 2'000'000U);
  Sleep(2 * kDay);
  EXPECT_LT(place.size(), 1'000'000U);
  ExpectRecovery();
}

TEST_F(Vault, DeletesATornKeysFileAfterADay) {
  const std::string torn = vault::PathOf(vault::kKeysDirectory, "the whole file");
  place.files[torn] = "the who";
  SyncAll();
  EXPECT_TRUE(place.files.contains(torn));
  Sleep(kDay + kHour);
  SyncAll();
  EXPECT_FALSE(place.files.contains(torn));
}

TEST_F(Vault, WithoutStatesStaysNearTheSizeOfTheLiveData) {
  WriteDocuments();
  Keep(0);
  const size_t days = test::IsLongRun() ? 365 : 16;
  for (size_t day = 0; day < days; ++day) {
    for (const size_t machine : {kA, kB}) {
      EXPECT_EQ(Sync(machine), "");
      Work(machine, 2 * day + machine);
      Write(machine, "daily", RandomBytes(200'000));
      EXPECT_EQ(Sync(machine), "");
    }
    Sleep(kDay);
  }
  RecordProperty("vault_bytes", std::to_string(place.size()));
  RecordProperty("live_bytes", std::to_string(kDocuments * kDocumentBytes + 200'000));
  EXPECT_LT(place.size(), (kDocuments * kDocumentBytes + 200'000) * 3 / 2 + 1'000'000);
  ExpectRecovery();
}

TEST_F(Vault, MonthOfStatesCostsLittleMoreThanItsUploads) {
  WriteDocuments();
  SyncAll();
  const uint64_t before = place.written_bytes;
  const size_t days = test::IsLongRun() ? 30 : 8;
  for (size_t day = 0; day < days; ++day) {
    for (const size_t machine : {kA, kB}) {
      EXPECT_EQ(Sync(machine), "");
      Work(machine, (2 * day) + machine);
      Write(machine, "daily", RandomBytes(200'000));
      EXPECT_EQ(Sync(machine), "");
    }
    Sleep(kDay);
  }
  const uint64_t live = (kDocuments * kDocumentBytes) + 200'000;
  RecordProperty("vault_bytes", std::to_string(place.size()));
  RecordProperty("live_bytes", std::to_string(live));
  RecordProperty("uploaded_bytes", std::to_string(place.written_bytes - before));
  EXPECT_LT(place.size(), (live * 13 / 10) + place.written_bytes - before);
  ExpectRecovery();
}

TEST_F(Vault, DeletedFileKeepsItsSpaceForThirtyDays) {
  Write(kA, "large", RandomBytes(2'000'000));
  SyncAll();
  const int64_t with_file = WallMillis();
  const journal::Frontier records = confirmed_;
  Sleep(kDay);
  Remove(kA, "large");
  SyncAll(Depth::kTidy);
  Sleep(29 * kDay);
  SyncAll(Depth::kTidy);
  ExpectHolds(RecoverAt(with_file), records);
  EXPECT_LE(StatusOf(kB).reach_millis(), with_file);
  Sleep(3 * kDay);
  EXPECT_LT(place.size(), 1'500'000U);
  EXPECT_GT(StatusOf(kB).reach_millis(), with_file);
  ExpectRecovery();
}

TEST_F(Vault, CheckReadsWhatOnlyAnEarlierStateNeeds) {
  Write(kA, "large", RandomBytes(2'000'000));
  SyncAll();
  Sleep(kDay);
  Remove(kA, "large");
  SyncAll(Depth::kTidy);
  ASSERT_GT(StatusOf(kA).retired_bytes(), 1'500'000U);
  std::ranges::max_element(place.files, {}, [](const auto& file) {
    return file.second.size();
  })->second[1000] ^= 1;
  EXPECT_EQ(Sync(kA, Depth::kCheck), "");
  EXPECT_EQ(StatusOf(kA).lost_files(), 1U);
}

TEST_F(Vault, MachinesTidyAFullVaultInTurn) {
  const Bytes content = RandomBytes(2'500'000);
  Write(kA, "old", RandomBytes(2'500'000));
  SyncAll();
  place.capacity = place.size() + 1'000'000;
  Remove(kB, "old");
  Write(kB, "new", content);
  for (const size_t machine : {kB, kA, kC, kB}) {
    Sync(machine, Depth::kTidy);
  }
  SyncAll(Depth::kTidy);
  EXPECT_TRUE(Shows(kA, "new", content));
  ExpectRecovery();
}

class FullVault : public Vault {
 protected:
  // Only the space of a file that was deleted so many days ago can make room for the new one.
  void FillAfter(int64_t days) {
    Write(kA, "old", RandomBytes(2'000'000));
    SyncAll();
    Sleep(kDay);
    Remove(kA, "old");
    SyncAll(Depth::kTidy);
    Sleep(days * kDay);
    place.capacity = place.size() + 500'000;
    Write(kA, "new", RandomBytes(1'500'000));
  }
};

TEST_F(FullVault, GivesUpOldStatesByItself) {
  FillAfter(8);
  EXPECT_EQ(Sync(kA), "");
  ExpectRecovery();
}

TEST_F(FullVault, GivesUpTheLastWeekOnlyWhenItIsTidied) {
  FillAfter(2);
  EXPECT_THAT(Sync(kA), HasSubstr("full"));
  Sleep(kDay);
  EXPECT_THAT(Sync(kA), HasSubstr("full"));
  EXPECT_THAT(StuckJobs(kA), ::testing::Not(IsEmpty()));
  EXPECT_EQ(Sync(kA, Depth::kTidy), "");
  ExpectRecovery();
}

}  // namespace
}  // namespace kvfs::sim
