// Both sides write one file, and the merge breaks when they have its records but not its chunks.
#include <gtest/gtest.h>

#include <set>
#include <string>

#include "fs/admin/cluster_check.h"
#include "fs/gc/reference_sweeper.h"
#include "tests/sim/partial_merge_test_support.h"

namespace kvfs::fs {
namespace {

class UnreachableVersion : public PartialMergeTest {
 protected:
  using Contents = std::multiset<std::string>;  // a letter for each chunk

  // The tests decide when jobs run, so that a job can come after the drops that must wait for it.
  UnreachableVersion() : PartialMergeTest(WithRareJobs()) {}
  static VfsOptions WithRareJobs() {
    VfsOptions options;
    options.work_interval_micros = 3600 * kSecond;
    return options;
  }
  void RunJobs() {
    EXPECT_EQ(nodes_.Run(vfs_[kNear]->RunWorkNow()).value(), 0);
    Sleep(60 * kSecond);
  }
  // Ends the jobs of the merge, which hold back drops too.
  void HealWithOnlyReferenceJobs() {
    Heal();
    EXPECT_TRUE(*nodes_.Run(client_->IsWhole(keys::DirectoryPk(kRootIno))));
    const auto jobs = nodes_.Run(client_->DueWork(replication::kMergedWorkDueMillis, 100));
    for (const client::WorkItem& job : *jobs) {
      if (job.key.kind == client::kMergedWork) {
        ChangeSet changes;
        changes.EraseWorkOfKey(job.key.id, job.key);
        EXPECT_TRUE(nodes_.Run(changes.Commit(client_)).ok());
      }
    }
  }

  // Both sides change the chunks of /file from the second on. `winner` writes last.
  void Diverge(Side winner, const std::string& near = "n") {
    EXPECT_EQ(WriteFile(kNear, kRootIno, "file", Chunks("sa")), 0);
    Sleep(2 * kSecond);
    EXPECT_EQ(Letters(kFar, "file"), "sa");
    Cut();
    Sleep(3 * kSecond);
    for (const Side side : {winner == kNear ? kFar : kNear, winner}) {
      Change(side, "file", 1, side == kNear ? near : "f");
    }
    MergeOnly(kRootIno);
    const auto record = nodes_.Run(LoadInode(client_, {.ino = file_, .home = kRootIno}));
    EXPECT_TRUE(record.ok() && record->in_conflict);
    EXPECT_FALSE(Holders('n').contains(3));
    began_ = Now();
  }
  void Change(Side side, const std::string& name, uint64_t chunk, const std::string& letters) {
    const Open open = OpenFile(side, "/" + name);
    file_ = open.ino;
    Write(side, open, chunk * client_->info().chunk_bytes, Chunks(letters));
    Close(side, open);
  }
  std::string Letters(Side side, const std::string& name) {
    const Bytes bytes = ReadFile(side, "/" + name);
    std::string letters;
    for (size_t at = 0; at < bytes.size(); at += client_->info().chunk_bytes) {
      letters += bytes[at];
    }
    return bytes == Chunks(letters) ? letters : "damaged";
  }
  std::string CopyName(Side side) {
    EXPECT_NE(Walk(side, "/file"), 0U);
    return *Names(side).rbegin();
  }
  void ExpectNoWait() { EXPECT_LT(Now() - began_, 5 * kSecond); }

  void Sweep() {
    ReferenceSweeper sweeper(client_, Env());
    EXPECT_TRUE(nodes_.Run(sweeper.SweepPartitions(0, 1U << client_->info().partition_bits)).ok());
    Sleep(60 * kSecond);
  }
  void ExpectCleanFsck() {
    const auto report =
        nodes_.Run(CheckClusterFilesystem(client_, Env(), ClusterRepair::kNone, nullptr));
    ASSERT_TRUE(report.ok());
    for (const FsckProblem& problem : report->problems) {
      ADD_FAILURE() << problem.where << ": " << problem.text;
    }
  }
  void ExpectAfterHealing(const Contents& expected) {
    Heal();
    EXPECT_TRUE(*nodes_.Run(client_->IsWhole(keys::DirectoryPk(kRootIno))));
    RunJobs();
    Sweep();
    ExpectCleanFsck();
    for (const Side side : {kNear, kFar}) {
      Contents found;
      for (const std::string& name : Names(side)) {
        found.insert(Letters(side, name));
      }
      EXPECT_EQ(found, expected);
    }
    EXPECT_TRUE(nodes_.Run(client_->DueWork(0, 1))->empty());
  }

  Ino file_ = 0;
  int64_t began_ = 0;
};

TEST_F(UnreachableVersion, WinnerGoesOnWithItsFile) {
  Diverge(kFar);
  EXPECT_EQ(Letters(kFar, "file"), "sf");
  Change(kFar, "file", 0, "g");
  ExpectNoWait();
  ExpectAfterHealing({"gf", "sn"});
}

TEST_F(UnreachableVersion, LoserGoesOnWithItsCopy) {
  Diverge(kNear);
  EXPECT_EQ(Letters(kFar, CopyName(kFar)), "sf");
  Change(kFar, CopyName(kFar), 0, "g");
  ExpectNoWait();
  ExpectAfterHealing({"gf", "sn"});
}

TEST_F(UnreachableVersion, LoserCanReplaceTheFile) {
  Diverge(kNear);
  EXPECT_EQ(WriteFile(kFar, kRootIno, "file", Chunks("g")), 0);
  ExpectNoWait();
  ExpectAfterHealing({"g", "sf"});
}

TEST_F(UnreachableVersion, CopyOfALargeVersionNeedsNoTree) {
  const std::string large(40, 'n');
  Diverge(kFar, large);
  EXPECT_TRUE(nodes_.Run(vfs_[kFar]->Unlink(kRootIno, "file")).ok());
  ExpectNoWait();
  ExpectAfterHealing({"s" + large});
}

TEST_F(UnreachableVersion, BothSidesResolveAndWriteAgain) {
  Diverge(kFar);
  Change(kFar, "file", 0, "g");
  Change(kNear, "file", 0, "o");
  ExpectNoWait();
  ExpectAfterHealing({"gf", "of", "sn"});
}

TEST_F(UnreachableVersion, CopyOutlivesAnOverwriteAndASweepBeforeItsJob) {
  Diverge(kFar);
  EXPECT_NE(CopyName(kFar), "file");
  HealWithOnlyReferenceJobs();
  ExpectCleanFsck();
  EXPECT_EQ(WriteFile(kNear, kRootIno, "file", Chunks("o")), 0);
  Sweep();
  ExpectAfterHealing({"o", "sn"});
  EXPECT_TRUE(Holders('f').empty());
}

TEST_F(UnreachableVersion, WinnerOutlivesThePendingDropsOfTheLoser) {
  EXPECT_EQ(WriteFile(kNear, kRootIno, "file", Chunks("sa")), 0);
  Sleep(2 * kSecond);
  Cut();
  Change(kNear, "file", 0, "n");
  Change(kFar, "file", 1, "f");
  MergeOnly(kRootIno);
  EXPECT_NE(CopyName(kFar), "file");
  HealWithOnlyReferenceJobs();
  Sleep(60 * kSecond);
  ExpectAfterHealing({"na", "sf"});
}

TEST_F(UnreachableVersion, FileCanTakeTheLosingContentBackBeforeItsJob) {
  Diverge(kFar);
  const std::string copy = CopyName(kFar);
  HealWithOnlyReferenceJobs();
  Change(kNear, "file", 1, "n");
  EXPECT_EQ(WriteFile(kNear, kRootIno, copy, Chunks("o")), 0);
  ExpectAfterHealing({"o", "sn"});
}

TEST_F(UnreachableVersion, JobsFreeWhatNoVersionNeedsWithoutASweep) {
  Diverge(kFar);
  EXPECT_EQ(WriteFile(kFar, kRootIno, CopyName(kFar), Chunks("g")), 0);
  HealWithOnlyReferenceJobs();
  RunJobs();
  EXPECT_TRUE(Holders('n').empty());
  EXPECT_EQ(nodes_.Run(LoadInode(client_, {.ino = file_, .home = kRootIno}))->record.gc_gen(), 1U);
  EXPECT_FALSE(Holders('a').empty());
  ASSERT_EQ(Conflicts().size(), 1U);
  EXPECT_TRUE(Conflicts().front().ancestor.has_value());
}

TEST_F(UnreachableVersion, AncestorWhoseChunksAreGoneIsWithdrawn) {
  Diverge(kFar);
  EXPECT_NE(CopyName(kFar), "file");
  HealWithOnlyReferenceJobs();
  client::Commit commit;
  commit.drops.push_back({.id = Sha256(Chunks("a")),
                          .ref = {.home = kRootIno, .ino = file_, .level = 0, .position = 1}});
  commit.awaits_drops = true;
  EXPECT_TRUE(nodes_.Run(client_->Submit(std::move(commit))).status.ok());
  ASSERT_TRUE(Holders('a').empty());
  ExpectAfterHealing({"sf", "sn"});
  ASSERT_EQ(Conflicts().size(), 1U);
  EXPECT_FALSE(Conflicts().front().ancestor.has_value());
}

TEST_F(UnreachableVersion, LogIsJoinedOnceItsLinesAreReachable) {
  const auto lines = [this](const char* letter) {
    Bytes text = Chunks(letter);
    for (size_t end = 63; end < text.size(); end += 64) {
      text[end] = '\n';
    }
    return text;
  };
  EXPECT_EQ(WriteFile(kNear, kRootIno, "file", lines("s")), 0);
  Sleep(2 * kSecond);
  Cut();
  for (const Side side : {kNear, kFar}) {
    const Ino ino = Walk(side, "/file");
    const Open open{ino, nodes_.Run(vfs_[side]->Open(ino, O_WRONLY | O_APPEND))->handle};
    Write(side, open, lines("s").size(), lines(side == kNear ? "n" : "f"), {.append = true});
    Close(side, open);
  }
  MergeOnly(kRootIno);
  EXPECT_EQ(CopyName(kFar), "file");
  Heal();
  EXPECT_TRUE(ReadFile(kFar, "/file") == lines("s") + lines("n") + lines("f"));
}

TEST(ReferenceJob, FormatIsStable) {
  pb::ReferenceWork work;
  ASSERT_TRUE(work.ParseFromString("\x0a\x02\x08\x05\x10\x01"));
  ASSERT_EQ(work.former_size(), 1);
  EXPECT_EQ(work.former(0).ino(), 5U);
  EXPECT_TRUE(work.is_ancestor());
  EXPECT_EQ(client::kReferenceWork, 201);
}

}  // namespace
}  // namespace kvfs::fs
