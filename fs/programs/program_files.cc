#include "fs/programs/program_files.h"

#include "fs/model/conflict.h"

namespace kvfs::fs {

std::string WithoutConflictMarks(std::string_view path) {
  std::string plain(path);
  for (size_t at = path.rfind('/') + 1; at < plain.size();) {
    if (const auto mark = LeadingConflictMark(std::string_view(plain).substr(at))) {
      plain.erase(at, mark->size());
    } else {
      ++at;
    }
  }
  return plain;
}

std::string_view WithoutGitWorktree(std::string_view path) {
  constexpr std::string_view kWorktrees = "worktrees/";
  return path.starts_with(kWorktrees) ? path.substr(path.find('/', kWorktrees.size()) + 1) : path;
}

bool IsGitState(std::string_view path) {
  const std::string file = WithoutConflictMarks(WithoutGitWorktree(path));
  const std::string top = file.substr(0, file.find('/'));
  if (file == "objects/info/alternates") {
    return false;
  }
  return HasRole(top, FileRole::kGitRequired) || HasRole(top, FileRole::kGitState) ||
         file == "info/refs";
}

}  // namespace kvfs::fs
