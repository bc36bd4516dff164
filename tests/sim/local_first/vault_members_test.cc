// What removed and read-only machines can do with a vault.
#include "tests/sim/local_first/vault_test_support.h"

namespace kvfs::sim {
namespace {

TEST_F(Vault, FreesWhatARemovedMachineHasWrittenLater) {
  LockOut(kA, kC);
  EXPECT_EQ(Sync(kA), "");
  EXPECT_EQ(Sync(kB), "");
  const journal::Frontier before = confirmed_;
  Write(kC, "after", RandomBytes(2'000'000));
  SyncCDespiteItsNotices();
  SwitchOff(kC);
  ASSERT_GT(place.size(), 2'000'000U);
  for (const size_t machine : {kA, kB, kA, kB}) {
    EXPECT_EQ(Sync(machine, Depth::kTidy), "");
  }
  EXPECT_LT(place.size(), 400'000U);
  ExpectHolds(Recover(), before);
}

TEST_F(Vault, GivesARemovedMachineNoKeyOfALaterFile) {
  Write(kC, "before", RandomBytes(300'000));
  SyncAll();
  LockOut(kA, kC);
  const auto earlier = place.files;
  Write(kA, "secret", RandomBytes(700'000));
  EXPECT_EQ(Sync(kA), "");
  EXPECT_EQ(Sync(kB), "");
  Write(kB, "secret too", "text");
  EXPECT_EQ(Sync(kB), "");
  Write(kC, "after", "by the thief");
  EXPECT_THAT(Sync(kC), HasSubstr("removed this machine"));

  std::set<Bytes> known;
  for (const auto& [path, file] : place.files) {
    if (const auto opened = vault::OpenKeysFile(file, SecretOf(kC))) {
      for (const vault::pb::Key& key : opened->keys.keys()) {
        known.insert(key.id());
      }
    }
  }
  EXPECT_THAT(known, ::testing::Not(IsEmpty()));
  size_t sealed_bytes = 0;
  for (const auto& [path, file] : place.files) {
    if (!earlier.contains(path) && !path.starts_with("keys")) {
      const auto id =
          vault::KeyIdOf(path, ByteView(file).substr(file.size() - *vault::TailBytes(file)));
      EXPECT_FALSE(known.contains(*id)) << path;
      sealed_bytes += file.size();
    }
  }
  EXPECT_GT(sealed_bytes, 700'000U);
  EXPECT_EQ(Read(kC, "secret"), no_file_);
  ExpectRecovery();
}

TEST_F(Vault, StopsWhenTwoMachinesHaveRemovedEachOther) {
  SwitchOff(kC);
  nodes_.node(kB)->SetPaused(true);
  LockOut(kA, kB);
  LockOut(kB, kA);
  EXPECT_EQ(Sync(kA), "");
  nodes_.node(kB)->SetPaused(false);
  EXPECT_EQ(Sync(kB), "");
  Boot(kC);
  EXPECT_THAT(Sync(kC), HasSubstr("removed each other"));
  EXPECT_EQ(Recover().status.code(), Code::kConflict);
  EXPECT_TRUE(Recover("2").status.ok());
  LockOut(kC, kB);
  EXPECT_EQ(Sync(kC), "");
}

TEST_F(Vault, WarnsAMachineWhoseInviterWasRemovedMeanwhile) {
  SwitchOff(kC);
  nodes_.node(kB)->SetPaused(true);
  LockOut(kB, kA);
  DropAlso([](const env::Message& message) {
    return (message.from == kB + 1) != (message.to == kB + 1);
  });
  Invite(kA, kD);
  ASSERT_TRUE(Shows(kD, "first", Chunks("ab")));
  EXPECT_EQ(Sync(kA), "");
  CutAllLinks();
  nodes_.node(kB)->SetPaused(false);
  EXPECT_EQ(Sync(kB), "");
  EXPECT_THAT(nodes_.Run(VaultsOf(kD)->Add("v", "")).message(), HasSubstr("not safe in the vault"));

  LetIn(kB, kA);
  EXPECT_EQ(Sync(kB), "");
  ASSERT_TRUE(nodes_.Run(VaultsOf(kD)->Add("v", "")).ok());
  Write(kD, "note", "hello");
  EXPECT_EQ(Sync(kD), "");
  ExpectRecovery();
}

TEST_F(Vault, WarnsAMachineThatTheRemoverOfItsInviterHasNotSeen) {
  SwitchOff(kC);
  nodes_.node(kB)->SetPaused(true);
  LockOut(kB, kA);
  DropAlso([](const env::Message& message) {
    return (message.from == kB + 1) != (message.to == kB + 1);
  });
  const auto before_invitation = place.files;
  Invite(kA, kD);
  ASSERT_TRUE(Shows(kD, "first", Chunks("ab")));
  EXPECT_EQ(Sync(kA), "");
  CutAllLinks();
  nodes_.node(kA)->SetPaused(true);
  // A and B write their keys at the same moment, so neither has seen the other's.
  auto by_inviter = std::exchange(place.files, before_invitation);
  nodes_.node(kB)->SetPaused(false);
  EXPECT_EQ(Sync(kB), "");
  nodes_.node(kB)->SetPaused(true);
  place.files.merge(by_inviter);

  ASSERT_TRUE(nodes_.Run(VaultsOf(kD)->Add("v", "")).ok());
  Write(kD, "note", "hello");
  EXPECT_THAT(Sync(kD), HasSubstr("a recovery may ignore"));
  EXPECT_FALSE(CoversAll(Recover().records, RecordsOn(kD)));
  nodes_.node(kB)->SetPaused(false);
  EXPECT_EQ(Sync(kB), "");
  EXPECT_THAT(Sync(kD), HasSubstr("not safe in the vault"));
}

TEST_F(Vault, StopsAWriterWhoseInviterWasRemovedUntilThatIsUndone) {
  SwitchOff(kC);
  nodes_.node(kB)->SetPaused(true);
  DropAlso([](const env::Message& message) {
    return (message.from == kB + 1) != (message.to == kB + 1);
  });
  Invite(kA, kD);
  ASSERT_TRUE(Shows(kD, "first", Chunks("ab")));
  EXPECT_EQ(Sync(kA), "");
  ASSERT_TRUE(nodes_.Run(VaultsOf(kD)->Add("v", "")).ok());
  Write(kD, "before", "the removal");
  EXPECT_EQ(Sync(kD), "");
  CutAllLinks();
  LockOut(kB, kA);
  nodes_.node(kB)->SetPaused(false);
  EXPECT_EQ(Sync(kB), "");

  EXPECT_THAT(Sync(kD), HasSubstr("the machine that invited it"));
  EXPECT_GT(StatusOf(kD).behind_changes(), 0U);
  EXPECT_FALSE(CoversAll(Recover().records, RecordsOn(kD)));
  Write(kD, "after", "the removal");
  LetIn(kB, kA);
  EXPECT_EQ(Sync(kB), "");
  EXPECT_EQ(Sync(kD), "");
  ExpectRecovery();
  EXPECT_EQ(Sync(kB), "");
  EXPECT_THAT(Names(kB), ElementsAre("after", "before", "first"));
}

TEST_F(Vault, TakesNothingFromTheFormerKeyOfANode) {
  Write(kC, "before", "by the owner");
  SyncAll();
  node::AccessKeeper* const access = nodes_.node(kA)->access();
  node::Grant key = GrantOn(kA, kC);
  ASSERT_TRUE(nodes_.Run(access->Remove(key.key)).ok());
  std::ranges::copy(vault::PublicKeyOf(SecretOf(kE)), key.key.begin());
  ASSERT_TRUE(nodes_.Run(access->Add(key)).ok());
  EXPECT_EQ(Sync(kA), "");
  const journal::Frontier before = confirmed_;
  const uint64_t written = place.written_bytes;
  Write(kC, "after", "by the thief");
  EXPECT_THAT(Sync(kC), HasSubstr("not safe in the vault"));
  SyncCDespiteItsNotices();
  ASSERT_GT(place.written_bytes, written);

  for (const size_t machine : {kA, kB}) {
    EXPECT_EQ(Sync(machine), "");
    EXPECT_THAT(Names(machine), ElementsAre("before", "first"));
  }
  const Recovered recovered = Recover();
  EXPECT_TRUE(CoversAll(recovered.records, before));
  EXPECT_FALSE(CoversAll(recovered.records, RecordsOn(kC)));
}

TEST_F(Vault, GivesAReadOnlyMemberNoKey) {
  DropAlso({});
  Admit(kA, kD, journal::Storage::kFilling, /*is_read_only=*/true);
  Boot(kD);
  ASSERT_TRUE(Shows(kD, "first", Chunks("ab")));
  SyncAll();
  for (const auto& [path, file] : place.files) {
    EXPECT_FALSE(vault::OpenKeysFile(file, SecretOf(kD)).has_value()) << path;
  }
  EXPECT_THAT(nodes_.Run(VaultsOf(kD)->Add("v", "")).message(), HasSubstr("--read-only"));
  EXPECT_THAT(VaultsOf(kD)->Describe(), IsEmpty());
}

// C has the vault's keys and has not heard of its mark, so it writes as a hostile program would.
TEST_F(Vault, TakesNoRecordOrRosterFromAReadOnlyMember) {
  node::AccessKeeper* const access = nodes_.node(kA)->access();
  node::Grant key = GrantOn(kA, kC);
  ASSERT_TRUE(nodes_.Run(access->Remove(key.key)).ok());
  key.is_read_only = true;
  ASSERT_TRUE(nodes_.Run(access->Add(key)).ok());
  EXPECT_EQ(Sync(kA), "");
  const journal::Frontier before = confirmed_;
  const uint64_t written = place.written_bytes;
  Write(kC, "forbidden", RandomBytes(300'000));
  Admit(kC, kD, journal::Storage::kFilling);
  EXPECT_THAT(Sync(kC), HasSubstr("not safe in the vault"));
  SyncCDespiteItsNotices();
  ASSERT_GT(place.written_bytes, written + 300'000);

  for (const size_t machine : {kB, kA}) {
    EXPECT_EQ(Sync(machine), "");
    EXPECT_THAT(Names(machine), ElementsAre("first"));
    EXPECT_FALSE(nodes_.node(machine)->NodeNames().contains(kD + 1));
    EXPECT_EQ(StatusOf(machine).machines_size(), 2);
  }
  const Recovered recovered = Recover();
  EXPECT_TRUE(CoversAll(recovered.records, before));
  EXPECT_FALSE(CoversAll(recovered.records, RecordsOn(kC)));
}

}  // namespace
}  // namespace kvfs::sim
