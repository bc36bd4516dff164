// `kvfs-admin conflicts`: lists and resolves the conflicts of a mount.
#pragma once

#include <string>
#include <vector>

#include "kvcore/base/status.h"
#include "kvcore/proto/admin.pb.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

// Lists the open conflicts at or below `path`, which is empty for the default mount.
Result<int> ListConflictsCommand(const AdminFlags& flags, const std::string& path);

// Shows (LIST) or resolves the conflicts of `path`. For a directory that has none of its own, these
// are the conflicts below it.
Result<int> ConflictsCommand(const AdminFlags& flags, const std::string& path,
                             admin::ConflictsRequest::Action action);

struct Settlement {
  admin::ConflictsResponse before;   // empty if there was no conflict
  std::vector<std::string> removed;  // paths of copies
};
struct SettleOptions {
  bool descends = false;  // as ConflictsCommand() does
  bool is_dry_run = false;
};
// Does what ConflictsCommand() does, and prints nothing.
Result<Settlement> SettleConflicts(const std::string& path, admin::ConflictsRequest::Action action,
                                   SettleOptions options);

// Prints how to get each side's directories whole, if the machines keep what they have shown.
Status PrintSides(const admin::ConflictsResponse& all, const AdminFlags& mounted,
                  const std::string& mountpoint);

}  // namespace kvfs::tools
