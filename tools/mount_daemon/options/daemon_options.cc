#include "tools/mount_daemon/options/daemon_options.h"

#include "tools/admin/connect/ask.h"

namespace kvfs::tools {

Result<DaemonOptions> AskForOptions(const std::string& data_directory) {
  ops::AdminRequest request;
  request.mutable_config();
  KVFS_ASSIGN_OR_RETURN(const ops::AdminResponse response, Ask(data_directory, request));
  DaemonOptions options;
  for (const admin::ConfigOption& option : response.config().options()) {
    options[option.name()] = option.value();
  }
  return options;
}

}  // namespace kvfs::tools
