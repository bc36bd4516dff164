#include "kvcore/ops/cluster_survey.h"

#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "kvcore/node/topology/maintenance_marks.h"
#include "kvcore/ops/admin_service.h"
#include "kvcore/ops/cluster_picture.h"
#include "kvcore/ops/compare_homes.h"
#include "kvcore/ops/copy_count.h"
#include "kvcore/ops/lag_search.h"
#include "kvcore/ops/site_probe.h"

namespace kvfs::ops {
namespace {

// A node that takes longer, twice, counts as one that does not answer.
constexpr int64_t kSurveyCallMicros = 1'000'000;

// Returns an empty response if the node does not answer. Asks twice, because the first request to a
// node that has restarted only finds that out.
Task<AdminResponse> AskSurveyed(replication::Peers* peers, env::NodeId peer, AdminRequest request,
                                int64_t micros) {
  AdminResponse response;
  for (int attempt = 0; attempt < 2; ++attempt) {
    Bytes body = request.SerializeAsString();
    const Result<Bytes> answer =
        co_await peers->Call(peer, replication::Method::kAdmin, std::move(body), micros);
    if (answer.ok() && response.ParseFromString(*answer)) {
      co_return response;
    }
  }
  co_return AdminResponse();
}

// Returns the datacentres that each of `nodes` cannot reach.
Task<std::map<env::NodeId, admin::SiteProbeResponse>> CollectProbes(
    replication::Peers* peers, std::vector<env::NodeId> nodes) {
  AdminRequest request;
  request.mutable_site_probe();
  std::vector<Task<AdminResponse>> calls;
  calls.reserve(nodes.size());
  for (const env::NodeId peer : nodes) {
    calls.push_back(AskSurveyed(peers, peer, request, kSiteProbeMicros + kSurveyCallMicros));
  }
  std::map<env::NodeId, admin::SiteProbeResponse> probes;
  for (size_t i = 0; i < nodes.size(); ++i) {
    Task<AdminResponse>& call = calls[i];
    const AdminResponse response = co_await call;
    probes[nodes[i]] = response.site_probe();
  }
  co_return probes;
}

// `only_of` is a node whose partitions alone are compared, or 0.
LagQuery LagQueryOf(const ring::Layout& layout, antientropy::Tree tree,
                    const std::vector<admin::NodeStatus>& lines, env::NodeId only_of) {
  std::map<env::NodeId, bool> is_refilling;  // of the nodes that answer
  for (const admin::NodeStatus& line : lines) {
    if (line.answers()) {
      is_refilling[line.node_id()] = line.may_lack_chunks();
    }
  }
  LagQuery query{.tree = tree, .partition_bits = layout.spec().partition_bits, .groups = {}};
  for (uint32_t partition = 0; partition < layout.partition_count(); ++partition) {
    const std::vector<env::NodeId> replicas = tree == antientropy::Tree::kKeys
                                                  ? layout.PreferenceList(partition)
                                                  : layout.ChunkReplicas(partition);
    if (only_of != 0 && !std::ranges::contains(replicas, only_of)) {
      continue;
    }
    ReplicaGroup& group = query.groups[partition];
    group.total = replicas.size();
    for (const env::NodeId replica : replicas) {
      if (const auto found = is_refilling.find(replica); found != is_refilling.end()) {
        group.answering.push_back(replica);
        if (found->second) {
          group.refilling.insert(replica);
        }
      }
    }
  }
  return query;
}

// Returns the partitions in which the tree differs for longer than a write takes.
Task<std::set<uint32_t>> FindLasting(node::ClusterNode* node, antientropy::Tree tree,
                                     const admin::CompareHomesResponse* comparison) {
  const bool is_of_keys = tree == antientropy::Tree::kKeys;
  LagQuery query;
  query.tree = tree;
  query.partition_bits = node->layouts()->newest().spec().partition_bits;
  for (const admin::PartitionOfHomes& partition : comparison->partitions()) {
    if (is_of_keys ? !partition.differs_in_keys() : !partition.differs_in_chunks()) {
      continue;
    }
    ReplicaGroup& group = query.groups[partition.partition()];
    for (const admin::HomeSums& home : partition.homes()) {
      if (!(is_of_keys ? home.keys() : home.chunks()).empty()) {
        group.answering.push_back(home.node_id());
      }
    }
    group.total = group.answering.size();
  }
  const ReplicaLag lag = co_await SearchLag(node->peers(), node->env().scheduler, query);
  std::set<uint32_t> lasting;
  for (const auto& [partition, group] : query.groups) {
    for (const env::NodeId replica : group.answering) {
      if (lag.silent.contains(replica) || lag.behind.contains({partition, replica})) {
        lasting.insert(partition);
      }
    }
  }
  co_return lasting;
}

}  // namespace

Task<void> AddReports(node::ClusterNode* node, std::vector<admin::NodeStatus>* lines) {
  const auto view = node->view();
  AdminRequest request;
  request.mutable_report();
  // All at once. Those that are believed to be away are not asked: they would be waited for.
  std::vector<admin::NodeStatus*> asked;
  std::vector<Task<AdminResponse>> calls;
  for (admin::NodeStatus& line : *lines) {
    if (view->IsAlive(line.node_id())) {
      asked.push_back(&line);
      calls.push_back(AskSurveyed(node->peers(), line.node_id(), request, kSurveyCallMicros));
    }
  }
  admin::MaintenanceMarks marks;
  for (size_t i = 0; i < asked.size(); ++i) {
    Task<AdminResponse>& call = calls[i];
    const AdminResponse response = co_await call;
    if (response.has_report()) {
      AddReport(response.report().node(), asked[i]);
      node::MergeMarks(response.report().marks(), &marks);
    }
  }
  const std::set<env::NodeId> marked = node::MarkedNodes(marks);
  for (admin::NodeStatus& line : *lines) {
    line.set_in_maintenance(line.in_layout() && marked.contains(line.node_id()));
  }
}

Task<void> Survey(node::ClusterNode* node, std::shared_ptr<const ring::RingView> layouts,
                  SurveyScope scope, std::vector<admin::NodeStatus>* lines) {
  co_await AddReports(node, lines);
  if (node->journal()->is_enabled()) {
    co_return;  // the journal says what its members lack
  }
  const ring::Layout& layout = layouts->current();
  const env::NodeId only_of = scope == SurveyScope::kThisNode ? node->self() : 0;
  std::vector<env::NodeId> probing;
  for (const admin::NodeStatus& line : *lines) {
    if (layout.spec().datacentres.size() > 1 && line.answers() &&
        (only_of == 0 || only_of == line.node_id())) {
      probing.push_back(line.node_id());
    }
  }
  auto probe = CollectProbes(node->peers(), std::move(probing));
  auto key_search = SearchLag(node->peers(), node->env().scheduler,
                              LagQueryOf(layout, antientropy::Tree::kKeys, *lines, only_of));
  auto chunk_search = SearchLag(node->peers(), node->env().scheduler,
                                LagQueryOf(layout, antientropy::Tree::kChunks, *lines, only_of));
  admin::CompareHomesResponse comparison;
  if (only_of == 0 && std::ranges::any_of(*lines, &admin::NodeStatus::may_lack_chunks)) {
    comparison =
        co_await CompareHomes(node->placement(), node->peers(), layout.spec().partition_bits,
                              node->view(), 2 * kSurveyCallMicros);
  }
  const ReplicaLag keys = co_await key_search;
  const ReplicaLag chunks = co_await chunk_search;
  const auto probes = co_await probe;
  AddLag(comparison, keys, chunks, lines);
  for (admin::NodeStatus& line : *lines) {
    if (const auto found = probes.find(line.node_id()); found != probes.end()) {
      *line.mutable_unreachable_datacentres() = found->second.unreachable();
    }
  }
}

Task<void> KeepLastingDifferences(node::ClusterNode* node,
                                  admin::CompareHomesResponse* comparison) {
  auto key_search = FindLasting(node, antientropy::Tree::kKeys, comparison);
  auto chunk_search = FindLasting(node, antientropy::Tree::kChunks, comparison);
  const std::set<uint32_t> keys = co_await key_search;
  const std::set<uint32_t> chunks = co_await chunk_search;
  const auto is_silent = [](const admin::HomeSums& home) { return home.keys().empty(); };
  google::protobuf::RepeatedPtrField<admin::PartitionOfHomes> kept;
  for (admin::PartitionOfHomes partition : comparison->partitions()) {
    partition.set_differs_in_keys(keys.contains(partition.partition()));
    partition.set_differs_in_chunks(chunks.contains(partition.partition()));
    if (partition.differs_in_keys() || partition.differs_in_chunks() ||
        std::ranges::any_of(partition.homes(), is_silent)) {
      *kept.Add() = std::move(partition);
    }
  }
  comparison->mutable_partitions()->Swap(&kept);
}

}  // namespace kvfs::ops
