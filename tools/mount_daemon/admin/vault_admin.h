// Serves `kvfs vault`, and the visits that `kvfs sync` asks for. Borrows the node. Thread-safe.
#pragma once

#include <mutex>
#include <string>
#include <utility>

#include "kvcore/node/cluster_node.h"
#include "kvcore/ops/admin_service.h"

namespace kvfs::tools {

class VaultAdmin final : public ops::AdminHandler {
 public:
  VaultAdmin(node::ClusterNode* node, std::string data_directory)
      : node_(node), data_directory_(std::move(data_directory)) {}

  Task<ops::AdminResponse> Handle(ops::AdminRequest request) override;

 private:
  void SaveAttachments();

  node::ClusterNode* const node_;
  const std::string data_directory_;
  std::mutex saving_;
};

}  // namespace kvfs::tools
