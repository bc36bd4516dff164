#include "tools/admin/conflicts/git_directory.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <filesystem>
#include <fstream>

#include "fs/programs/program_files.h"
#include "tools/common/os/paths.h"
#include "tools/common/os/text_input.h"

namespace kvfs::tools {
namespace {

namespace stdfs = std::filesystem;

Result<std::string> ReadGitFile(const std::string& path) {
  std::ifstream in(path, std::ios::binary);
  std::string text;
  for (std::string line; std::getline(in, line);) {
    text += line + "\n";
  }
  if (in.bad() || !in.eof()) {
    return ErrnoStatus("cannot read " + path, errno);
  }
  return text;
}

// Follows a file that holds `prefix` and a path. Returns its directory if there is no such file.
stdfs::path FollowPointer(const stdfs::path& file, std::string_view prefix) {
  std::error_code error;
  std::string line;
  if (stdfs::is_regular_file(file, error)) {
    std::getline(std::ifstream(file), line);
  }
  return file.parent_path() / (line.starts_with(prefix) ? Trim(line.erase(0, prefix.size())) : "");
}

Status CheckGitIdle(const std::string& directory, const std::string& path) {
  // The index of these operations holds work that a reset would lose.
  if (fs::HasRole(fs::WithoutGitWorktree(path), fs::FileRole::kGitUnfinished)) {
    return Status::Busy(directory + "/" + path +
                        " belongs to an unfinished git operation. Nothing was changed. Finish or "
                        "abort it, as `git status` explains, and run the command again.");
  }
  if (path.ends_with(".lock") && fs::IsGitState(path) && fs::WithoutConflictMarks(path) == path) {
    return Status::Busy("git is using " + directory +
                        ". Nothing was changed. Wait for it, or remove " + path +
                        " there if git is not running on any machine.");
  }
  return Status::Ok();
}

Status AddGitFile(const std::string& directory, const std::string& path, GitDirectory* found) {
  if (fs::WithoutConflictMarks(path) != path) {
    KVFS_ASSIGN_OR_RETURN(found->copies[path], StampFile(directory + "/" + path));
  }
  std::string& text = found->files[path];
  if (NamesCommits(path)) {
    KVFS_ASSIGN_OR_RETURN(text, ReadGitFile(directory + "/" + path));
  }
  if (fs::WithoutGitWorktree(path) == fs::git::kIndexName) {
    found->worktrees.push_back(path.substr(0, path.size() - fs::git::kIndexName.size()));
  }
  return Status::Ok();
}

}  // namespace

Result<std::string> FindGitDirectory(const std::string& path) {
  std::error_code error;
  stdfs::path directory = stdfs::path(path) / fs::git::kDirectoryName;
  if (!stdfs::is_directory(directory, error)) {
    directory = FollowPointer(directory, "gitdir:");
  }
  directory = stdfs::canonical(FollowPointer(directory / "commondir", ""), error);
  const auto is_there = [&](const char* name) { return stdfs::exists(directory / name, error); };
  if (error || !std::ranges::all_of(fs::kGitDirectoryEntries, is_there)) {
    return Status::InvalidArgument(
        path +
        " is not a git repository; pass the directory that holds .git, or a bare repository");
  }
  if (is_there("reftable")) {
    return Status::InvalidArgument(path +
                                   " stores its refs in a reftable, which --git cannot read. `git "
                                   "fsck --lost-found` lists the commits that have no branch.");
  }
  return directory.string();
}

Result<GitDirectory> ReadGitDirectory(const std::string& directory) {
  GitDirectory found;
  std::error_code error;
  for (stdfs::recursive_directory_iterator entry(directory, error), end; !error && entry != end;
       entry.increment(error)) {
    const std::string path = entry->path().string().substr(directory.size() + 1);
    KVFS_RETURN_IF_ERROR(CheckGitIdle(directory, path));
    if (path == "modules") {  // submodules are repositories of their own
      entry.disable_recursion_pending();
    }
    if (fs::IsGitState(path) && !entry->is_symlink(error) && entry->is_regular_file(error)) {
      KVFS_RETURN_IF_ERROR(AddGitFile(directory, path, &found));
    }
  }
  if (error) {
    return ErrnoStatus("cannot list " + directory, error.value());
  }
  return found;
}

}  // namespace kvfs::tools
