// Sync and recovery through a vault, also after it has lost files.
#include "kvcore/journal/vault/reserve.h"
#include "tests/sim/local_first/vault_test_support.h"

namespace kvfs::sim {
namespace {

TEST_F(Vault, CarriesChangesWithoutACommand) {
  Write(kA, "note", "hello");
  EXPECT_TRUE(Within(10 * kSecond, [&] { return StatusOf(kA).behind_changes() == 0; }));
  Write(kB, "other", "work");
  EXPECT_TRUE(Shows(kB, "note", "hello"));
}

TEST_F(Vault, GivesConflictsAsALinkDoes) {
  Write(kA, "first", Chunks("ac"));
  Write(kB, "first", Chunks("ad"));
  SyncAll();
  EXPECT_EQ(Names(kC).size(), 2U);
  ExpectOneTree();
  ExpectRecovery();
}

TEST_F(Vault, IsRefilledAfterARollback) {
  const auto earlier = place.files;
  const journal::Frontier before = confirmed_;
  Sleep(kSecond);  // a writer's dates rise by a millisecond for each file
  const int64_t earlier_millis = nodes_.world().env().clock->WallNanos() / 1'000'000;
  Write(kA, "later", RandomBytes(700'000));
  SyncAll();
  place.files = earlier;
  const Recovered recovered = Recover();
  EXPECT_TRUE(CoversAll(recovered.records, before) && !CoversAll(recovered.records, confirmed_));
  EXPECT_EQ(recovered.unreadable_files, 0U);
  ASSERT_THAT(recovered.writes, ::testing::Not(IsEmpty()));
  for (const vault::Recovery::LastWrite& write : recovered.writes) {
    EXPECT_GT(write.millis, 0);
    EXPECT_LE(write.millis, earlier_millis);
  }
  EXPECT_EQ(Sync(kB), "");
  EXPECT_GT(StatusOf(kB).lost_files(), 0U);
  ExpectRecovery();
}

TEST_F(Vault, RepairsAnyFileThatIsAlteredOrGone) {
  Write(kA, "large", RandomBytes(700'000));
  SyncAll();
  for (int step = 0; step < 16; ++step) {
    auto file =
        std::next(place.files.begin(), static_cast<int>(place.random->Next() % place.files.size()));
    SCOPED_TRACE(file->first);
    if (step % 2 == 0) {
      place.files.erase(file);
    } else {
      file->second[place.random->Next() % file->second.size()] ^= 1;
    }
    SyncAll(Depth::kCheck, 1);
    ExpectRecovery();
  }
  EXPECT_GT(StatusOf(kA).lost_files(), 0U);
  ExpectOneTree();
}

TEST_F(Vault, BadSectorCostsARecoveryOnlyTheFileThatLiesThere) {
  Write(kA, "large", RandomBytes(3'000'000));
  Write(kA, "note", "short");
  SyncAll();
  const auto largest = std::ranges::max_element(place.files, {}, [](const auto& file) {
    return file.first == vault::kReservePath ? 0 : file.second.size();
  });
  const Recovered sound = Recover();
  place.bad_bytes[largest->first] = largest->second.size() / 2;
  const Recovered recovered = Recover();
  ASSERT_TRUE(recovered.status.ok()) << recovered.status.ToString();
  EXPECT_EQ(recovered.records, sound.records);
  EXPECT_EQ(recovered.unreadable_files, 1U);
}

TEST_F(Vault, CheckRepairsABadSectorInAnyFile) {
  Write(kA, "large", RandomBytes(700'000));
  SyncAll();
  for (const auto& [path, content] : std::map(place.files)) {
    if (path == vault::kReservePath || !place.files.contains(path)) {
      continue;
    }
    SCOPED_TRACE(path);
    place.bad_bytes[path] = place.random->Next() % content.size();
    EXPECT_EQ(Sync(kA, Depth::kCheck), "");
    ExpectRecovery();
  }
}

TEST_F(Vault, MachineKeepsItsVersionUntilTheNextIsReadable) {
  const Bytes old_version = RandomBytes(1'500'000);
  const Bytes new_version = RandomBytes(1'500'000);
  Write(kA, "report", old_version);
  SyncAll();
  RunOnly({kA});
  const auto before = place.files;
  Write(kA, "report", new_version);
  EXPECT_EQ(Sync(kA), "");
  SwitchOff(kA);
  const auto pack = std::ranges::find_if(place.files, [&](const auto& file) {
    return file.first.starts_with(vault::kPacksDirectory) && !before.contains(file.first);
  });
  pack->second[1000] ^= 1;
  Boot(kB);
  EXPECT_THAT(Sync(kB), HasSubstr("damaged"));
  EXPECT_TRUE(Read(kB, "report") == old_version);
  Boot(kA);
  EXPECT_EQ(Sync(kA), "");
  EXPECT_EQ(Sync(kB), "");
  EXPECT_TRUE(Shows(kB, "report", new_version));
}

TEST_F(Vault, ChangeWaitsForAPackThatArrivesLate) {
  const Bytes film = RandomBytes(1'500'000);
  RunOnly({kA});
  const auto before = place.files;
  Write(kA, "film", film);
  EXPECT_EQ(Sync(kA), "");
  SwitchOff(kA);
  auto complete = place.files;
  std::erase_if(place.files, [&](const auto& file) {
    return file.first.starts_with(vault::kPacksDirectory) && !before.contains(file.first);
  });
  Boot(kB);
  EXPECT_THAT(Sync(kB), HasSubstr("has not arrived"));
  place.files.merge(complete);
  EXPECT_EQ(Sync(kB), "");
  EXPECT_TRUE(Shows(kB, "film", film));
}

TEST_F(Vault, DiskThatComesBackGetsWhatItLacksBeforeTheNextUpload) {
  RunOnly({kA});
  const auto first_disk = place.files;
  Write(kA, "last week", RandomBytes(1'500'000));
  EXPECT_EQ(Sync(kA), "");
  place.files = first_disk;
  Write(kA, "note", "today");
  Sleep(30 * kSecond);
  EXPECT_EQ(StatusOf(kA).behind_changes(), 0U);
  ExpectHolds(Recover(), RecordsOn(kA));
}

TEST_F(Vault, MissingDiskIsAWarningAfterAWeek) {
  RunOnly({kA});
  place.files.clear();
  Write(kA, "note", "hello");
  const auto has_failed = [&] {
    return std::ranges::any_of(nodes_.node(kA)->jobs()->ListStuck(), [](const env::JobState& job) {
      return job.name == "vault" && job.last_error.code() == Code::kIoError;
    });
  };
  Sleep(6 * kDay);
  EXPECT_FALSE(has_failed());
  Sleep(2 * kDay);
  EXPECT_TRUE(has_failed());
}

TEST_F(Vault, RecoveryMakesNoCallForEachLogFile) {
  constexpr uint64_t kBatches = 40;
  const uint64_t before = Recover().calls;
  nodes_.node(kB)->SetPaused(true);
  nodes_.node(kC)->SetPaused(true);
  for (uint64_t i = 0; i < kBatches; ++i) {
    Write(kA, "note", std::to_string(i));
    EXPECT_EQ(Sync(kA), "");
  }
  EXPECT_LE(Recover().calls, before + 4);
}

TEST_F(Vault, IsNotWrittenWhileItsDiskIsMissingOrSyncIsPaused) {
  const auto disk = std::exchange(place.files, {});
  Write(kA, "note", "hello");
  EXPECT_THAT(Sync(kA), HasSubstr("not there"));
  EXPECT_THAT(place.files, IsEmpty());
  for (const size_t machine : {kA, kB, kC}) {
    nodes_.node(machine)->SetPaused(true);
  }
  place.files = disk;
  const uint64_t calls = place.calls;
  Sleep(kHour);
  EXPECT_EQ(place.calls, calls);
  nodes_.node(kA)->SetPaused(false);
  EXPECT_EQ(Sync(kA), "");
  EXPECT_EQ(StatusOf(kA).lost_files(), 0U);
}

}  // namespace
}  // namespace kvfs::sim
