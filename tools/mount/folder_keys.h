// The machines of a mounted folder, with their keys.
#pragma once

#include <string>

#include "kvcore/base/status.h"
#include "kvcore/proto/admin.pb.h"

namespace kvfs::tools {

struct FolderKeys {
  uint64_t own_node = 0;
  admin::KeysResponse keys;
};

// Asks the daemon of the store. Returns no keys unless the mount is local-first and has some.
Result<FolderKeys> AskForKeys(const std::string& store);

}  // namespace kvfs::tools
