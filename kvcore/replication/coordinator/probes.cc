#include "kvcore/replication/coordinator/probes.h"

#include <algorithm>

#include "kvcore/proto/replication.pb.h"

namespace kvfs::replication {
namespace {

Task<std::set<env::NodeId>> Unanswered(Peers* peers, std::vector<env::NodeId> nodes, Method method,
                                       Bytes body) {
  std::vector<Task<Result<Bytes>>> calls;
  for (const env::NodeId node : nodes) {
    calls.push_back(peers->Call(node, method, body, kProbeTimeoutMicros));
  }
  std::set<env::NodeId> unreachable;
  for (size_t i = 0; i < calls.size(); ++i) {
    auto& call = calls[i];
    const auto answer = co_await call;
    const Code code = answer.status().code();
    if (code == Code::kOutcomeUnknown || code == Code::kUnavailable) {
      unreachable.insert(nodes[i]);
    }
  }
  co_return unreachable;
}

}  // namespace

Task<std::set<env::NodeId>> FindUnreachable(Peers* peers, std::vector<env::NodeId> replicas,
                                            Bytes pk) {
  pb::ReadRequest request;
  request.set_pk(std::move(pk));
  request.set_state_only(true);
  return Unanswered(peers, std::move(replicas), Method::kRead, request.SerializeAsString());
}

Task<bool> IsAcrossPartition(Peers* peers, const Placement* placement, uint32_t partition) {
  const std::vector<env::NodeId> replicas = placement->HomesOf(partition);
  std::vector<env::NodeId> nodes = placement->FallbacksOf(partition);
  if (nodes.empty()) {
    co_return false;
  }
  nodes.insert(nodes.begin(), replicas.begin(), replicas.end());
  const auto unreachable = co_await Unanswered(peers, nodes, Method::kSpace, {});
  const auto is_unreachable = [&](env::NodeId node) { return unreachable.contains(node); };
  co_return std::ranges::all_of(replicas, is_unreachable) &&
      !std::ranges::all_of(nodes, is_unreachable);
}

}  // namespace kvfs::replication
