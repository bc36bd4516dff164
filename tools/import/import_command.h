// `kvfs import`: brings an existing directory into a mount.
#pragma once

#include <string>

#include "kvcore/base/status.h"
#include "tools/import/tree_import.h"

namespace kvfs::tools {

struct ImportFlags {
  std::string source;
  std::string destination;
  bool dry_run = false;
  bool json = false;
};

// Takes a path on a kvfs mount.
bool IsMachineLocal(const std::string& path);
// Returns the paths below a mount point that hold kvfs's own trash and snapshots.
std::set<std::string> EntriesOfKvfs(const std::string& mountpoint);
// Returns a job without a source, `progress` and `report_failure`. The destination is resolved.
Result<ImportJob> PlanImportInto(const std::string& destination);
// Checks the two directories, and returns the job without its `progress`.
Result<ImportJob> PlanImport(const ImportFlags& flags);
// Runs a job until Ctrl-C, with a line of progress. `expected_bytes` is 0 if it is not known.
Status ImportWithProgress(ImportJob job, const std::string& label, uint64_t expected_bytes,
                          ImportTotals* totals);

// Returns kExitOk, also if there were conflicts, or kExitProblems if entries were left out.
Result<int> ImportCommand(const ImportFlags& flags);

}  // namespace kvfs::tools
