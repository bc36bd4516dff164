// GitProcess: runs git on one repository, as the repository's owner.
//
// A repository's configuration can name programs, so root must not run git in that of another
// user; it would also leave files there that the owner cannot change.
#pragma once

#include <sys/types.h>

#include <string>
#include <utility>
#include <vector>

#include "kvcore/base/status.h"

namespace kvfs::tools {

class GitProcess {
 public:
  // Fails unless the caller is root or owns `git_directory`.
  static Result<GitProcess> For(const std::string& git_directory);

  // Runs git without hooks, network access or the caller's git settings, and returns its standard
  // output. Fails with git's message unless it exits with 0. `worktree` is "" or "worktrees/NAME/".
  Result<std::string> Run(const std::vector<std::string>& arguments, const std::string& input = "",
                          const std::string& worktree = "") const;

 private:
  GitProcess(std::string directory, uid_t uid, gid_t gid)
      : directory_(std::move(directory)), uid_(uid), gid_(gid) {}

  std::string directory_;
  uid_t uid_;
  gid_t gid_;
};

}  // namespace kvfs::tools
