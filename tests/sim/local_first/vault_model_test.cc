// Random work on machines that share a failing vault, with a recovery after each step.
#include <ranges>

#include "kvcore/journal/vault/reserve.h"
#include "tests/sim/local_first/vault_test_support.h"
#include "tests/support/seeds.h"

namespace kvfs::sim {
namespace {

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
  Keep(0);
  Sleep(kDay + kHour);  // for the files that a failure has torn
  SyncAll(Depth::kTidy, 3);
  place.files.erase(vault::kReservePath);  // it keeps the size of the longest log
  EXPECT_LT(place.size(), 200'000U);
  ExpectRecovery();
}

TEST_P(VaultModel, OneDamagedFileCostsOnlyTheContentInIt) {
  for (int step = 0; step < 12; ++step) {
    Step(Draw(3));
  }
  SyncAll();
  const Recovered sound = Recover();
  for (const auto& [path, content] : std::map(place.files)) {
    SCOPED_TRACE(path);
    vault::SimPlace damaged = place;
    const uint64_t offset = Draw(content.size());
    const uint64_t kind = Draw(3);
    if (kind == 0) {
      damaged.files.erase(path);
    } else if (kind == 1) {
      damaged.files[path][offset] ^= 1;
    } else {
      damaged.bad_bytes[path] = offset;
    }
    const Recovered recovered = RecoverFrom(std::move(damaged));
    ASSERT_TRUE(recovered.status.ok()) << recovered.status.ToString();
    EXPECT_EQ(recovered.records, sound.records);
    const bool may_have_chunks =
        path.starts_with(vault::kPacksDirectory) ||
        (path.starts_with(vault::kLogDirectory) && content.size() >= 3 * vault::kPaddingUnit);
    if (!may_have_chunks) {
      EXPECT_EQ(recovered.unreadable_files, 0U);
    }
  }
}

TEST_P(VaultModel, EachDayOfThePeriodKeepsItsLastState) {
  constexpr size_t kKeptDays = 4;
  Keep(kKeptDays * kDay);
  std::vector<std::pair<int64_t, journal::Frontier>> states;
  for (size_t day = 0; day < 2 * kKeptDays && !HasFailure(); ++day) {
    SCOPED_TRACE(day);
    for (int step = 0; step < 6; ++step) {
      Step(Draw(3));
    }
    SyncAll();
    const int64_t midnight = vault::Retention().StartOfDay(WallMillis()) + vault::kDayMillis;
    states.emplace_back(midnight - 1, confirmed_);
    Sleep(((midnight - WallMillis()) * 1000) + kHour);
    SyncAll(Depth::kTidy, 1);
    for (const auto& [millis, records] :
         states | std::views::reverse | std::views::take(kKeptDays)) {
      ExpectHolds(RecoverAt(millis), records);
    }
  }
}

INSTANTIATE_TEST_SUITE_P(Seeds, VaultModel, test::SeedParameters(3));

}  // namespace
}  // namespace kvfs::sim
