// Random operations in bursts, with seals, crashes and the records of other machines between them.
// Machine compares the tree after each record with WholeTree.
#include <format>
#include <random>

#include "tests/derive/apart.h"
#include "tests/support/seeds.h"

namespace kvfs::fs::derive {
namespace {

class RandomBursts : public ::testing::TestWithParam<uint64_t> {
 protected:
  using View = std::map<std::string, std::string>;  // by path: all that a program can see

  RandomBursts() : random_(GetParam()) {
    machines_.push_back(std::make_unique<Machine>(1));
    for (int i = 0; i < 12; ++i) {
      Operate(*machines_[0]);
    }
    for (const uint64_t number : {2U, 3U}) {
      machines_.push_back(std::make_unique<Machine>(number, machines_[0].get()));
    }
    for (const auto& machine : machines_) {
      machine->AllowBursts();
    }
  }

  size_t Below(size_t limit) { return random_() % limit; }
  Machine& AnyMachine() { return *machines_[Below(machines_.size())]; }

  static View ViewOf(Machine& machine) {
    View view = machine->WholeTree();
    view[""] = "dir";
    for (auto& [path, what] : view) {
      testing::TestVfs& vfs = machine.vfs();
      const Attr attr = *vfs.Await(vfs->GetAttr(vfs.Walk(path)));
      what = std::format("{} #{}, inode {}, mode {:o}, {} links, {}:{}, {} bytes, {}.{}, {}.{}",
                         what.substr(0, 30), std::hash<std::string>()(what), attr.ino, attr.mode,
                         attr.nlink, attr.uid, attr.gid, attr.size, attr.mtime.seconds,
                         attr.mtime.nanos, attr.ctime.seconds, attr.ctime.nanos);
    }
    return view;
  }

  // Many of these fail, which changes nothing.
  void Operate(Machine& machine) {
    std::vector<std::string> directories{""};
    std::vector<std::string> files{"/none"};
    for (const auto& [path, what] : machine->WholeTree()) {
      (what == "dir" ? directories : files).push_back(path);
    }
    const std::string fresh = directories[Below(directories.size())] + "/" + "abcd"[Below(4)];
    const std::string file = files[Below(files.size())];
    const std::string directory = directories[Below(directories.size())];
    const Bytes text = Below(5) == 0 ? "same" : "text " + std::to_string(random_());
    const std::vector<std::function<int()>> operations{
        [&] { return machine->Write(fresh, text); },
        [&] { return machine->Write(fresh, Bytes(20'000, 'x') + text); },
        [&] { return machine->Write(fresh, Bytes("SQLite format 3\0", 16) + text); },
        [&] { return machine->Write(fresh + "-wal", "\x37\x7f\x06\x82 a WAL header " + text); },
        [&] { return machine->Write(file, text); },
        [&] { return machine->Append(file, text + "\n"); },
        [&] { return machine->Save(file, text); },
        [&] { return machine->Unlink(file); },
        [&] { return machine->Unlink(file); },
        [&] { return machine->Chmod(file, Below(2) == 0 ? 0600 : 0640); },
        [&] { return machine.vfs().Walk(file) == 0 ? 0 : machine.SetXattr(file, "user.a", text); },
        [&] { return machine->Rename(file, fresh); },
        [&] { return machine.vfs().Walk(file) == 0 ? 0 : machine->Link(file, fresh); },
        [&] { return machine->Symlink(fresh + "-link", text); },
        [&] { return machine->Mkdir(fresh); },
        [&] { return machine->Mkdir(fresh); },
        [&] { return directory.empty() ? 0 : machine->Rmdir(directory); },
        [&] { return directory.empty() ? 0 : machine->Rename(directory, fresh); },
        [&] { return machine->Chmod(directory, Below(2) == 0 ? 0700 : 0750); }};
    machine.vfs().Advance(1000);
    // Links are left alone, because a mount never opens one.
    if (!file.contains("-link")) {
      operations[Below(operations.size())]();
    }
  }

  void SealAndCheck(Machine& machine) {
    seals_ += machine.burst().empty() ? 0 : 1;
    const View before = ViewOf(machine);
    machine.ExpectSound();
    if (Below(4) == 0) {
      machine.Crash();
    } else {
      machine.Seal();
    }
    EXPECT_EQ(ViewOf(machine), before) << "on machine " << machine.number();
    machine.ExpectSound();
    ExpectSameAsWithEqualRecords(machine);
  }
  void ExpectSameAsWithEqualRecords(const Machine& machine) {
    const Items items = machine.items();
    const Items& first = seen_.try_emplace(machine.counts(), items).first->second;
    EXPECT_EQ(testing::FirstDifference(first, items), "");
  }
  void Send(const Machine& from, Machine& to) {
    SealAndCheck(to);
    to.ReceiveAllOf(from);
    ExpectSameAsWithEqualRecords(to);
  }
  void Exchange() {
    for (size_t i = 0; i < 2 * machines_.size(); ++i) {
      Send(*machines_[i % machines_.size()], *machines_[(i + 1) % machines_.size()]);
    }
  }

  std::mt19937_64 random_;
  std::vector<std::unique_ptr<Machine>> machines_;
  std::map<Counts, Items> seen_;
  int seals_ = 0;
};

TEST_P(RandomBursts, SealChangesNothingThatAProgramSees) {
  for (int round = 0; round < 40 && !HasFailure(); ++round) {
    SCOPED_TRACE(round);
    Machine& machine = AnyMachine();
    for (size_t count = 1 + Below(6); count > 0; --count) {
      Operate(machine);
    }
    if (const size_t dice = Below(20); dice < 10) {
      SealAndCheck(machine);
    } else if (dice < 17) {
      Send(AnyMachine(), machine);
    } else if (dice == 17) {
      Exchange();
      machine.Work(/*days=*/2);
    }
  }
  Exchange();
  EXPECT_EQ(machines_[0]->counts(), machines_[2]->counts());
  EXPECT_GT(seals_, 5);
}

INSTANTIATE_TEST_SUITE_P(Seeds, RandomBursts, test::SeedParameters(test::IsLongRun() ? 2000 : 16));

}  // namespace
}  // namespace kvfs::fs::derive
