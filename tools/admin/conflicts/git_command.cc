#include "tools/admin/conflicts/git_command.h"

#include <iterator>
#include <sstream>

#include "kvcore/base/plural.h"
#include "tools/admin/conflicts/git_directory.h"
#include "tools/admin/conflicts/git_process.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/render/print.h"

namespace kvfs::tools {
namespace {

std::set<std::string> WordsOf(const std::string& text) {
  std::istringstream in(text);
  return {std::istream_iterator<std::string>(in), {}};
}

// Lists or closes the repository's recorded conflicts. Returns whether there were any.
Result<bool> AskAboutRepository(const std::string& directory,
                                admin::ConflictsRequest::Action action) {
  KVFS_ASSIGN_OR_RETURN(const std::string data, StoreOfFile(directory));
  ops::AdminRequest request;
  request.mutable_conflicts()->set_path(PathInMount(directory));
  request.mutable_conflicts()->set_only_repository(true);
  request.mutable_conflicts()->set_action(action);
  KVFS_ASSIGN_OR_RETURN(const auto response, Ask(data, request));
  return !response.conflicts().conflicts().empty();
}

// Returns the tips whose objects exist. Fails if one is missing that git cannot have pruned.
Result<std::vector<GitTip>> PresentTips(const GitProcess& git, const std::vector<GitTip>& tips) {
  std::string objects;
  for (const GitTip& tip : tips) {
    objects += tip.object + "\n";
  }
  KVFS_ASSIGN_OR_RETURN(const std::string answer,
                        git.Run({"cat-file", "--batch-check=found:%(objectname)"}, objects));
  const std::set<std::string> found = WordsOf(answer);
  std::vector<GitTip> present;
  for (const GitTip& tip : tips) {
    if (found.contains("found:" + tip.object)) {
      present.push_back(tip);
    } else if (!tip.may_be_pruned) {
      return Status::NotFound(
          tip.source + " names the object " + tip.object +
          ", which is not in the repository. Nothing was changed. Run `kvfs sync` and try again; "
          "if the object stays missing, remove its line from that file.");
    }
  }
  return present;
}

Result<GitRefs> RefsToCreate(const GitProcess& git, const GitPlan& plan) {
  KVFS_ASSIGN_OR_RETURN(const std::vector<GitTip> tips, PresentTips(git, plan.tips));
  std::string objects;
  for (const GitTip& tip : tips) {
    objects += tip.object + "\n";
  }
  // Conflict copies of remote-tracking branches are about to be removed.
  KVFS_ASSIGN_OR_RETURN(
      const std::string unreachable,
      git.Run({"rev-list", "--stdin", "--not", "--branches", "--exclude=*.conflict-*", "--remotes"},
              objects));
  return ChooseGitRefs(tips, WordsOf(unreachable));
}

// Creates all of the refs, or none.
Status CreateRefs(const GitProcess& git, const GitRefs& refs) {
  std::string commands;
  for (const auto& [ref, object] : refs) {
    commands += "create " + ref + " " + object + "\n";
  }
  return git.Run({"update-ref", "-m", "rescued from a conflict", "--stdin"}, commands).status();
}

// Makes the index fit HEAD, and returns whether it differed. Needs no working tree, since that of a
// linked worktree may be on another machine.
Result<bool> ResetIndex(const GitProcess& git, const std::string& worktree) {
  const bool has_commit = git.Run({"rev-parse", "--verify", "HEAD"}, "", worktree).ok();
  if (!has_commit ||
      git.Run({"diff-index", "--cached", "--quiet", "HEAD", "--"}, "", worktree).ok()) {
    return false;
  }
  KVFS_RETURN_IF_ERROR(git.Run({"read-tree", "--reset", "-i", "HEAD"}, "", worktree).status());
  return true;
}

}  // namespace

Result<GitRepair> RepairRepository(const std::string& directory, bool is_dry_run) {
  KVFS_ASSIGN_OR_RETURN(bool has_notes,
                        AskAboutRepository(directory, admin::ConflictsRequest::LIST));
  KVFS_ASSIGN_OR_RETURN(const GitProcess git, GitProcess::For(directory));
  KVFS_ASSIGN_OR_RETURN(const GitDirectory found, ReadGitDirectory(directory));
  const GitPlan plan = PlanGitRepair(found.files);
  GitRepair repair;
  KVFS_ASSIGN_OR_RETURN(repair.created, RefsToCreate(git, plan));
  repair.was_needed = has_notes || !plan.copies.empty() || !repair.created.empty();
  if (!repair.was_needed) {
    return repair;
  }
  for (const std::string& copy : plan.copies) {
    repair.removed.push_back(directory + "/" + copy);
  }
  if (is_dry_run) {
    return repair;
  }
  KVFS_RETURN_IF_ERROR(CreateRefs(git, repair.created));
  for (const std::string& worktree : found.worktrees) {
    KVFS_ASSIGN_OR_RETURN(const bool differed, ResetIndex(git, worktree));
    if (differed) {
      repair.reset.push_back(directory + "/" + worktree + "index");
    }
  }
  for (const std::string& copy : plan.copies) {
    KVFS_RETURN_IF_ERROR(DiscardFile(found.copies.at(copy)));
  }
  while (has_notes) {  // one reply covers a limited number
    KVFS_ASSIGN_OR_RETURN(has_notes,
                          AskAboutRepository(directory, admin::ConflictsRequest::KEEP_BOTH));
  }
  return repair;
}

void PrintRepair(const std::string& path, const GitRepair& repair) {
  if (!repair.was_needed) {
    PrintLine(path + ": no conflict in git's files; nothing was changed");
    return;
  }
  for (const auto& [ref, object] : repair.created) {
    PrintLine("created " + ref);
  }
  for (const std::string& index : repair.reset) {
    PrintLine("reset " + index + " to HEAD");
  }
  PrintLine("removed " + Plural(repair.removed.size(), "conflict copy", "conflict copies") +
            " of git's files");
  PrintLine(path + ": resolved; `git branch --no-merged` lists the work that HEAD lacks");
}

Result<int> ResolveGitCommand(const AdminFlags& flags, const std::string& path) {
  KVFS_ASSIGN_OR_RETURN(const std::string directory, FindGitDirectory(path));
  KVFS_ASSIGN_OR_RETURN(const GitRepair repair, RepairRepository(directory, /*is_dry_run=*/false));
  if (flags.json) {
    PrintJson({{"repository", directory},
               {"created", repair.created},
               {"reset", repair.reset},
               {"removed", repair.removed}});
  } else {
    PrintRepair(path, repair);
  }
  return kExitOk;
}

}  // namespace kvfs::tools
