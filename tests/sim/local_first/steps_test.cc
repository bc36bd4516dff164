// An undo takes back one step, whatever other programs on this and another machine are writing.
#include <map>

#include "fs/local/folder_history.h"
#include "fs/mount/step_tracker.h"
#include "tests/sim/local_first/history_test_support.h"

namespace kvfs::sim {
namespace {

class WithSteps : public WithHistory {
 protected:
  using Tree = std::map<std::string, Bytes>;  // a directory has the content "/"
  static constexpr fs::JobKey kLogJob = 1;

  explicit WithSteps(uint64_t seed = kThreeMachines.seed) : WithHistory(7 * kDay, seed) {
    for (const size_t machine : {kA, kB, kC}) {
      trackers_.try_emplace(machine, mounts_[machine].env.clock, (machine + 1) << 20U);
    }
  }

  fs::JobKey NewJob() { return ++last_job_; }
  // Makes the call as a program of that job does, and remembers its step.
  template <typename... Parameters, typename... Arguments>
  int As(size_t machine, fs::JobKey job, Task<fs::Errno> (SimFiles::*call)(Parameters...),
         Arguments... arguments) {
    const Step step = trackers_.at(machine).Continue(job, [] { return ProgramLabel("program"); });
    steps_[job] = step.id;
    SimFiles files = Files(machine);
    return nodes_.Run(InStep(step, [&] { return (files.*call)(arguments...); })).value();
  }

  struct Undone {
    fs::Errno outcome{};
    StepId own = 0;
    std::map<std::string, fs::Errno> refused{};
  };
  Undone Undo(size_t machine, StepId step) {
    const Step own = trackers_.at(machine).BeginApart(NewJob(), "kvfs undo");
    Undone undone{.own = own.id};
    const auto report = [&undone](const fs::history::RewindAction& action) {
      if (!action.error.ok()) {
        undone.refused[action.path] = action.error;
      }
    };
    fs::FolderHistory folder(&HistoryOf(machine), nullptr);
    undone.outcome = nodes_.Run(
        InStep(own, [&] { return folder.Undo({.path = "/", .report = report}, step, &rewound_); }));
    return undone;
  }
  StepId Choose(size_t machine) {
    fs::FolderHistory folder(&HistoryOf(machine), nullptr);
    return nodes_.Run(folder.ChooseStep("/", {}))->step;
  }

  Tree TreeBelow(size_t machine, const std::string& top) {
    Tree tree;
    for (const std::string& name : Names(machine, top)) {
      const std::string path = top + "/" + name;
      if (S_ISDIR(nodes_.Run(mounts_[machine].vfs->GetAttr(Find(machine, path)))->mode)) {
        tree[path] = "/";
        tree.merge(TreeBelow(machine, path));
      } else {
        const Bytes content = Read(machine, path);
        tree[path] = content.size() < 20 ? content : std::to_string(SipHash24({}, content));
      }
    }
    return tree;
  }

  std::map<size_t, fs::StepTracker> trackers_;
  std::map<fs::JobKey, StepId> steps_;  // the latest of each
  fs::JobKey last_job_ = kLogJob;
};

TEST_F(WithSteps, SlowRemovalBringsBackWhatAnotherProgramWroteMeanwhile) {
  const fs::JobKey editor = NewJob();
  const fs::JobKey rm = NewJob();
  ASSERT_EQ(As(kA, editor, &SimFiles::MakeDirectory, "p"), 0);
  ASSERT_EQ(As(kA, editor, &SimFiles::Write, "p/a", "a"), 0);
  ASSERT_EQ(As(kA, editor, &SimFiles::Write, "p/b", "old"), 0);
  ASSERT_EQ(As(kA, rm, &SimFiles::Unlink, "p/a"), 0);
  ASSERT_EQ(As(kA, editor, &SimFiles::Write, "p/b", "new"), 0);
  ASSERT_EQ(As(kA, editor, &SimFiles::Write, "p/c", "c"), 0);
  ASSERT_EQ(As(kA, rm, &SimFiles::Unlink, "p/b"), 0);
  ASSERT_EQ(As(kA, rm, &SimFiles::Unlink, "p/c"), 0);
  ASSERT_EQ(As(kA, rm, &SimFiles::RemoveDirectory, "p"), 0);
  Sleep(3 * kSecond);
  EXPECT_THAT(Undo(kB, steps_[rm]).refused, IsEmpty());
  EXPECT_EQ(TreeBelow(kB, "p"), (Tree{{"p/a", "a"}, {"p/b", "new"}, {"p/c", "c"}}));
}

TEST_F(WithSteps, EachUndoGoesFurtherBackAndPassesOverALog) {
  const auto step = [&](auto call, auto... arguments) {
    ASSERT_EQ(As(kA, NewJob(), call, arguments...), 0);
    Sleep(3 * kSecond);
  };
  step(&SimFiles::Write, "log", "0\n");
  step(&SimFiles::MakeDirectory, "d");
  step(&SimFiles::Write, "d/f", "1");
  step(&SimFiles::Write, "d/f", "2");
  step(&SimFiles::Write, "d/f", "2");
  step(&SimFiles::Unlink, "d/f");
  step(&SimFiles::RemoveDirectory, "d");
  for (const Tree& wanted : {Tree(), Tree{{"d/f", "2"}}, Tree{{"d/f", "1"}}, Tree()}) {
    step(&SimFiles::Append, "log", "line\n");
    EXPECT_THAT(Undo(kA, Choose(kA)).refused, IsEmpty());
    EXPECT_EQ(TreeBelow(kA, "d"), wanted);
  }
  EXPECT_EQ(Read(kA, "log"), "0\nline\nline\nline\nline\n");
}

TEST_F(WithSteps, ThinnedStepsMergeAndGoBackTogether) {
  Write(kA, "f", "0");
  Sleep(3 * kHour);
  for (const char* const content : {"1", "2", "3"}) {
    ASSERT_EQ(As(kA, NewJob(), &SimFiles::Write, "f", content), 0);
    ASSERT_EQ(As(kA, last_job_, &SimFiles::Write, std::string("g") + content, content), 0);
    Sleep(3 * kSecond);
  }
  Sleep(3 * kHour);
  ASSERT_EQ(As(kA, NewJob(), &SimFiles::Write, "later", "x"), 0);
  Sleep(3 * kHour);
  EXPECT_THAT(Undo(kA, Choose(kA)).refused, IsEmpty());
  EXPECT_THAT(Undo(kA, Choose(kA)).refused, IsEmpty());
  EXPECT_THAT(Names(kA), ElementsAre("f"));
  EXPECT_EQ(Read(kA, "f"), "0");
}

class StepModel : public WithSteps, public ::testing::WithParamInterface<uint64_t> {
 protected:
  StepModel() : WithSteps(GetParam()) {}

  uint64_t Below(uint64_t bound) { return nodes_.world().random().Next() % bound; }

  std::string AnyDirectory() { return std::string("d/") + "pqr"[Below(3)]; }
  std::string AnyFile() { return (Below(2) == 0 ? "d" : AnyDirectory()) + "/" + "abc"[Below(3)]; }
  // Many of these fail, which changes nothing.
  void Change(size_t machine, fs::JobKey job) {
    const Bytes content = RandomBytes(Below(6) == 0 ? 200'000 : 1 + Below(3000));
    switch (Below(9)) {
      case 0:
        As(machine, job, &SimFiles::WriteAt, AnyFile(), Below(150'000), content);
        break;
      case 1:
        As(machine, job, &SimFiles::Unlink, AnyFile());
        break;
      case 2:
        As(machine, job, &SimFiles::Rename, AnyFile(), AnyFile());
        break;
      case 3:
        As(machine, job, &SimFiles::MakeDirectory, AnyDirectory());
        break;
      case 4:
        As(machine, job, &SimFiles::Rename, AnyDirectory(), AnyDirectory());
        break;
      case 5:
        As(machine, job, &SimFiles::RemoveDirectory, AnyDirectory());
        break;
      default:
        As(machine, job, &SimFiles::Write, AnyFile(), content);
    }
  }

  // Two machines have a program that appends to a log and saves a file, and that never pauses.
  void Background(int64_t micros) {
    constexpr int64_t kTick = 700 * kMilli;
    do {
      for (const size_t machine : {kA, kB}) {
        const std::string name = "busy/" + std::to_string(machine);
        ASSERT_EQ(As(machine, kLogJob, &SimFiles::Append, name + ".log", "line\n"), 0);
        logs_[name + ".log"] += "line\n";
        ASSERT_EQ(As(machine, kLogJob, &SimFiles::Write, name, logs_[name] = RandomBytes(8)), 0);
      }
      Sleep(std::min(micros, kTick));
      micros -= kTick;
    } while (micros > 0);
  }

  std::map<std::string, Bytes> logs_;
};

TEST_P(StepModel, UndoGivesTheStateBeforeTheStepAndItsLineGivesTheStateAfter) {
  MakeDirectory(kA, "d");
  MakeDirectory(kA, "busy");
  for (const char* const log : {"busy/0.log", "busy/1.log"}) {
    Write(kA, log, "");
  }
  Sleep(3 * kSecond);
  int undone_steps = 0;
  for (int round = 0; round < 30; ++round) {
    const size_t author = Below(3);
    const fs::JobKey job = NewJob();
    const Tree before = TreeBelow(author, "d");
    for (uint64_t count = 1 + Below(6); count > 0; --count) {
      Change(author, job);
      Background(Below(3) == 0 ? static_cast<int64_t>(Below(1500 * kMilli)) : 0);
    }
    const Tree after = TreeBelow(author, "d");
    Background(3 * kSecond);
    if (after == before) {
      continue;
    }
    const size_t machine = Below(3);
    ASSERT_EQ(TreeBelow(machine, "d"), after);
    const Undone undone = Undo(machine, steps_[job]);
    ASSERT_EQ(undone.outcome.value(), 0) << round;
    ASSERT_THAT(undone.refused, IsEmpty()) << round;
    ASSERT_EQ(TreeBelow(machine, "d"), before) << round;
    ++undone_steps;
    Background(3 * kSecond);
    const size_t redoer = Below(3);
    ASSERT_THAT(Undo(redoer, undone.own).refused, IsEmpty()) << round;
    ASSERT_EQ(TreeBelow(redoer, "d"), after) << round;
    Background(3 * kSecond);
    for (const auto& [path, content] : logs_) {
      ASSERT_EQ(Read(machine, path), content) << path << " in round " << round;
    }
  }
  EXPECT_GT(undone_steps, 10);
}

INSTANTIATE_TEST_SUITE_P(Seeds, StepModel, ::testing::Range<uint64_t>(1, 7));

}  // namespace
}  // namespace kvfs::sim
