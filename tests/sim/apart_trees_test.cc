// Three or four local-first machines rearrange one tree while apart. They then meet over links of
// random speed while programs walk the tree.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "fs/fsck/fsck.h"
#include "fs/tree/filesystem_rules.h"
#include "kvcore/node/store/store_check.h"
#include "tests/sim/sim_files.h"
#include "tests/sim/sim_mount.h"
#include "tests/sim/workload.h"
#include "tests/support/seeds.h"

namespace kvfs::sim {
namespace {

using node::test::SimNodes;
using ::testing::Contains;
using ::testing::IsEmpty;
using ::testing::Not;

constexpr int kRounds = 4;
constexpr int kStepsPerRound = 90;

using Contents = std::set<Bytes>;

Contents Without(Contents contents, const Contents& others) {
  std::erase_if(contents, [&others](const Bytes& one) { return others.contains(one); });
  return contents;
}

struct Tree {
  std::vector<std::string> directories{""};  // parents first; all but the root end with a slash
  std::vector<std::string> files;
  Contents contents;

  bool operator==(const Tree&) const = default;
};

// Skips what cannot be read.
Task<Tree> WalkTree(SimFiles files) {
  Tree tree;
  for (size_t i = 0; i < tree.directories.size(); ++i) {
    const std::string directory = tree.directories[i];
    const auto names = co_await files.List(directory);
    for (const std::string& name : names.ok() ? *names : std::set<std::string>()) {
      const std::string path = directory + name;
      const auto content = co_await files.Read(path);
      if (content.ok()) {
        tree.files.push_back(path);
        tree.contents.insert(*content);
      } else if (content.error() == fs::Errno(EISDIR)) {
        tree.directories.push_back(path + "/");
      }
    }
  }
  co_return tree;
}

class ApartTrees : public ::testing::TestWithParam<uint64_t> {
 protected:
  void SetUp() override {
    for (size_t machine = 0; machine < machines_; ++machine) {
      mounts_.emplace_back(NodeWorkloadParts{.cluster = &nodes_, .local_first_mounts = machines_},
                           machine);
    }
    for (SimMount& mount : mounts_) {
      mount.sweep_micros = 3600 * kSecond;
      ASSERT_TRUE(nodes_.Run(mount.Ready()));
    }
    Sleep(2 * kSecond);
  }

  void TearDown() override {
    for (SimMount& mount : mounts_) {
      nodes_.Run(mount.Stop());
    }
  }

  env::sim::SimMessageBus& bus() { return nodes_.world().bus(); }
  int64_t Now() { return nodes_.world().scheduler().NowMicros(); }
  void Sleep(int64_t micros) { nodes_.world().RunFor(micros); }
  SimFiles Files(size_t machine) { return SimFiles(mounts_[machine].vfs); }

  // Only these nodes reach each other.
  void Connect(const std::set<env::NodeId>& nodes) {
    bus().MendAll();
    for (env::NodeId node = 1; node <= machines_; ++node) {
      if (!nodes.contains(node)) {
        (void)bus().Partition({node});
      }
    }
  }

  uint32_t Below(size_t bound) { return static_cast<uint32_t>(env::sim::Uniform(random_, bound)); }
  std::string AnyOf(const std::vector<std::string>& paths) { return paths[Below(paths.size())]; }

  Tree Walk(size_t machine) { return nodes_.Run(WalkTree(Files(machine))); }

  void RemoveTree(SimFiles files, const Tree& tree, const std::string& top) {
    for (const std::string& file : tree.files) {
      if (file.starts_with(top)) {
        EXPECT_EQ(nodes_.Run(files.Unlink(file)).value(), 0) << file;
      }
    }
    for (auto path = tree.directories.rbegin(); path != tree.directories.rend(); ++path) {
      if (path->starts_with(top)) {
        EXPECT_EQ(nodes_.Run(files.RemoveDirectory(path->substr(0, path->size() - 1))).value(), 0);
      }
    }
  }

  // There are few names, so that the machines collide. Many operations therefore fail.
  void Change(size_t machine) {
    SimFiles files = Files(machine);
    const Tree tree = Walk(machine);
    const std::string new_file = AnyOf(tree.directories) + "abc"[Below(3)];
    const std::string new_directory = AnyOf(tree.directories) + "cde"[Below(3)];
    const std::string file = tree.files.empty() ? new_file : AnyOf(tree.files);
    const std::string directory = AnyOf(tree.directories);
    const Bytes content = std::to_string(machine) + "-" + std::to_string(++writes_);
    const size_t choice = Below(30);
    if (choice < 8) {
      std::ignore = nodes_.Run(files.MakeDirectory(new_directory));
    } else if (choice < 18) {
      std::ignore = nodes_.Run(files.Write(choice < 15 ? new_file : file, content));
    } else if (choice < 20) {
      std::ignore = nodes_.Run(files.Write(file + "~", content));
      std::ignore = nodes_.Run(files.Rename(file + "~", file));
    } else if (choice < 22) {
      std::ignore = nodes_.Run(files.Rename(file, new_file));
    } else if (choice < 23) {
      std::ignore = nodes_.Run(files.Unlink(file));
    } else if (!directory.empty() && choice < 28) {
      std::ignore =
          nodes_.Run(files.Rename(directory.substr(0, directory.size() - 1), new_directory));
    } else if (!directory.empty()) {
      RemoveTree(files, tree, directory);
    }
    Sleep(10 * kMillis);
  }

  void ChangeInode(size_t machine) {
    SimFiles files = Files(machine);
    const Tree tree = Walk(machine);
    if (!tree.files.empty()) {
      const std::string file = AnyOf(tree.files);
      const std::string directory = AnyOf(tree.directories);
      std::ignore = nodes_.Run(Below(4) == 0 ? files.Chmod(file, 0600)
                                             : files.Link(file, directory + "abc"[Below(3)]));
    }
  }

  Task<void> WatchOwnFiles(size_t machine, int64_t end) {
    while (Now() < end && !HasFailure()) {
      Contents missing = own_.at(machine);
      // A walk is not atomic.
      for (int walk = 0; !missing.empty() && walk < 4; ++walk) {
        const Tree tree = co_await WalkTree(Files(machine));
        missing = Without(missing, tree.contents);
      }
      EXPECT_THAT(missing, IsEmpty()) << "out of sight on machine " << machine;
      co_await env::SleepFor(&nodes_.world().scheduler(), Below(600) * kMillis);
    }
  }

  Task<void> WatchAll(int64_t micros) {
    std::vector<Task<void>> watchers;
    for (size_t machine = 0; machine < machines_; ++machine) {
      watchers.push_back(WatchOwnFiles(machine, Now() + micros));
    }
    for (Task<void>& watcher : watchers) {
      co_await watcher;
    }
  }

  void Meet() {
    bus().SetDefaultLink(
        {.min_delay_micros = kMillis, .max_delay_micros = (2 + Below(1 + Below(60))) * kMillis});
    std::set<env::NodeId> present;
    while (present.size() < machines_) {
      if (present.insert(1 + Below(machines_)).second && present.size() > 1) {
        Connect(present);
        nodes_.Run(WatchAll(present.size() < machines_ ? Below(5000) * kMillis : 8 * kSecond));
      }
    }
  }

  // Meanwhile some machines reach each other only through a third.
  void MeetPairByPair() {
    std::vector<env::sim::SimMessageBus::Link> cut;
    for (env::NodeId one = 1; one <= machines_; ++one) {
      for (env::NodeId other = 1; other < one; ++other) {
        cut.emplace_back(one, other);
      }
    }
    while (!cut.empty()) {
      std::swap(cut[Below(cut.size())], cut.back());
      const auto [one, other] = cut.back();
      cut.pop_back();
      const env::sim::LinkOptions link{.max_delay_micros = (1 + Below(1 + Below(60))) * kMillis};
      for (const auto& [from, to] : {std::pair(one, other), std::pair(other, one)}) {
        bus().SetLink(from, to, link);
        bus().Mend(from, to);
      }
      nodes_.Run(WatchAll(cut.empty() ? 8 * kSecond : Below(1 + Below(3000)) * kMillis));
    }
  }

  void ExpectSoundFilesystem() {
    const auto keys = node::ListPartitionKeys(nodes_.node(0)->store());
    ASSERT_TRUE(keys.ok());
    const auto report = nodes_.Run(fs::CheckFilesystem(mounts_[0].client, mounts_[0].env,
                                                       fs::HomesAmong(*keys), /*repair=*/false));
    ASSERT_TRUE(report.ok());
    for (const fs::FsckProblem& problem : report->problems) {
      ADD_FAILURE() << KindName(problem.kind) << " " << problem.inode.ino << " " << problem.where
                    << ": " << problem.text;
    }
  }

  void RunRounds(const std::function<void(size_t)>& change, const std::function<void()>& meet) {
    for (int round = 0; round < kRounds && !HasFailure(); ++round) {
      SCOPED_TRACE("round " + std::to_string(round));
      const Contents common = Walk(0).contents;
      Connect({});
      Sleep(5 * kSecond);
      for (int step = 0; step < kStepsPerRound; ++step) {
        change(Below(machines_));
      }
      for (size_t machine = 0; machine < machines_; ++machine) {
        own_.at(machine) = Without(Walk(machine).contents, common);
      }
      meet();
      Sleep(100 * kSecond);
      ExpectSoundFilesystem();
      const Tree merged = Walk(0);
      EXPECT_THAT(merged.directories, Not(Contains("lost+found/")));
      for (size_t machine = 0; machine < machines_; ++machine) {
        EXPECT_TRUE(Walk(machine) == merged) << "machine " << machine << " has another tree";
        EXPECT_THAT(Without(own_.at(machine), merged.contents), IsEmpty()) << "lost";
      }
    }
  }

  const uint64_t seed_ = GetParam();
  // Two of four are no majority.
  const uint32_t machines_ = seed_ % 4 == 0 ? 4 : 3;
  env::sim::SimRandom random_{seed_};
  SimNodes nodes_{seed_,
                  machines_,
                  /*shuffle=*/true,
                  /*gossip=*/true,
                  /*members=*/machines_,
                  /*sites=*/1,
                  [](node::ClusterNodeOptions* options) {
                    options->journal.rules = std::make_shared<fs::FilesystemRules>();
                  },
                  SimNodes::kPartitionBits,
                  /*replicas=*/machines_};
  std::vector<SimMount> mounts_;
  int writes_ = 0;
  std::vector<Contents> own_{machines_};  // written in this round, and not removed again
};

TEST_P(ApartTrees, EveryMachineKeepsWhatItWrote) {
  RunRounds([this](size_t machine) { Change(machine); }, [this] { Meet(); });
}

TEST_P(ApartTrees, HardLinksSurviveWhenMachinesConnectPairByPair) {
  RunRounds([this](size_t machine) { Below(8) == 0 ? ChangeInode(machine) : Change(machine); },
            [this] { MeetPairByPair(); });
}

INSTANTIATE_TEST_SUITE_P(Seeds, ApartTrees, test::SeedParameters(test::IsLongRun() ? 200 : 2));

}  // namespace
}  // namespace kvfs::sim
