// ClusterAdmin: serves what kvfs-admin asks of a node of a cluster: status, members, ring, where a
// key lies. What the other nodes know of themselves it asks them.
//
// Owned by the composition root; borrows the node, and is closed when that is, before it goes.
// Thread-safe.
#pragma once

#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "kvcore/client/cluster_client.h"
#include "kvcore/env/async_mutex.h"
#include "kvcore/node/cluster_node.h"
#include "kvcore/node/topology/routed_placement.h"
#include "kvcore/ops/admin_service.h"
#include "kvcore/ops/job_status.h"
#include "kvcore/ops/kv_admin.h"
#include "kvcore/ops/maintenance_admin.h"

namespace kvfs::ops {

class ClusterAdmin final : public AdminHandler, public StatusContributor, public MetricSource {
 public:
  // The node has a layout and takes part in the gossip.
  explicit ClusterAdmin(node::ClusterNode* node);

  // All commands that a node of a cluster serves.
  void RegisterWith(AdminService* service);

  Task<AdminResponse> Handle(AdminRequest request) override;
  Task<Status> Contribute(admin::StatusResponse* status) override;
  Task<void> RefreshMetrics() override;
  void AddMetrics(MetricList* list) override;

  // No command may come afterwards. Returns when nothing runs.
  Task<void> Close();
  // Returns a node id above `above` that was never used. Needs a majority.
  Task<Result<uint64_t>> AllocateNode(uint64_t above);
  // The node as a client of its own cluster, at this level; opened when first needed.
  Task<Result<client::ClusterClient*>> OpenClient(client::Level level);

 private:
  Result<admin::NodeStatus> Report();
  Task<AdminResponse> CheckOkToStop(admin::NodeChoice choice);
  Task<AdminResponse> ExplainKey(Bytes pk);
  Task<AdminResponse> Relay(admin::RelayRequest request);
  AdminResponse Trace(const admin::TraceRequest& request);
  Task<void> Mend(admin::CheckResponse* check);
  // Merged partition keys that no mount has looked at yet; at most kMostUnmerged.
  Task<uint64_t> CountToSettle();

  node::ClusterNode* const node_;
  const int64_t started_micros_;
  const node::RoutedPlacement placement_;
  KvAdmin kv_;
  JobStatus jobs_;
  MaintenanceAdmin maintenance_{node_};
  env::AsyncMutex surveying_{node_->env().scheduler};  // guards the two below
  std::optional<int64_t> surveyed_micros_;
  uint64_t surveyed_view_ = 0;  // the version of the gossip's view then
  std::mutex surveyed_mutex_;   // guards the one below
  std::vector<admin::NodeStatus> surveyed_;  // for the metrics
  env::AsyncMutex opening_;  // guards the one below
  std::map<client::Level, std::unique_ptr<client::ClusterClient>> clients_;
};

}  // namespace kvfs::ops
