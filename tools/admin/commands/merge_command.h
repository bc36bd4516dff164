// `kvfs-admin conflicts resolve --merge`: has an outside command make one file of the versions of a
// conflict; and `conflicts ancestor`, for who does that by hand.
#pragma once

#include <string>

#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

// Runs `command MINE BASE THEIRS` by the shell for each conflict copy of the file, as `git
// merge-file` is called: it leaves the result in MINE and ends with 0. Then that is the file's
// content, and the copy goes. BASE is their common ancestor, empty where none is known.
// kExitProblems: the command did not get on with one; then nothing is changed.
Result<int> MergeCommand(const AdminFlags& flags, const std::string& path,
                         const std::string& command);

// Writes the common ancestor of the latest conflict of contents to the standard output. kNotFound:
// none is known.
Result<int> AncestorCommand(const std::string& path);

}  // namespace kvfs::tools
