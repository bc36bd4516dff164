// A fixture of three machines that never meet, and sync through a vault.
#pragma once

#include "fs/model/keys.h"
#include "kvcore/journal/vault/phrase.h"
#include "kvcore/journal/vault/recovery.h"
#include "kvcore/journal/vault/sim_storage_test_support.h"
#include "kvcore/journal/vault/tree_walk.h"
#include "kvcore/journal/vault/vaults.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/node/access/vault_membership.h"
#include "tests/sim/local_first/roster_test_support.h"
#include "tests/support/memory_local_store.h"
#include "tests/support/whole_tree.h"

namespace kvfs::sim {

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
  void Keep(int64_t micros) {
    ASSERT_TRUE(nodes_.Run(VaultsOf(kA)->Add("v", "", micros / 1000)).ok());
    SyncAll(Depth::kList, 1);
  }
  int64_t WallMillis() { return nodes_.world().env().clock->WallNanos() / 1'000'000; }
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
    std::vector<vault::Recovery::LastWrite> writes;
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
    testing::MemoryLocalStore store;
    return RecoverInto(&store, std::move(copy), distrusted);
  }
  Recovered RecoverAt(int64_t millis) {
    testing::MemoryLocalStore store;
    return RecoverInto(&store, place, "", millis);
  }
  static Task<Result<uint64_t>> CountUnreadable(vault::Recovery* recovery,
                                                replication::LocalStore* store,
                                                env::Scheduler* scheduler) {
    const fs::FilesystemRules rules;
    const journal::TreeStore tree(store, &rules);
    uint64_t unreadable = 0;
    std::vector<std::vector<client::ChunkDrop>> files;
    const vault::VisitFile announce = [&](client::ChunkRef file) -> Task<Status> {
      KVFS_CO_ASSIGN_OR_RETURN(auto tops,
                               tree.TopChunks(file, client::TreeRules::Kept::kUnlessDeleted));
      KVFS_CO_ASSIGN_OR_RETURN(const bool lacks_bytes, tree.LacksBytes(file));
      unreadable += lacks_bytes ? 1 : 0;
      recovery->chunks()->Announce(files.emplace_back(std::move(tops)));
      co_return Status::Ok();
    };
    const Status walked = co_await vault::ForEachFile(store, &rules, scheduler, &announce);
    KVFS_CO_RETURN_IF_ERROR(walked);
    const vault::VisitChunk read = [&](client::ChunkDrop chunk) {
      return recovery->chunks()->Read(Bytes(AsBytes(chunk.id)));
    };
    for (const auto& tops : files) {
      const Status done = co_await vault::ForEachChunk(tops, &rules, &read);
      unreadable += done.ok() ? 0 : 1;
      recovery->chunks()->EndFile();
    }
    co_await recovery->chunks()->Cancel();
    co_return unreadable;
  }
  Recovered RecoverInto(testing::MemoryLocalStore* store, vault::SimPlace copy,
                        const std::string& distrusted = "", int64_t until_millis = INT64_MAX) {
    copy.calls = 0;
    copy.calls_that_change = 0;
    copy.fail_one_in = 0;
    copy.max_delay_micros = 1;
    vault::SimStorage storage(&copy);
    const fs::FilesystemRules rules;
    const auto membership = [&](const vault::Founder& founder) {
      return node::RecoveryMembership(founder.node, founder.key, distrusted);
    };
    const auto recovery = nodes_.Run(
        vault::Recovery::Open({&storage, store, &rules, membership,
                               nodes_.world().machine(kMachines).env().clock, place.scheduler},
                              phrase_));
    const auto state =
        recovery.ok() ? nodes_.Run((*recovery)->Rebuild(until_millis)) : recovery.status();
    const auto verdict = state.ok()
                             ? nodes_.Run(CountUnreadable(recovery->get(), store, place.scheduler))
                             : state.status();
    EXPECT_EQ(copy.calls_that_change, 0U);
    return verdict.ok()
               ? Recovered{{}, state->records, *verdict, TreeIn(store), copy.calls, state->writes}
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

}  // namespace kvfs::sim
