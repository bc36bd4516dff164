#include "tools/mount/folder_keys.h"

#include "tools/admin/connect/ask.h"

namespace kvfs::tools {

Result<FolderKeys> AskForKeys(const std::string& store) {
  KVFS_ASSIGN_OR_RETURN(const bool is_local_first, IsLocalFirst(store));
  if (!is_local_first) {
    return FolderKeys();
  }
  ops::AdminRequest request;
  request.mutable_keys();
  const auto keys = Ask(store, request);
  if (keys.status().code() == Code::kInvalidArgument) {
    return FolderKeys();
  }
  KVFS_RETURN_IF_ERROR(keys.status());
  request.mutable_report();
  KVFS_ASSIGN_OR_RETURN(const auto own, Ask(store, request));
  return FolderKeys{.own_node = own.report().node().node_id(), .keys = keys->keys()};
}

}  // namespace kvfs::tools
