// Quorum mounts on machines that are cut off together with their node, in simulated time.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "fs/model/keys.h"
#include "kvcore/replication/branches/branch_log.h"
#include "tests/sim/sim_files.h"
#include "tests/sim/sim_mount.h"
#include "tests/sim/workload.h"
#include "tests/support/seeds.h"

namespace kvfs::sim {
namespace {

using node::test::SimNodes;
using ::testing::IsEmpty;

constexpr size_t kLaptop = 0;  // the mount beside node 1; the other one is beside node 2
constexpr size_t kDesktop = 1;
constexpr uint64_t kSliceBytes = 16U << 10;

class TwoMachines {
 public:
  explicit TwoMachines(uint64_t seed)
      : nodes(seed, 3, /*shuffle=*/true, /*gossip=*/false, /*members=*/3, 1,
              [](node::ClusterNodeOptions* options) {
                options->home.branch_slice_bytes = kSliceBytes;
                options->home.page_bytes = kSliceBytes / 4;
              }) {
    for (const size_t machine : {kLaptop, kDesktop}) {
      client::ClusterClientOptions options = SimNodes::ClientOptions();
      options.inode_block = 1U << 20;
      mounts_.emplace_back(&nodes, machine, options);
      EXPECT_TRUE(nodes.Run(mounts_.back().Ready()));
      files.emplace_back(mounts_.back().vfs);
      EXPECT_TRUE(nodes.Run(files.back().MakeDirectory("own" + std::to_string(machine))).ok());
    }
    EXPECT_TRUE(nodes.Run(files[kLaptop].MakeDirectory("common")).ok());
    Sleep(2 * kSecond);
  }
  ~TwoMachines() {
    for (SimMount& mount : mounts_) {
      nodes.Run(mount.Stop());
    }
  }

  int64_t Now() { return nodes.world().scheduler().NowMicros(); }
  void Sleep(int64_t micros) { nodes.world().RunFor(micros); }
  void CutLaptop() { (void)nodes.world().bus().Partition({1, nodes.ClientId(kLaptop)}); }
  void Heal() { nodes.world().bus().MendAll(); }
  bool HasBranches() {
    for (size_t number = 0; number < nodes.nodes(); ++number) {
      node::ClusterNode* const node = nodes.node(number);
      if (node != nullptr && !node->replica()->branches.List({}, 1)->empty()) {
        return true;
      }
    }
    return false;
  }

  SimNodes nodes;
  std::vector<SimFiles> files;

 private:
  std::vector<SimMount> mounts_;
};

// ---- A flapping link ----

class Worker {
 public:
  Worker(TwoMachines* machines, size_t machine) : machines_(machines), machine_(machine) {}

  Task<void> Run(const bool* stop) {
    SimFiles& files = machines_->files[machine_];
    const std::string own = "own" + std::to_string(machine_);
    const std::string other = "own" + std::to_string(1 - machine_);
    for (size_t turn = 0; !*stop; ++turn) {
      const std::string name = "common/" + own + "-" + std::to_string(turn % 5);
      const std::string directory = own + "/" + std::to_string(1000 + turn);
      const Bytes content = Bytes(turn % 3 * 5000, 'x') + directory;
      began_ = machines_->Now();
      Note("write " + name, co_await files.Write(name + ".tmp", content));
      Note("rename " + name, co_await files.Rename(name + ".tmp", name));
      const auto read = co_await files.Read(name);
      Note("read " + name, !read.ok() ? read.error() : fs::Errno(*read == content ? 0 : EBADMSG));
      Note("mkdir " + directory, co_await files.MakeDirectory(directory));
      Note("write in " + directory, co_await files.Write(directory + "/file", content));
      auto names = co_await files.List(directory);
      Note("list " + directory,
           !names.ok() ? names.error() : fs::Errno(names->empty() ? EBADMSG : 0));
      names = co_await files.List(other);
      Note("list " + other, names.ok() ? fs::Errno() : names.error());
      if (names.ok() && !names->empty()) {
        const std::string newest = other + "/" + *names->rbegin();
        names = co_await files.List(newest);
        // After a cut, another mount's latest directory may be gone until the link returns.
        const bool is_fine = names.ok() || names.error() == fs::Errno(ENOENT);
        Note("list " + newest, is_fine ? fs::Errno() : names.error());
      }
      co_await env::SleepFor(&machines_->nodes.world().scheduler(), 100 * kMillis);
    }
  }

  std::vector<std::string> problems;

 private:
  void Note(const std::string& what, fs::Errno error) {
    const int64_t now = machines_->Now();
    const int64_t took = now - std::exchange(began_, now);
    if (!error.ok() || took > 5 * kSecond) {
      problems.push_back(what + ": errno " + std::to_string(error.value()) + " after " +
                         std::to_string(took / kMillis) + " ms, at " +
                         std::to_string(now / kMillis));
    }
  }

  TwoMachines* const machines_;
  const size_t machine_;
  int64_t began_ = 0;
};

TEST(FlappingLink, NoOperationFailsOrTakesFiveSeconds) {
  const test::SeedRange seeds = test::Seeds(test::IsLongRun() ? 40 : 6);
  for (uint64_t seed = seeds.first; seed <= seeds.last; ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    TwoMachines machines(seed);
    const int64_t delay = seed % 2 == 0 ? 10 * kMillis : kMillis / 10;
    machines.nodes.world().bus().SetDefaultLink(
        {.min_delay_micros = delay / 2, .max_delay_micros = delay});
    Worker laptop(&machines, kLaptop);
    Worker desktop(&machines, kDesktop);
    bool stop = false;
    Task<void> first = laptop.Run(&stop);
    Task<void> second = desktop.Run(&stop);
    machines.Sleep(kSecond + static_cast<int64_t>(seed * 7919 % kSecond));
    for (int flap = 0; flap < 5; ++flap) {
      machines.CutLaptop();
      machines.Sleep(4 * kSecond);
      machines.Heal();
      machines.Sleep(2 * kSecond);
    }
    stop = true;
    machines.Sleep(8 * kSecond);
    EXPECT_FALSE(machines.HasBranches());
    machines.nodes.Run(std::move(first));
    machines.nodes.Run(std::move(second));
    EXPECT_THAT(laptop.problems, IsEmpty());
    EXPECT_THAT(desktop.problems, IsEmpty());
  }
}

// ---- Large branches ----

class LargeBranch : public ::testing::Test, protected TwoMachines {
 protected:
  static constexpr size_t kFiles = 200;

  LargeBranch() : TwoMachines(5) {}

  static std::string NameOf(size_t number) { return "common/" + std::to_string(number); }
  static Bytes ContentOf(size_t number) { return Bytes(1000, 'x') + std::to_string(number); }
  void WriteFiles() {
    for (size_t number = 0; number < kFiles; ++number) {
      ASSERT_TRUE(nodes.Run(files[kLaptop].Write(NameOf(number), ContentOf(number))).ok());
    }
  }
  std::set<std::string> Names(size_t machine) { return *nodes.Run(files[machine].List("common")); }
  Bytes Read(size_t machine, const std::string& path) {
    const auto content = nodes.Run(files[machine].Read(path));
    return content.ok() ? *content : "errno " + std::to_string(content.error().value());
  }
  // Lets the merge begin, and cuts the laptop off again when node 2 has some of it.
  void MergePart() {
    const Bytes pk = fs::keys::DirectoryPk(*nodes.Run(files[kDesktop].Find("common")));
    nodes.world().bus().SetDefaultLink({.min_delay_micros = kMillis, .max_delay_micros = kMillis});
    Heal();
    const auto has_part = [&] {
      return *nodes.node(1)->store()->Contains(replication::PkPrefix(pk) + replication::kMergedCk);
    };
    ASSERT_TRUE(nodes.world().scheduler().RunUntil(has_part, 10 * kSecond));
    Sleep(30 * kMillis);
    CutLaptop();
    Sleep(5 * kSecond);
  }
  void MergeAll() {
    Heal();
    ASSERT_TRUE(nodes.world().scheduler().RunUntil([&] { return !HasBranches(); }, 60 * kSecond));
    Sleep(5 * kSecond);
  }
};

TEST_F(LargeBranch, IsMergedInSlicesThatAreEachAnEarlierStateOfIt) {
  CutLaptop();
  WriteFiles();
  ASSERT_TRUE(nodes.Run(files[kLaptop].Write(NameOf(0), "rewritten last")).ok());
  MergePart();
  const size_t merged = Names(kDesktop).size();
  ASSERT_GT(merged, 1);
  ASSERT_LT(merged, kFiles);
  for (size_t number = 0; number + 1 < merged; ++number) {
    EXPECT_EQ(Read(kDesktop, NameOf(number)), ContentOf(number));
  }
  MergeAll();
  EXPECT_EQ(Names(kDesktop).size(), kFiles);
  EXPECT_EQ(Read(kDesktop, NameOf(0)), "rewritten last");
  const Bytes pk = fs::keys::DirectoryPk(*nodes.Run(files[kDesktop].Find("common")));
  EXPECT_FALSE(*replication::BranchLog(nodes.node(0)->store(), pk).Exists());
}

TEST_F(LargeBranch, FileDeletedBetweenSlicesStaysDeleted) {
  CutLaptop();
  WriteFiles();
  MergePart();
  ASSERT_TRUE(nodes.Run(files[kDesktop].Unlink(NameOf(0))).ok());
  nodes.Kill(0);
  nodes.Start(0);
  MergeAll();
  EXPECT_EQ(Names(kLaptop).size(), kFiles - 1);
}

}  // namespace
}  // namespace kvfs::sim
