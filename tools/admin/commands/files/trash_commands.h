// `kvfs-admin trash`: what a mount with `-o trash=DAYS` has kept. It is ordinary files, so these
// commands only know where they lie. Each prints its answer and returns an exit code, or the error
// to be printed.
#pragma once

#include <string>

#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

// `path`: a mount point, or what was below one: only that.
Result<int> TrashListCommand(const AdminFlags& flags, const std::string& path);
// Puts the latest version of a file, or of all files of a directory, back where it was. What is
// there by now stays; kExitProblems then.
Result<int> TrashRestoreCommand(const AdminFlags& flags, const std::string& path);
Result<int> TrashEmptyCommand(const AdminFlags& flags, const std::string& path);

}  // namespace kvfs::tools
