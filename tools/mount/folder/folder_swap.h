// What `kvfs adopt` and `kvfs leave` share. Each prepares the new state beside the folder, verifies
// it, and only then puts it in the folder's place (doc/design/members.md).
#pragma once

#include <string>

#include "kvcore/base/status.h"
#include "kvcore/env/posix/unique_fd.h"
#include "tools/import/tree_import.h"
#include "tools/mount_daemon/options/mount_checks.h"

namespace kvfs::tools {

bool PathExists(const std::string& path);
// Returns `wanted`, or a longer name if that exists.
std::string UnusedPath(std::string wanted);
// Renames durably, and never replaces anything.
Status MoveFolder(const std::string& from, const std::string& to);
// Keeps other commands of this kind out of the folder's parent while the result lives.
Result<env::posix::UniqueFd> LockBeside(const std::string& folder);

// Creates a hidden mount point, with a mark by which a later run finds the store.
Status MakeHidden(const MountPlaces& hidden);
// Returns that store, or "" if no run was interrupted.
Result<std::string> StoreOfHidden(const std::string& mountpoint);

// Calls `visit` for each regular file, with its path below the folder and its size.
Status ForEachFile(const std::string& folder,
                   const std::function<Status(const std::string& path, uint64_t size)>& visit);
// Fails if there is a store or a marked folder below `folder`. That would give its key and its
// files to the other machines.
Status CheckHoldsNothingOfKvfs(const std::string& folder);
// Removes a file or tree, if it exists, also from read-only directories.
Status RemoveTree(const std::string& path);
// Returns the bytes in the folder's files. Fails with kNoSpace if they would not fit at `target`.
Result<uint64_t> CheckRoomFor(const std::string& folder, const std::string& target);

// Runs the job, calls `settle`, and runs it again until a run finds everything equal. Fails if an
// entry is left out. Returns the totals of the first run. The file `log` lists what the runs have
// made, so that a later one takes back what has since changed or gone in the source.
Result<ImportTotals> CopyAndVerify(ImportJob job, const std::string& log, uint64_t bytes,
                                   const std::function<Status()>& settle);

// Removes `folder`, which was a bare mount point. What a program has put there is moved aside.
Status ClearPlace(const std::string& folder);

// Fails if the mount is paused, or is not local-first.
Result<bool> ReachesFullMachine(const std::string& data_directory);
// Waits until a mount that has just started reaches a machine with all content, or gives up.
void AwaitFullMachine(const std::string& data_directory);

}  // namespace kvfs::tools
