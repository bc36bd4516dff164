// `kvfs-admin explain`: where a file or partition key is stored.
#pragma once

#include <string>

#include "kvcore/base/status.h"
#include "kvcore/proto/admin.pb.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

// Asks the mount that contains `path` how the file or directory is stored.
Result<admin::ExplainResponse> ExplainFile(const AdminFlags& flags, const std::string& path);
Result<int> ExplainCommand(const AdminFlags& flags, const std::string& path);

}  // namespace kvfs::tools
