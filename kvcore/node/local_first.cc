#include "kvcore/node/local_first.h"

#include "kvcore/node/cluster_node.h"
#include "kvcore/ring/forced_layout.h"

namespace kvfs::node {

Task<Result<std::unique_ptr<journal::LocalFirstClient>>> OpenLocalFirstClient(
    ClusterNode* node, client::InodeReserve* reserve, journal::LocalFirstOptions options) {
  const auto layouts = node->layouts();
  options.cluster.partition_bits = layouts->newest().spec().partition_bits;
  options.cluster.jobs = node->jobs();
  options.cluster.peers.detector.jobs = node->jobs();
  options.cluster.may_be_split = [node] {
    return ring::GenerationOf(node->layouts()->newest()) > 0;
  };
  options.cluster.replicas = ring::kMaxReplicationFactor;
  if (const ring::Member* const member = layouts->newest().FindMember(node->self())) {
    options.cluster.coordinator.datacentre = member->datacentre;
  }
  client::ClusterClient::Parts parts;
  parts.placement = node->hub_placement();
  parts.peers = node->peers();
  parts.nodes = [node] { return node->layouts()->Keepers(); };
  parts.reserve = node->IsReadOnly(node->self()) ? nullptr : reserve;
  parts.clock = node->env().clock;
  parts.scheduler = node->env().scheduler;
  parts.random = node->env().random;
  return journal::LocalFirstClient::Open(std::move(options), node->identity().cluster_id,
                                         node->journal(), std::move(parts));
}

}  // namespace kvfs::node
