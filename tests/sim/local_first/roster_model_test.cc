// Random joins, removals and undos among machines that crash, sleep and lose their links.
#include "tests/sim/local_first/roster_test_support.h"
#include "tests/support/seeds.h"

namespace kvfs::sim {
namespace {

class RosterModel : public FiveMachines, public ::testing::WithParamInterface<uint64_t> {
 protected:
  RosterModel() : FiveMachines(Founders(), GetParam()) {
    for (size_t machine = 0; machine < Founders(); ++machine) {
      joined_.insert(machine);
    }
    if (HasStrongDirectory()) {
      MakeStrong(kA, "strong");
      Sleep(5 * kSecond);
    }
  }

  void Step(int number) {
    const size_t machine = Pick(joined_);
    const uint64_t dice = Below(20);
    if (!IsOn(machine)) {
      BootIfItCan(machine);
    } else if (dice < 5) {
      Crash(machine, /*is_clean=*/dice < 3);
    } else if (dice < 7) {
      bus().MendAll();
      if (dice == 6) {
        (void)bus().Partition({machine + 1, Pick(joined_) + 1});
      }
    } else if (dice < 9) {
      AddMachine(machine);
    } else if (dice < 11) {
      RemoveOrUndo(machine);
    } else if (dice < 12) {
      (void)nodes_.Run(ops::SetThin(nodes_.node(machine), Below(2) == 0)).ok();
    } else if (dice < 15 && HasStrongDirectory()) {
      const std::string path = "strong/" + std::to_string(Below(made_.size() + 1));
      if (Try(machine, &SimFiles::MakeDirectory, path) == 0) {
        EXPECT_TRUE(made_.insert(path).second) << path << " was made twice";
      }
    } else if (JournalOf(machine).mode() == Mode::kLocal) {
      WriteOrDelete(machine, std::to_string(machine) + "-" + std::to_string(number));
    }
    Sleep(static_cast<int64_t>(Below(Below(4) == 0 ? 20 * kSecond : kSecond)));
    CheckLockOut();
  }

  void ReuniteAndCheck() {
    bus().MendAll();
    for (const size_t machine : joined_) {
      if (!IsOn(machine)) {
        StartNode(machine);
      }
    }
    // A machine that has missed an undo may not listen to any other that could tell it.
    for (size_t round = 0; round < kMachines; ++round) {
      for (const size_t machine : joined_) {
        UndoAll(machine);
      }
      Sleep(20 * kSecond);
    }
    Sleep(600 * kSecond);
    std::ranges::for_each(joined_, [this](size_t machine) { Mount(machine); });
    WriteOrDelete(kA, "0-last");  // some jobs try again only on an active machine
    Sleep(60 * kSecond);
    for (const size_t machine : joined_) {
      SCOPED_TRACE(machine);
      EXPECT_EQ(MembersOn(machine), joined_);
      EXPECT_EQ(VotersOn(machine), joined_);
      std::set<std::string> names = Names(machine);
      std::erase_if(names,
                    [&](const auto& name) { return name == "strong" || files_.contains(name); });
      EXPECT_THAT(names, IsEmpty()) << "these were deleted, or never written";
      for (const auto& [path, content] : files_) {
        EXPECT_TRUE(Read(machine, path) == content) << path;
      }
      if (HasStrongDirectory()) {
        EXPECT_TRUE(
            std::ranges::all_of(made_, [&](const auto& path) { return Find(machine, path); }));
      }
      EXPECT_THAT(StuckJobs(machine), IsEmpty());
    }
  }

 private:
  static size_t Founders() { return 2 + GetParam() % 3; }
  static bool HasStrongDirectory() { return GetParam() % 2 == 1; }

  uint64_t Below(uint64_t end) { return nodes_.world().random().Next() % end; }
  size_t Pick(const Machines& machines) {
    return *std::next(machines.begin(), static_cast<ptrdiff_t>(Below(machines.size())));
  }
  journal::Roster RosterOn(size_t machine) { return nodes_.node(machine)->members()->roster; }

  // A machine that is copying the tree cannot mount alone.
  void BootIfItCan(size_t machine) {
    StartNode(machine);
    if (!nodes_.Run(mounts_[machine].Ready())) {
      EXPECT_NE(JournalOf(machine).mode(), Mode::kLocal);
      SwitchOff(machine);
    }
  }

  void Crash(size_t machine, bool is_clean) {
    if (!is_clean) {
      nodes_.Kill(machine);
    }
    SwitchOff(machine);
  }

  void AddMachine(size_t inviter) {
    if (joined_.size() < kMachines) {
      bus().MendAll();
      const size_t machine = joined_.size();
      Admit(inviter, machine, Below(3) == 0 ? journal::Storage::kThin : journal::Storage::kFilling);
      joined_.insert(machine);
      BootIfItCan(machine);
    }
  }

  // One of two voters goes on alone, so with a strong directory only the first machine removes.
  void RemoveOrUndo(size_t machine) {
    const size_t other = Pick(MembersOn(machine));
    if (!RosterOn(machine).removed.empty()) {
      UndoAll(machine);
    } else if (other != machine && (machine == kA || !HasStrongDirectory())) {
      LockOut(machine, other);
      // An undo with a later time may be on its way.
      if (!undone_.contains(other)) {
        secrets_.try_emplace(other);
      }
    }
  }
  void UndoAll(size_t machine) {
    while (!RosterOn(machine).removed.empty()) {
      const size_t other = RosterOn(machine).removed.begin()->first - 1;
      LetIn(machine, other);
      undone_.insert(other);
      secrets_.erase(other);
    }
  }

  void WriteOrDelete(size_t machine, const std::string& path) {
    const auto own = files_.lower_bound(std::to_string(machine));
    if (Below(4) == 0 && own != files_.end() && own->first[0] == path[0]) {
      Remove(machine, own->first);
      files_.erase(own);
      return;
    }
    const journal::Roster roster = RosterOn(machine);
    files_[path] = RandomBytes(Below(2) == 0 ? 100 : 150'000);
    Write(machine, path, files_[path]);
    Seal(machine);
    const journal::Journal& journal = *JournalOf(machine).shared().journal;
    for (auto& [removed, records] : secrets_) {
      if (roster.removed.contains(removed + 1) && JournalOf(machine).mode() == Mode::kLocal) {
        records.push_back({{journal.actor(), journal.own_records()}});
      }
    }
  }

  void CheckLockOut() {
    for (const auto& [removed, records] : secrets_) {
      for (const journal::Frontier& record : records) {
        EXPECT_FALSE(IsOn(removed) && JournalOf(removed).shared().journal->HasApplied(record))
            << "machine " << removed << " has a record that follows its removal";
      }
    }
  }

  Machines joined_;
  Machines undone_;
  std::map<size_t, std::vector<journal::Frontier>> secrets_;  // by removed machine
  std::map<std::string, Bytes> files_;
  std::set<std::string> made_;
};

TEST_P(RosterModel, LosesNothingAndLocksOut) {
  for (int step = 0; step < 120 && !HasFailure(); ++step) {
    SCOPED_TRACE(step);
    Step(step);
  }
  if (!HasFailure()) {
    ReuniteAndCheck();
  }
}

INSTANTIATE_TEST_SUITE_P(Seeds, RosterModel, test::SeedParameters(test::IsLongRun() ? 200 : 6));

}  // namespace
}  // namespace kvfs::sim
