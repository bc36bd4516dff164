#include "tools/admin/commands/maintenance/checkpoint_command.h"

#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/render/print.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/os/paths.h"

namespace kvfs::tools {

Result<int> CheckpointCommand(const AdminFlags& flags, const std::string& directory) {
  KVFS_ASSIGN_OR_RETURN(const std::string data, LocateStore(flags.store));
  KVFS_ASSIGN_OR_RETURN(const std::string target, CanonicalPath(directory));
  ops::AdminRequest request;
  request.mutable_checkpoint()->set_directory(target);
  KVFS_ASSIGN_OR_RETURN(const auto response, AskOnce(flags, request));
  (void)response;
  if (flags.json) {
    PrintJson({{"checkpoint", target}, {"of", data}});
  } else {
    PrintLine("created checkpoint " + target + ", an independent copy of " + data);
  }
  return kExitOk;
}

}  // namespace kvfs::tools
