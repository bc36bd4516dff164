// Serves `kvfs vault`, and the visits that `kvfs sync` asks for. Borrows the node. Thread-safe.
#pragma once

#include "kvcore/node/cluster_node.h"
#include "kvcore/ops/admin_service.h"

namespace kvfs::tools {

class VaultAdmin final : public ops::AdminHandler {
 public:
  explicit VaultAdmin(node::ClusterNode* node) : node_(node) {}

  Task<ops::AdminResponse> Handle(ops::AdminRequest request) override;

 private:
  node::ClusterNode* const node_;
};

}  // namespace kvfs::tools
