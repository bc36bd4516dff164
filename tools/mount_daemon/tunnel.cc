#include "tools/mount_daemon/tunnel.h"

#include <unistd.h>

#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/locate.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/os/process.h"
#include "tools/kvfsd/ssh_forwarder.h"
#include "tools/mount_daemon/options/settings.h"

namespace kvfs::tools {

Status TunnelAdmin::SetTunnel(const std::string& destination) {
  KVFS_ASSIGN_OR_RETURN(const std::string checked, ParseTunnel(destination));
  const std::lock_guard lock(mutex_);
  KVFS_RETURN_IF_ERROR(node_->SetTunnel(checked));
  return ChangeSetting(data_directory_, "tunnel", checked)
      .Annotate("the tunnel has changed, but only until the next mount");
}

Task<ops::AdminResponse> TunnelAdmin::Handle(ops::AdminRequest request) {
  const std::string& destination = request.tunnel().destination();
  const Status set = SetTunnel(destination.empty() ? "off" : destination);
  co_return set.ok() ? ops::AdminResponse() : ops::ErrorResponse(set);
}

std::string TunnelAdvice(const std::string& destination) {
  std::string command = "ssh -oBatchMode=yes";
  for (const std::string& word : SshDestination(destination)) {
    command += " " + ShellWord(word);
  }
  return "\nCheck that `" + command +
         "` logs in without a question, and that the server allows TCP forwarding. If "
         "authorized_keys limits the key, update it from `kvfs tunnel --key-options`.";
}

Status TunnelCommand(const std::string& destination, const std::string& mountpoint) {
  KVFS_ASSIGN_OR_RETURN(const std::string server, ParseTunnel(destination));
  KVFS_ASSIGN_OR_RETURN(const std::string data_directory, LocateStore(mountpoint));
  KVFS_ASSIGN_OR_RETURN(const bool is_local_first, IsLocalFirst(data_directory));
  if (!is_local_first) {
    return Status::InvalidArgument("the filesystem of " + data_directory +
                                   " is not local-first; run `kvfs invite` first. Its token also "
                                   "works through a tunnel that you set up afterwards");
  }
  ops::AdminRequest request;
  request.mutable_tunnel()->set_destination(server);
  if (const Status set = Ask(data_directory, request).status(); !set.ok()) {
    const bool is_ssh = set.code() == Code::kUnavailable;
    return {set.code(), set.message() + (is_ssh ? TunnelAdvice(server) : "")};
  }
  if (server.empty()) {
    PrintLine("The tunnel is off.");
    return Status::Ok();
  }
  PrintLine("This machine is now reachable through " + server + ".");
  PrintLine("Run the same command on the others; a new one passes --tunnel " + server +
            " to `kvfs join`.");
  if (access((data_directory + "/mount.conf").c_str(), F_OK) != 0) {
    PrintLine("For later mounts, add the option tunnel=" + server + ".");
  }
  return Status::Ok();
}

}  // namespace kvfs::tools
