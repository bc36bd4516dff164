// TreeDigestAdmin: a digest of the files that this node shows, for `kvfs-admin verify`. It leaves
// out what may differ between machines with the same records (doc/design/local-first.md).
#pragma once

#include "kvcore/node/cluster_node.h"
#include "kvcore/ops/admin_service.h"

namespace kvfs::tools {

class TreeDigestAdmin final : public ops::AdminHandler {
 public:
  // Borrows the node.
  explicit TreeDigestAdmin(node::ClusterNode* node) : node_(node) {}

  Task<ops::AdminResponse> Handle(ops::AdminRequest request) override;

 private:
  Task<Result<admin::TreeDigest>> Digest();

  node::ClusterNode* const node_;
};

}  // namespace kvfs::tools
