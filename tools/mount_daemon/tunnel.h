// `kvfs tunnel`: has a local-first mount meet the other machines at an SSH server.
#pragma once

#include <mutex>
#include <string>

#include "kvcore/ops/admin_service.h"
#include "tools/kvfsd/node_service.h"

namespace kvfs::tools {

// The daemon's side. Borrows the node. Thread-safe; a request blocks its thread.
class TunnelAdmin final : public ops::AdminHandler {
 public:
  TunnelAdmin(NodeService* node, std::string data_directory)
      : node_(node), data_directory_(std::move(data_directory)) {}

  Task<ops::AdminResponse> Handle(ops::AdminRequest request) override;

 private:
  Status SetTunnel(const std::string& destination);

  NodeService* const node_;
  const std::string data_directory_;
  std::mutex mutex_;  // keeps mount.conf and the node in step
};

// An empty `mountpoint` means the only kvfs mount.
Status TunnelCommand(const std::string& destination, const std::string& mountpoint);

// Returns what to do about a tunnel that fails.
std::string TunnelAdvice(const std::string& destination);

}  // namespace kvfs::tools
