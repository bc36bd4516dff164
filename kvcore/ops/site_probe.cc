#include "kvcore/ops/site_probe.h"

#include <map>
#include <string>
#include <vector>

#include "kvcore/model/ping.h"

namespace kvfs::ops {
namespace {

constexpr size_t kProbedPerSite = 3;

// The first ping may only find out that the peer has restarted.
Task<bool> AnswersPing(replication::Peers* peers, env::NodeId peer) {
  Status answer = co_await replication::Ping(peers, peer, kSiteProbeMicros / 2);
  if (!answer.ok()) {
    answer = co_await replication::Ping(peers, peer, kSiteProbeMicros / 2);
  }
  co_return answer.ok();
}

// It asks twice for the same reason.
Task<bool> RelaysTo(replication::Peers* peers, env::NodeId relay, env::NodeId peer) {
  admin::AdminRequest inner;
  inner.mutable_members();
  admin::AdminRequest request;
  request.mutable_relay()->set_node_id(peer);
  request.mutable_relay()->set_request(inner.SerializeAsString());
  for (int attempt = 0; attempt < 2; ++attempt) {
    Bytes body = request.SerializeAsString();
    const Result<Bytes> answer =
        co_await peers->Call(relay, replication::Method::kAdmin, std::move(body), kSiteProbeMicros);
    admin::AdminResponse response;
    if (answer.ok() && response.ParseFromString(*answer) && response.has_relay()) {
      co_return true;
    }
  }
  co_return false;
}

}  // namespace

Task<std::vector<std::pair<env::NodeId, env::NodeId>>> ProbeLinks(
    node::ClusterNode* node, std::vector<std::pair<env::NodeId, env::NodeId>> pairs) {
  std::vector<Task<bool>> probes;
  probes.reserve(pairs.size());
  for (const auto& [one, other] : pairs) {
    // A call to this node itself has no time limit.
    probes.push_back(one == node->self() ? RelaysTo(node->peers(), other, one)
                                         : RelaysTo(node->peers(), one, other));
  }
  std::vector<std::pair<env::NodeId, env::NodeId>> apart;
  for (size_t i = 0; i < probes.size(); ++i) {
    const bool is_linked = co_await probes[i];
    if (!is_linked) {
      apart.push_back(pairs[i]);
    }
  }
  co_return apart;
}

Task<admin::SiteProbeResponse> ProbeSites(node::ClusterNode* node) {
  admin::SiteProbeResponse response;
  const auto layouts = node->layouts();
  const auto view = node->view();
  const ring::Member* const self = layouts->newest().FindMember(node->self());
  if (self == nullptr) {
    co_return response;
  }
  std::map<std::string, std::vector<Task<bool>>> pings;
  for (const ring::Member& member : layouts->newest().members()) {
    if (member.datacentre != self->datacentre && view->IsAlive(member.node) &&
        pings[member.datacentre].size() < kProbedPerSite) {
      pings[member.datacentre].push_back(AnswersPing(node->peers(), member.node));
    }
  }
  for (auto& [datacentre, of_site] : pings) {
    bool is_reached = false;
    for (Task<bool>& ping : of_site) {
      const bool answers = co_await ping;
      is_reached = is_reached || answers;
    }
    if (!is_reached) {
      response.add_unreachable(datacentre);
    }
  }
  co_return response;
}

}  // namespace kvfs::ops
