// Machines that never meet, and sync through a vault.
#include "fs/model/keys.h"
#include "kvcore/journal/vault/phrase.h"
#include "kvcore/journal/vault/recovery.h"
#include "kvcore/journal/vault/reserve.h"
#include "kvcore/journal/vault/sim_storage_test_support.h"
#include "kvcore/journal/vault/vaults.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/node/access/vault_membership.h"
#include "tests/sim/local_first/roster_test_support.h"
#include "tests/support/memory_local_store.h"
#include "tests/support/seeds.h"
#include "tests/support/whole_tree.h"

namespace kvfs::sim {
namespace {

namespace vault = journal::vault;
using vault::Depth;

// A base class, so that it outlives the nodes.
struct WithPlace {
  vault::SimPlace place;
};

class Vault : protected WithPlace, public FiveMachines {
 protected:
  explicit Vault(uint64_t seed = 11)
      : FiveMachines(3, seed, [held = &place](node::ClusterNodeOptions* options) {
          options->journal.vault.pack_bytes = 512U << 10;
          options->journal.vault.open = [held](const std::string& /*place*/) {
            return Result<std::unique_ptr<vault::Storage>>(
                std::make_unique<vault::SimStorage>(held));
          };
        }) {
    place.scheduler = &nodes_.world().scheduler();
    place.random = &nodes_.world().random();
    Write(kA, "first", Chunks("ab"));
    Sleep(10 * kSecond);
    for (const size_t machine : {kA, kB, kC}) {
      const Status added = nodes_.Run(VaultsOf(machine)->Add("v", machine == kA ? phrase_ : ""));
      EXPECT_TRUE(added.ok()) << added.ToString();
      EXPECT_EQ(Sync(machine), "");
    }
    CutAllLinks();
    Sleep(30 * kSecond);
  }

  void CutAllLinks() {
    DropAlso([](const env::Message& message) { return message.from != message.to; });
  }

  vault::Vaults* VaultsOf(size_t machine) { return JournalOf(machine).vaults(); }
  admin::VaultStatus StatusOf(size_t machine) { return VaultsOf(machine)->Describe().at(0); }
  journal::Frontier RecordsOn(size_t machine) {
    return JournalOf(machine).shared().journal->extent().applied;
  }

  node::Grant GrantOn(size_t holder, size_t machine) {
    const std::vector<node::Grant> keys = nodes_.node(holder)->access()->Allowed();
    return *std::ranges::find(keys, machine + 1, &node::Grant::node);
  }

  // As `kvfs sync`. Returns the problem, if there is one.
  std::string Sync(size_t machine, Depth depth = Depth::kList) {
    Seal(machine);
    const journal::Frontier records = RecordsOn(machine);
    VaultsOf(machine)->Request(depth);
    const uint64_t visit = StatusOf(machine).requested_visits();
    EXPECT_TRUE(Within(600 * kSecond, [&] { return StatusOf(machine).served_visits() >= visit; }));
    const admin::VaultStatus status = StatusOf(machine);
    if (!status.problem().empty() || status.incomplete_files() > 0) {
      return status.problem().empty() ? "incomplete" : status.problem();
    }
    JoinInto(&confirmed_, records);
    return "";
  }
  // As a hostile program on C would, which ignores that it was removed.
  void SyncCDespiteItsNotices() {
    for (const size_t machine : {kA, kB}) {  // or they would put the notices back
      nodes_.node(machine)->SetPaused(true);
    }
    std::map<std::string, Bytes> notices = place.files;
    std::erase_if(notices, [](const auto& file) {
      const auto opened = vault::OpenKeysFile(file.second, SecretOf(kC));
      return !opened.has_value() || !opened->is_removal_notice;
    });
    std::erase_if(place.files, [&](const auto& file) { return notices.contains(file.first); });
    EXPECT_EQ(Sync(kC), "");
    place.files.merge(notices);
    for (const size_t machine : {kA, kB}) {
      nodes_.node(machine)->SetPaused(false);
    }
  }
  void SyncAll(Depth depth = Depth::kList, int rounds = 2) {
    for (int round = 0; round < rounds; ++round) {
      for (const size_t machine : {kA, kB, kC}) {
        EXPECT_EQ(Sync(machine, depth), "") << "machine " << machine;
        Sleep(3 * kSecond);
      }
    }
  }

  struct Recovered {
    Status status;
    journal::Frontier records;
    uint64_t unreadable_files = 0;
    fs::derive::Items tree;
    uint64_t calls = 0;  // of the storage
  };

  // Returns what all machines with the same records agree on. That excludes the versions of items,
  // and a directory's times, which may be those of an arrival.
  static fs::derive::Items TreeIn(replication::LocalStore* store) {
    const Bytes prefix = journal::TablePrefix(journal::Table::kTreeItem);
    const fs::FilesystemRules rules;
    fs::derive::Items tree;
    for (auto rows = store->Scan(prefix, replication::PrefixEnd(prefix)); rows->Valid();
         rows->Next()) {
      const auto [pk, ck] = replication::SplitItemKey(rows->key());
      if (rules.IsDerived(pk, ck)) {
        tree[{Bytes(pk), Bytes(ck)}] =
            ck == fs::keys::Times() ? Bytes()
                                    : versioning::Decode(rows->value())->siblings.front().value;
      }
    }
    return tree;
  }

  // Works on the vault as it is at this moment, as if all machines had just been lost.
  Recovered Recover(const std::string& distrusted = "") { return RecoverFrom(place, distrusted); }
  Recovered RecoverFrom(vault::SimPlace copy, const std::string& distrusted = "") {
    copy.calls = 0;
    copy.calls_that_change = 0;
    copy.fail_one_in = 0;
    copy.max_delay_micros = 1;
    vault::SimStorage storage(&copy);
    testing::MemoryLocalStore store;
    const fs::FilesystemRules rules;
    const auto membership = [&](const vault::Founder& founder) {
      return node::RecoveryMembership(founder.node, founder.key, distrusted);
    };
    const auto recovery = nodes_.Run(
        vault::Recovery::Open({&storage, &store, &rules, membership,
                               nodes_.world().machine(kMachines).env().clock, place.scheduler},
                              phrase_));
    const auto state = recovery.ok() ? nodes_.Run((*recovery)->Rebuild()) : recovery.status();
    const auto verdict =
        state.ok() ? nodes_.Run((*recovery)->ReadContent([](uint64_t) {})) : state.status();
    EXPECT_EQ(copy.calls_that_change, 0U);
    return verdict.ok() ? Recovered{{},
                                    state->records,
                                    verdict->unreadable_files,
                                    TreeIn(&store),
                                    copy.calls}
                        : Recovered{verdict.status(), {}};
  }
  static void ExpectHolds(const Recovered& recovered, const journal::Frontier& confirmed) {
    ASSERT_TRUE(recovered.status.ok()) << recovered.status.ToString();
    EXPECT_TRUE(CoversAll(recovered.records, confirmed));
    EXPECT_EQ(recovered.unreadable_files, 0U);
  }
  void ExpectRecovery() {
    const Recovered recovered = Recover();
    ExpectHolds(recovered, confirmed_);
    for (const size_t machine : {kA, kB, kC}) {
      if (IsOn(machine) && RecordsOn(machine) == recovered.records) {
        EXPECT_EQ(testing::FirstDifference(TreeIn(nodes_.node(machine)->store()), recovered.tree),
                  "")
            << "machine " << machine;
      }
    }
  }

  std::map<std::string, Bytes> FilesOn(size_t machine) {
    std::map<std::string, Bytes> files;
    for (const std::string& name : Names(machine)) {
      const Bytes content = Read(machine, name);
      EXPECT_FALSE(content.starts_with("errno")) << name << " on machine " << machine;
      files[name] = ToHex(AsBytes(Sha256(content)));
    }
    return files;
  }
  void ExpectOneTree() {
    EXPECT_EQ(FilesOn(kA), FilesOn(kB));
    EXPECT_EQ(FilesOn(kA), FilesOn(kC));
  }

  const Bytes phrase_ = Bytes(vault::kPhraseSecretBytes, 'p');
  journal::Frontier confirmed_;
};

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

TEST_F(Vault, IsRefilledAfterARollback) {
  const auto earlier = place.files;
  const journal::Frontier before = confirmed_;
  Write(kA, "later", RandomBytes(700'000));
  SyncAll();
  place.files = earlier;
  const Recovered recovered = Recover();
  EXPECT_TRUE(CoversAll(recovered.records, before) && !CoversAll(recovered.records, confirmed_));
  EXPECT_EQ(recovered.unreadable_files, 0U);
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

TEST_F(Vault, StaysNearTheSizeOfTheLiveData) {
  WriteDocuments();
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

class VaultModel : public ::testing::WithParamInterface<uint64_t>, public Vault {
 protected:
  VaultModel() : Vault(GetParam()) {}

  uint64_t Draw(uint64_t below) { return place.random->Next() % below; }

  void Step(size_t machine) {
    const std::string name = "f" + std::to_string(Draw(4));
    const bool exists = Find(machine, name) != 0;
    const uint64_t choice = Draw(12);
    if (choice < 3 || (choice < 6 && !exists)) {
      Write(machine, name, RandomBytes(Draw(2) == 0 ? 100 : 400'000));
    } else if (choice == 3) {
      EXPECT_EQ(Try(machine, &SimFiles::WriteAt, name, uint64_t{50}, RandomBytes(20)), 0);
    } else if (choice == 4) {
      Remove(machine, name);
    } else if (choice == 5) {
      EXPECT_EQ(Try(machine, &SimFiles::Rename, name, "f" + std::to_string(Draw(4))), 0);
    } else if (choice == 6) {  // several at once
      for (const size_t each : {kA, kB, kC}) {
        VaultsOf(each)->Request(Depth::kTidy);
      }
    } else if (choice == 7) {
      VaultsOf(machine)->Request(Depth::kTidy);
      Sleep(static_cast<int64_t>(Draw(kSecond)));
      nodes_.CutPower(machine);
      Boot(machine);
    } else if (choice == 8) {  // it meets the next machine for a moment
      const env::NodeId left_out = (machine + 2) % 3 + 1;
      DropAlso([left_out](const env::Message& message) {
        return (message.from == left_out) != (message.to == left_out);
      });
      Sleep(static_cast<int64_t>(Draw(20 * kSecond)));
      CutAllLinks();
    } else {
      Sync(machine, choice == 9 ? Depth::kTidy : Depth::kList);
    }
    Sleep(static_cast<int64_t>(Draw(2 * kSecond)));
  }
};

TEST_P(VaultModel, RecoveryHasEveryConfirmedChangeAfterEachStep) {
  // Freeing is checked half done too, at some of its deletions.
  std::vector<std::pair<vault::SimPlace, journal::Frontier>> moments;
  place.on_deleted = [&] {
    if (Draw(8) == 0) {
      moments.emplace_back(place, confirmed_);
    }
  };
  place.fail_one_in = 150;
  for (int step = 0; step < 60 && !HasFailure(); ++step) {
    SCOPED_TRACE(step);
    place.capacity = step % 20 >= 16 ? place.size() + 200'000 : UINT64_MAX;
    Step(Draw(3));
    ExpectRecovery();
    for (auto& [state, confirmed] : std::exchange(moments, {})) {
      ExpectHolds(RecoverFrom(std::move(state)), confirmed);
    }
  }
  place.on_deleted = {};
  place.fail_one_in = 0;
  place.capacity = UINT64_MAX;
  SyncAll(Depth::kTidy, 3);
  ExpectOneTree();
  ExpectRecovery();

  for (const std::string& name : Names(kA)) {
    Remove(kA, name);
  }
  SyncAll();
  Sleep(kDay + kHour);  // for the files that a failure has torn
  SyncAll(Depth::kTidy, 3);
  place.files.erase(vault::kReservePath);  // it keeps the size of the longest log
  EXPECT_LT(place.size(), 200'000U);
  ExpectRecovery();
}

INSTANTIATE_TEST_SUITE_P(Seeds, VaultModel, test::SeedParameters(3));

}  // namespace
}  // namespace kvfs::sim
