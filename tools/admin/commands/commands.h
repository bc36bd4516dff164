// The commands of kvfs-admin. Each prints its answer and returns an exit code, or the
// error to be printed.
#pragma once

#include <optional>
#include <string>

#include "kvcore/base/status.h"
#include "kvcore/proto/admin.pb.h"
#include "tools/admin/check/check_directory.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

Result<int> StatusCommand(const AdminFlags& flags, bool watch);
// What its mount says of a file or directory.
Result<admin::ExplainResponse> ExplainFile(const AdminFlags& flags, const std::string& path);
Result<int> ExplainCommand(const AdminFlags& flags, const std::string& path);
Result<int> CheckpointCommand(const AdminFlags& flags, const std::string& directory);
// `path`: below a mount point, or one itself. Action as in the request.
Result<int> ConflictsCommand(const AdminFlags& flags, const std::string& path,
                             admin::ConflictsRequest::Action action);
struct QuotaFlags {
  std::string path;
  std::string bytes;  // a size; empty: as it is
  std::optional<uint64_t> files;
  bool remove = false;
};
Result<int> QuotaCommand(const AdminFlags& flags, const QuotaFlags& quota);
Result<int> EngineStatsCommand(const AdminFlags& flags);
// Needs no daemon: reads one file of a data directory.
Result<int> EngineDumpCommand(const AdminFlags& flags, const std::string& file);

// Through the daemon where one serves the store, else on the directory itself.
Result<int> FsckCommand(const AdminFlags& flags, const FsckFlags& fsck);

}  // namespace kvfs::tools
