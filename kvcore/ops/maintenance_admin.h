// MaintenanceAdmin: serves `kvfs-admin maintenance`, and stores the marks that other nodes send.
//
// Owned by ClusterAdmin; borrows the node. Thread-safe.
#pragma once

#include "kvcore/env/async_mutex.h"
#include "kvcore/node/cluster_node.h"
#include "kvcore/ops/admin_service.h"

namespace kvfs::ops {

class MaintenanceAdmin final : public AdminHandler {
 public:
  explicit MaintenanceAdmin(node::ClusterNode* node)
      : node_(node), storing_(node->env().scheduler) {}

  void RegisterWith(AdminService* service);
  Task<AdminResponse> Handle(AdminRequest request) override;

 private:
  // Both return all marks afterwards.
  Task<Result<admin::MaintenanceMarks>> Store(admin::MaintenanceMarks news);
  Task<Result<admin::MaintenanceMarks>> Change(admin::MaintenanceRequest request);

  node::ClusterNode* const node_;
  env::AsyncMutex storing_;
};

}  // namespace kvfs::ops
