#include "kvcore/replication/quorum/site_relay.h"

#include <algorithm>
#include <string>
#include <utility>

#include "kvcore/model/messages.h"

namespace kvfs::replication {
namespace {

// What the others of a site get: who needs longer is asked directly, and nobody waits for him here.
constexpr int64_t kOthersMicros = 300'000;

}  // namespace

std::vector<std::vector<env::NodeId>> SiteRelay::Groups(const Electorate& electorate,
                                                        std::string_view datacentre) {
  std::map<std::string_view, std::vector<env::NodeId>> sites;
  std::vector<std::vector<env::NodeId>> groups;
  for (const env::NodeId home : electorate.homes) {
    const std::string_view site = electorate.SiteOf(home);
    if (datacentre.empty() || site == datacentre) {
      groups.push_back({home});
    } else {
      sites[site].push_back(home);
    }
  }
  for (auto& [name, homes] : sites) {
    groups.push_back(std::move(homes));
  }
  return groups;
}

Task<SiteAnswers> SiteRelay::Call(std::vector<env::NodeId> homes, Method method, Bytes body,
                                  int64_t timeout_micros) {
  const size_t turn = turn_.load(std::memory_order_relaxed);
  const auto first = homes.begin() + static_cast<ptrdiff_t>(turn % homes.size());
  std::rotate(homes.begin(), first, first + 1);
  auto answers =
      co_await CallThroughFirst(std::move(homes), method, std::move(body), timeout_micros);
  if (!answers.ok()) {
    turn_.store(turn + 1, std::memory_order_relaxed);
    co_return SiteAnswers();
  }
  co_return std::move(*answers);
}

Task<Result<SiteAnswers>> SiteRelay::CallThroughFirst(std::vector<env::NodeId> homes, Method method,
                                                      Bytes body, int64_t timeout_micros) {
  const env::NodeId first = homes.front();
  pb::RelayRequest request;
  request.set_method(static_cast<uint32_t>(method));
  request.set_body(std::move(body));
  for (const env::NodeId home : homes) {
    if (home != first) {
      request.add_others(home);
    }
  }
  Bytes message = request.SerializeAsString();
  const auto answer = co_await peers_->Call(first, Method::kRelay, std::move(message),
                                            timeout_micros + kOthersMicros);
  SiteAnswers answers;
  auto reply =
      answer.ok() ? Parse<pb::RelayReply>(*answer) : Result<pb::RelayReply>(answer.status());
  if (!reply.ok()) {
    co_return reply.status();
  }
  for (pb::RelayedAnswer& one : *reply->mutable_answers()) {
    if (std::find(homes.begin(), homes.end(), one.node()) != homes.end()) {
      answers[one.node()] = std::move(*one.mutable_body());
    }
  }
  co_return answers;
}

Task<Result<Bytes>> AnswerForSite(pb::RelayRequest request, env::NodeId self,
                                  std::function<Task<Result<Bytes>>(Method, Bytes)> answer,
                                  Peers* peers) {
  const auto method = static_cast<Method>(request.method());
  std::vector<Task<Result<Bytes>>> others;  // all at once
  for (const env::NodeId home : request.others()) {
    Bytes body = request.body();
    others.push_back(peers->Call(home, method, std::move(body), kOthersMicros));
  }
  pb::RelayReply reply;
  const auto add = [&reply](env::NodeId node, Result<Bytes> said) {
    if (said.ok()) {  // else it is told to who asks directly
      pb::RelayedAnswer* const one = reply.add_answers();
      one->set_node(node);
      one->set_body(std::move(*said));
    }
  };
  auto own = co_await answer(method, std::move(*request.mutable_body()));
  add(self, std::move(own));
  for (int i = 0; i < request.others_size(); ++i) {
    Task<Result<Bytes>>& one = others[static_cast<size_t>(i)];
    auto another = co_await one;
    add(request.others(i), std::move(another));
  }
  co_return reply.SerializeAsString();
}

}  // namespace kvfs::replication
