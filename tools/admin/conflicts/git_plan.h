// Decides what a git repository needs after two machines have changed it. Pure functions.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

namespace kvfs::tools {

// Files by their path in the git directory. The content matters only where NamesCommits holds.
using GitFiles = std::map<std::string, std::string>;
// Object ids by full ref name.
using GitRefs = std::map<std::string, std::string>;

// Tells whether the file is HEAD, a ref, a reflog, packed-refs, or a conflict copy of one.
bool NamesCommits(const std::string& path);

// A value that a ref had on one side, and that may have no name now.
struct GitTip {
  std::string object;
  std::string ref;     // to create for it
  std::string source;  // the file that names it
  // The name itself was lost, so the ref is needed even if another one reaches the object.
  bool restores_name = false;
  // The source is a history, and git may have pruned the object.
  bool may_be_pruned = false;
};

struct GitPlan {
  std::vector<GitTip> tips;         // with distinct refs, of which none exists
  std::vector<std::string> copies;  // conflict copies to remove once the tips are safe
};

GitPlan PlanGitRepair(const GitFiles& files);

// Returns the refs to create. `unreachable` has the commits that no branch reaches.
GitRefs ChooseGitRefs(const std::vector<GitTip>& tips, std::set<std::string> unreachable);

}  // namespace kvfs::tools
