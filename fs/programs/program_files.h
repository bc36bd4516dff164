// What the `conflicts` commands know about the names of git's and SQLite's files. Pure functions.
#pragma once

#include <array>
#include <string>
#include <string_view>
#include "fs/model/program_names.h"

namespace kvfs::fs {

// A SQLite database X has the companions X-wal and so on, which are valid only for that file.
// These are their patterns without the leading `*`.
inline constexpr std::array<const char*, 3> kSqliteCompanions{
    PatternsOf<FileRole::kWal>()[0] + 1, PatternsOf<FileRole::kJournal>()[0] + 1,
    PatternsOf<FileRole::kWalIndex>()[0] + 1};

// A directory with these entries is a git directory: `.git`, or a bare repository.
inline constexpr auto kGitDirectoryEntries = PatternsOf<FileRole::kGitRequired>();

// Returns `path` without the marks that ConflictName has put into its last component.
std::string WithoutConflictMarks(std::string_view path);

// Returns a path in a git directory without its leading "worktrees/NAME/".
std::string_view WithoutGitWorktree(std::string_view path);

// Tells whether `conflicts resolve --git` takes care of this path in a git directory. False for
// files that people edit, such as `config` and hooks, and for unknown ones.
bool IsGitState(std::string_view path);

}  // namespace kvfs::fs
