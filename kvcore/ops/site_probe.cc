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

}  // namespace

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
