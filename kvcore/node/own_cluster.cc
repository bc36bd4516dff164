#include "kvcore/node/own_cluster.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "kvcore/model/cluster_items.h"
#include "kvcore/model/cluster_settings.h"
#include "kvcore/model/keys.h"
#include "kvcore/node/cluster_node.h"
#include "kvcore/node/store/layout_note.h"
#include "kvcore/ring/forced_layout.h"

namespace kvfs::node {
namespace {

using replication::kClusterPk;
using replication::kInfoCk;

constexpr int64_t kReadMicros = 1'000'000;
constexpr int64_t kRetryMicros = 500'000;

// A replica of the item need not ask the others until it has a copy.
bool IsWorthReading(ClusterNode* node) {
  const uint32_t partition =
      replication::PartitionOf(replication::PlaceOf(kClusterPk), node->identity().partition_bits);
  const std::vector<env::NodeId> replicas = node->placement()->HomesOf(partition);
  const auto has_copy = node->store()->Contains(replication::PkPrefix(kClusterPk) + kInfoCk);
  return std::ranges::find(replicas, node->self()) == replicas.end() ||
         (has_copy.ok() && *has_copy);
}

bool IsOnlyMemberBefore(const ring::Layout& layout, env::NodeId node, uint64_t layout_number) {
  return layout.id().number < layout_number && layout.members().size() == 1 &&
         layout.members().front().node == node;
}

}  // namespace

Task<client::ClusterUid> LearnClusterUid(ClusterNode* node, const env::StopFlag* stopping) {
  const env::Env& env = node->env();
  replication::CoordinatorOptions options;
  options.partition_bits = node->identity().partition_bits;
  replication::Coordinator coordinator(options, node->placement(), node->peers(), env.clock,
                                       env.scheduler);
  client::ClusterUid uid = client::kUnknownCluster;
  bool goes_on = true;
  while (goes_on) {
    auto settings = replication::ClusterSettings(node->store()).GetCopy();
    if (!(settings.ok() && settings->has_value()) && IsWorthReading(node)) {
      std::vector<Bytes> cks(1, kInfoCk);
      const auto items = co_await coordinator.Read(kClusterPk, std::move(cks),
                                                   env::Deadline(env.clock, kReadMicros));
      settings = items.ok() ? items->front() : std::nullopt;
    }
    if (settings.ok() && settings->has_value()) {
      uid = client::ClusterUidOf(**settings);
      const auto remember = [uid](Identity* identity) { identity->cluster_uid = uid; };
      (void)node->UpdateIdentity(remember).ok();  // else learnt at the next start
      break;
    }
    goes_on = co_await env::SleepUnless(env.scheduler, kRetryMicros, stopping);
  }
  co_await coordinator.Close();
  co_return uid;
}

bool IsForeignLayout(ClusterNode* node, uint64_t layout_number) {
  // A node that has forced a layout of its own may meet one that has done the same.
  const auto layouts = node->layouts();
  if (!IsOnlyMemberBefore(layouts->newest(), node->self(), layout_number) ||
      (ring::GenerationOf(layouts->newest()) > 0 && node->access() != nullptr)) {
    return false;
  }
  // The store has this node's vote before any peer hears of it; the layout in force may lag.
  const auto kept = LoadLayouts(node->store());
  return kept.ok() && kept->agreement.accepted_layout == nullptr &&
         IsOnlyMemberBefore(*kept->agreement.decided, node->self(), layout_number);
}

}  // namespace kvfs::node
