// LayoutAdmin: serves what kvfs-admin asks about changes of a cluster's layout: has one decided,
// and tells how far it is.
//
// Owned by the composition root; borrows the node, and is not asked once that is closed.
// Thread-safe.
#pragma once

#include <set>

#include "kvcore/node/cluster_node.h"
#include "kvcore/ops/admin_service.h"
#include "kvcore/ring/forced_layout.h"

namespace kvfs::ops {

class LayoutAdmin final : public AdminHandler {
 public:
  explicit LayoutAdmin(node::ClusterNode* node) : node_(node) {}
  void RegisterWith(AdminService* service);

  Task<AdminResponse> Handle(AdminRequest request) override;

 private:
  Task<AdminResponse> Apply(admin::ApplyRequest request);
  Task<AdminResponse> Force(admin::ForceRequest request);
  // Returns the members that do not answer, after taking any newer layout from the others.
  Task<std::set<env::NodeId>> FindLost();
  // Asks the surviving replicas of each partition that has a lost one.
  Task<Result<ring::RecoveringReplicas>> FindRecovering(const ring::Layout* layout,
                                                        const std::set<env::NodeId>* lost);
  Task<AdminResponse> Transfers();

  node::ClusterNode* const node_;
};

}  // namespace kvfs::ops
