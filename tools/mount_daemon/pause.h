// `kvfs pause` and `kvfs resume`: stop and restart all traffic of a local-first mount. A file in
// the data directory keeps it paused across restarts.
#pragma once

#include <mutex>
#include <string>
#include "kvcore/ops/admin_service.h"
#include "tools/kvfsd/node_service.h"

namespace kvfs::tools {

bool IsPaused(const std::string& data_directory);

// The daemon's side. Borrows the node. Thread-safe.
class PauseAdmin final : public ops::AdminHandler {
 public:
  PauseAdmin(NodeService* node, std::string data_directory)
      : node_(node), data_directory_(std::move(data_directory)) {}

  Task<ops::AdminResponse> Handle(ops::AdminRequest request) override;

 private:
  Status SetPaused(bool is_paused, const std::string& reason);

  NodeService* const node_;
  const std::string data_directory_;
  std::mutex mutex_;  // keeps the file and the node in step
};

// An empty `mountpoint` means the only kvfs mount. `reason` is as in PauseRequest.
Status PauseCommand(const std::string& mountpoint, bool is_paused, const std::string& reason);

}  // namespace kvfs::tools
