// `kvfs-admin conflicts`: lists and resolves the conflicts of a mount.
#pragma once

#include <string>

#include "kvcore/base/status.h"
#include "kvcore/proto/admin.pb.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

// `path` is inside a mount. For LIST it may also be the mount point, or empty for the
// default mount.
Result<int> ConflictsCommand(const AdminFlags& flags, const std::string& path,
                             admin::ConflictsRequest::Action action);

}  // namespace kvfs::tools
