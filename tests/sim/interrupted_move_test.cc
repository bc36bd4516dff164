// A mount loses all links at each moment of a move between two directories. The other mount
// meets its intents, and then the first continues with one node.
#include <gtest/gtest.h>

#include <string>
#include <tuple>
#include <utility>

#include "fs/fsck/fsck.h"
#include "fs/mount/tests/sides_test_support.h"

namespace kvfs::fs {
namespace {

// What the interrupted mount does to /old/it. A moved file has its inode in a third directory.
enum class Interrupted : uint8_t { kMoveFile, kMoveMovedFile, kMoveDirectory };
// What the other mount does meanwhile.
enum class Meanwhile : uint8_t { kCreateBesideIt, kChangeIt, kRemoveIt };

class Interruption : public SidesTest {
 public:
  explicit Interruption(Interrupted operation)
      : is_directory_(operation == Interrupted::kMoveDirectory),
        old_(Mkdir(kRootIno, "old")),
        new_(Mkdir(kRootIno, "new")) {
    if (is_directory_) {
      Mkdir(old_, "it");
    } else if (operation == Interrupted::kMoveFile) {
      EXPECT_EQ(WriteFile(kNear, old_, "it", "before"), 0);
    } else {
      EXPECT_EQ(WriteFile(kNear, Mkdir(kRootIno, "birth"), "it", "before"), 0);
      EXPECT_TRUE(nodes_.Run(Move("/birth", "/old")).ok());
    }
    Sleep(3 * kSecond);
  }

  // Returns false if the move had returned before the interruption.
  bool Check(int64_t after_micros, Meanwhile meanwhile) {
    Task<Errno> move = Move("/old", "/new");
    Sleep(after_micros);
    const bool was_running = !move.IsDone();
    (void)nodes_.world().bus().Partition({nodes_.ClientId(1)});
    Sleep(kSecond / 10);
    const bool had_moved = Interfere(meanwhile);
    Sleep(kSecond / 20);
    Mend();
    Cut();

    const int64_t cut_at = Now();
    const Errno result = nodes_.Run(std::move(move));
    EXPECT_TRUE(NamesIn(kFar, old_).contains("other"));
    // Without a quorum, the mount cannot tell whether its move or a change to the same inode won.
    const bool has_raced = !had_moved && meanwhile != Meanwhile::kCreateBesideIt;
    if (!has_raced || result != Errno(ETIMEDOUT)) {
      const bool may_be_gone = has_raced && meanwhile == Meanwhile::kRemoveIt;
      EXPECT_TRUE(result.ok() || (may_be_gone && result == Errno(ENOENT))) << result.value();
      EXPECT_LT(Now() - cut_at, 10 * kSecond);
    }

    Heal();
    if (meanwhile == Meanwhile::kRemoveIt) {
      EXPECT_FALSE(NamesIn(kNear, old_).contains("it"));
      EXPECT_EQ(NamesIn(kNear, new_).contains("it"), has_raced && result.ok());
    } else {
      ExpectOneName(result.ok(), meanwhile == Meanwhile::kChangeIt);
    }
    ExpectSoundTree();
    return was_running;
  }

 private:
  void TestBody() override {}

  Ino Mkdir(Ino parent, const Bytes& name) {
    const auto made = nodes_.Run(vfs_[kNear]->MakeDirectory(parent, name, 0755, who_));
    EXPECT_TRUE(made.ok());
    return made.ok() ? made->attr.ino : 0;
  }

  Task<Errno> Move(const std::string& from, const std::string& to) {
    const Ino source = Walk(kFar, from);
    const Ino target = Walk(kFar, to);
    return vfs_[kFar]->Rename(source, "it", target, "it", RenameMode::kReplace);
  }

  // Returns whether the other mount found the move done.
  bool Interfere(Meanwhile meanwhile) {
    EXPECT_EQ(WriteFile(kNear, old_, "other", "text"), 0);
    const bool has_moved = Walk(kNear, "/new/it") != 0;
    const Ino parent = has_moved ? new_ : old_;
    const Ino it = Walk(kNear, has_moved ? "/new/it" : "/old/it");
    if (meanwhile == Meanwhile::kChangeIt) {
      EXPECT_EQ(WriteFile(kNear, is_directory_ ? it : parent, "it", "edited"), 0);
    } else if (meanwhile == Meanwhile::kRemoveIt) {
      Task<Errno> removal = is_directory_ ? vfs_[kNear]->RemoveDirectory(parent, "it")
                                          : vfs_[kNear]->Unlink(parent, "it");
      EXPECT_TRUE(nodes_.Run(std::move(removal)).ok());
    }
    return has_moved;
  }

  void ExpectOneName(bool has_moved, bool was_edited) {
    EXPECT_EQ(NamesIn(kNear, old_).contains("it"), !has_moved);
    EXPECT_EQ(NamesIn(kNear, new_).size(), has_moved ? 1U : 0U);
    const std::string path = has_moved ? "/new/it" : "/old/it";
    if (was_edited || !is_directory_) {
      EXPECT_EQ(ReadFile(kNear, is_directory_ ? path + "/it" : path),
                was_edited ? "edited" : "before");
    }
  }

  void ExpectSoundTree() {
    const auto report = nodes_.Run(CheckFilesystem(client_, Env(), {}, /*repair=*/false));
    ASSERT_TRUE(report.ok());
    for (const FsckProblem& problem : report->problems) {
      ADD_FAILURE() << KindName(problem.kind) << " " << problem.where << ": " << problem.text;
    }
  }

  const bool is_directory_;
  const Ino old_;
  const Ino new_;
};

class InterruptedMove : public ::testing::TestWithParam<std::tuple<Interrupted, Meanwhile>> {};

TEST_P(InterruptedMove, EndsSoonAndIsWholeAfterTheMerge) {
  constexpr int64_t kStepMicros = 100;  // less than a simulated message takes on average
  const auto [operation, meanwhile] = GetParam();
  bool was_running = true;
  for (int64_t micros = 0; was_running; micros += kStepMicros) {
    SCOPED_TRACE("interrupted after " + std::to_string(micros) + " microseconds");
    was_running = Interruption(operation).Check(micros, meanwhile);
  }
}

INSTANTIATE_TEST_SUITE_P(
    AtEachMoment, InterruptedMove,
    ::testing::Combine(::testing::Values(Interrupted::kMoveFile, Interrupted::kMoveMovedFile,
                                         Interrupted::kMoveDirectory),
                       ::testing::Values(Meanwhile::kCreateBesideIt, Meanwhile::kChangeIt,
                                         Meanwhile::kRemoveIt)));

}  // namespace
}  // namespace kvfs::fs
