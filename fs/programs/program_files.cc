#include "fs/programs/program_files.h"

#include <algorithm>
#include <cctype>

namespace kvfs::fs {

std::string WithoutConflictMarks(std::string_view path) {
  constexpr std::string_view kMark = ".conflict-########-########T######Z-########";
  const auto matches = [](unsigned char found, unsigned char wanted) {
    return wanted == '#' ? std::isxdigit(found) != 0 : found == wanted;
  };
  const size_t name_begin = path.rfind('/') + 1;
  std::string name(path.substr(name_begin));
  for (;;) {
    const auto mark = std::search(name.begin(), name.end(), kMark.begin(), kMark.end(), matches);
    if (mark == name.end()) {
      return std::string(path.substr(0, name_begin)) + name;
    }
    name.erase(mark, mark + kMark.size());
  }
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
