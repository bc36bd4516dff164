// `kvfs-admin conflicts resolve --merge`: has an outside command make one file of the versions of a
// conflict; and `conflicts ancestor`, for who does that by hand.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

// Selects the built-in line merge. An empty command must not: it is usually an unset variable.
inline constexpr char kLineMergeCommand[] = "diff3";

struct MergeFlags {
  // Run by the shell as `command MINE BASE THEIRS`, like `git merge-file`: it leaves the result in
  // MINE and ends with 0.
  std::string command;
  bool allows_markers = false;  // of the line merge, where both sides changed the same lines
  bool keeps_path = false;      // no merge: the result is the version that the path names
  bool is_dry_run = false;
  bool prints = false;  // writes the result to standard output, and changes nothing
};

struct Merged {
  std::string refusal{};  // if not empty, why nothing was changed
  std::string path{};     // of the file that has the result
  size_t copies = 0;
  bool is_three_way = false;
  bool has_markers = false;
  std::vector<std::string> removed{};
};
// Does what MergeCommand() does, and prints no report.
Result<Merged> MergeVersions(const std::string& path, const MergeFlags& how);

// Merges each conflict copy into the file. Then the result is the file's content, and the copies
// go. BASE is their common ancestor, empty where none is known. kExitProblems: the result has
// markers, or there is none; then nothing is changed.
Result<int> MergeCommand(const AdminFlags& flags, const std::string& path, const MergeFlags& how);

// Prints a unified diff from each conflict copy to the file.
Result<int> DiffCommand(const std::string& path);

// Writes the common ancestor of the latest conflict of contents to the standard output. kNotFound:
// none is known.
Result<int> AncestorCommand(const std::string& path);

}  // namespace kvfs::tools
