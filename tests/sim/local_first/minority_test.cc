// Machines that are on while most are off.
#include "tests/sim/local_first/roster_test_support.h"

namespace kvfs::sim {
namespace {

class TwoOfFive : public FiveMachines {
 protected:
  TwoOfFive() : FiveMachines(kMachines) {
    Write(kA, "f", "0");
    Sleep(5 * kSecond);
  }

  // Returns how many of the machines get the lock when all ask at one instant.
  size_t Race(const Machines& machines, const std::string& name) {
    std::vector<OpenFile> files;
    std::vector<Task<fs::Errno>> attempts;
    for (const size_t machine : machines) {
      files.push_back(Open(machine, name));
    }
    attempts.reserve(files.size());
    for (const OpenFile& file : files) {
      attempts.push_back(
          file.vfs->SetLock(file.ino, file.handle, {.owner = 1, .exclusive = true}, nullptr));
    }
    std::vector<OpenFile> holders;
    for (size_t i = 0; i < files.size(); ++i) {
      if (nodes_.Run(std::move(attempts[i])).ok()) {
        holders.push_back(files[i]);
      }
    }
    std::ranges::for_each(holders, [this](const OpenFile& file) { Unlock(file); });
    return holders.size();
  }

  uint64_t BytesOfOneRecord() {
    const journal::Journal& journal = *JournalOf(kA).shared().journal;
    EXPECT_EQ(Try(kA, &SimFiles::Chmod, std::string("f"), uint32_t{0600}), 0);
    Seal(kA);
    const uint64_t before = journal.own_bytes();
    EXPECT_EQ(Try(kA, &SimFiles::Chmod, std::string("f"), uint32_t{0644}), 0);
    Seal(kA);
    EXPECT_GT(journal.own_bytes(), before);
    return journal.own_bytes() - before;
  }
};

TEST_F(TwoOfFive, ExcludeEachOther) {
  RunOnly({kB, kD});
  SetRoundTrip(20 * kMilli);
  for (int round = 0; round < 20; ++round) {
    EXPECT_EQ(Race({kB, kD}, "f"), 1U) << round;
    Sleep(round % 4 == 0 ? 30 * kSecond : 100 * kMilli);
  }
}

TEST_F(TwoOfFive, TakeAnUnusedLockOfAMachineThatIsOffAtOnce) {
  const OpenFile file = Open(kA, "f");
  Lock(file);
  Unlock(file);
  Sleep(kHour);
  nodes_.Kill(kA);
  RunOnly({kB, kD});
  EXPECT_LE(Lock(Open(kD, "f")), 3 * kSecond);
}

TEST_F(TwoOfFive, ExcludeEachOtherThroughAThird) {
  const OpenFile file = Open(kA, "f");
  CutBetween(kA, kB);
  Sleep(20 * kSecond);
  Lock(file);
  Unlock(file);
  Sleep(kHour);
  for (int round = 0; round < 5; ++round) {
    EXPECT_EQ(Race({kA, kB}, "f"), 1U) << round;
    Sleep(kHour);
  }
}

TEST_F(TwoOfFive, RestartsDoNotLengthenLaterRecords) {
  RunOnly({kA});
  const uint64_t at_first = BytesOfOneRecord();
  for (int restart = 0; restart < 20; ++restart) {
    SwitchOff(kA);
    Boot(kA);
    BytesOfOneRecord();
  }
  EXPECT_LE(BytesOfOneRecord(), at_first + 8);
}

}  // namespace
}  // namespace kvfs::sim
