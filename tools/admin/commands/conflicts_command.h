// `kvfs-admin conflicts`: lists and resolves the conflicts of a mount.
#pragma once

#include <string>

#include "kvcore/base/status.h"
#include "kvcore/proto/admin.pb.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

// `path`: below a mount point, or one itself. Action as in the request.
Result<int> ConflictsCommand(const AdminFlags& flags, const std::string& path,
                             admin::ConflictsRequest::Action action);

}  // namespace kvfs::tools
