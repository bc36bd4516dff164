// `kvfs-admin conflicts`: lists and resolves the conflicts of a mount.
#pragma once

#include <string>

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

}  // namespace kvfs::tools
