#include "tools/admin/conflicts/git_plan.h"

#include <gtest/gtest.h>

#include "fs/model/conflict.h"

namespace kvfs::tools {
namespace {

std::string Id(char digit) { return std::string(40, digit); }
std::string CopyOf(const std::string& name) { return fs::ConflictName(name, {}); }
std::string Packed(char id, const std::string& ref) { return Id(id) + " " + ref + "\n"; }
std::string Step(char from, char to) { return Id(from) + " " + Id(to) + " A <a> 1 +0000\twhy\n"; }

// Returns the new refs of a repository in which branches reach only the commits 1 and 2.
GitRefs Created(GitFiles files) {
  files.emplace("HEAD", "ref: refs/heads/main\n");
  files.emplace("refs/heads/main", Id('2') + "\n");
  return ChooseGitRefs(PlanGitRepair(files).tips, {Id('a'), Id('b'), Id('c')});
}

TEST(GitPlan, RescuesPackedValueBehindLooseRef) {
  EXPECT_EQ(
      Created({{"packed-refs", "# pack-refs with: peeled\n" + Packed('a', "refs/heads/main")}}),
      (GitRefs{{"refs/heads/rescued-main-aaaaaaaa", Id('a')}}));
}

TEST(GitPlan, LeavesAmendedCommit) {
  EXPECT_EQ(Created({{"packed-refs", Packed('a', "refs/heads/main")},
                     {"logs/refs/heads/main", Step('0', 'a') + Step('a', '2')}}),
            GitRefs());
}

TEST(GitPlan, RescuesEndOfHistoryInsideJoinedReflogOnce) {
  const std::string log = Step('1', 'a') + Step('a', 'b') + Step('1', '2');
  EXPECT_EQ(Created({{"logs/HEAD", log}, {"logs/refs/heads/main", log}}),
            (GitRefs{{"refs/heads/rescued-main-bbbbbbbb", Id('b')}}));
}

TEST(GitPlan, RescuesStashesOnlyIfContested) {
  GitFiles files{{"refs/stash", Id('b')}, {"logs/refs/stash", Step('0', 'a') + Step('a', 'b')}};
  EXPECT_EQ(Created(files), GitRefs());
  files["logs/refs/stash"] += Step('0', 'c');
  EXPECT_EQ(Created(files).size(), 3U);
}

TEST(GitPlan, RestoresPackedNamesWhereTheyAreFree) {
  EXPECT_EQ(Created({{"refs/tags/v1", Id('2')},
                     {CopyOf("packed-refs"), Packed('1', "refs/heads/old") +
                                                 Packed('a', "refs/heads/main/fix") +
                                                 Packed('1', "refs/tags/v1")}}),
            (GitRefs{{"refs/heads/old", Id('1')},
                     {"refs/heads/rescued-fix-aaaaaaaa", Id('a')},
                     {"refs/tags/rescued-v1-11111111", Id('1')}}));
}

TEST(GitPlan, AvoidsRescueNameThatIsTaken) {
  EXPECT_EQ(Created({{"refs/heads/rescued-HEAD-aaaaaaaa", Id('1')}, {CopyOf("HEAD"), Id('a')}}),
            (GitRefs{{"refs/heads/rescued-HEAD-aaaaaaaa-2", Id('a')}}));
}

TEST(GitPlan, KeepsBranchesSettingsAndSoleObjects) {
  GitFiles files{{"objects/ab/twice", ""}, {"logs/my.conflict-notes", ""}};
  for (const char* name :
       {"config", "hooks/pre-commit", "refs/heads/main", "logs/refs/heads/main", "refs/tags/v1.0",
        "objects/ab/sole", "objects/ab/twice", "refs/heads/main.lock", "worktrees/w/index"}) {
    files[CopyOf(name)] = Id('a');
  }
  EXPECT_EQ(PlanGitRepair(files).copies,
            (std::vector{CopyOf("objects/ab/twice"), CopyOf("refs/heads/main.lock"),
                         CopyOf("worktrees/w/index")}));
}

}  // namespace
}  // namespace kvfs::tools
