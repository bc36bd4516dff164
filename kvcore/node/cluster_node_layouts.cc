// The part of ClusterNode that checks whether the other nodes were started with the same members.
#include <algorithm>

#include "kvcore/client/placement/told_layouts.h"
#include "kvcore/node/cluster_node.h"
#include "kvcore/ring/difference.h"

namespace kvfs::node {
namespace {

using replication::Method;

}  // namespace

// Retries, because a reply may be lost while the peer's bus reconnects to this node.
Task<Result<Bytes>> ClusterNode::AskForMembers(env::NodeId node, int64_t micros) {
  constexpr int64_t kAttemptMicros = 500'000;
  const int64_t deadline = env_.clock->MonotonicMicros() + micros;
  while (true) {
    const int64_t left = deadline - env_.clock->MonotonicMicros();
    auto answer = co_await rpc_->Call(node, Method::kMembers, {}, std::min(left, kAttemptMicros));
    const int64_t pause = std::min(deadline - env_.clock->MonotonicMicros(), kAttemptMicros);
    if (answer.ok() || pause <= 0 || stopping_) {
      co_return answer;
    }
    if (answer.status().code() == Code::kUnavailable) {
      co_await env::SleepFor(env_.scheduler, pause);
    }
  }
}

Task<Status> ClusterNode::CompareLayouts(int64_t micros) {
  const auto own = layouts();
  std::vector<env::NodeId> asked;
  std::vector<Task<Result<Bytes>>> answers;  // all at once
  for (const ring::Member& member : own->newest().members()) {
    if (member.node != options_.self) {
      asked.push_back(member.node);
      answers.push_back(AskForMembers(member.node, micros));
    }
  }
  const bool is_guess = is_new_ && !options_.layouts_are_told;
  const ring::LayoutId id = own->newest().id();
  size_t same = 1;  // this one
  size_t others = 0;
  Status difference;
  bool is_outdated = false;
  // No early return: a call that still runs must not be destroyed.
  for (size_t i = 0; i < asked.size(); ++i) {
    Task<Result<Bytes>>& one = answers[i];
    const auto answer = co_await one;
    const auto told =
        answer.ok() ? client::ParseMembers(*answer) : Result<client::ToldLayouts>(answer.status());
    if (!told.ok()) {
      continue;
    }
    const ring::Layout& theirs = told->view.newest();
    if (theirs.id().number > layouts()->newest().id().number) {
      is_outdated = true;
      if (!is_guess) {
        keeper_->Seen(asked[i]);
      }
    } else if (theirs.id().number != id.number || theirs.id() == id) {
      ++same;  // or has gone on from there meanwhile, as this node has
    } else {
      ++others;
      const std::string words = ring::DifferenceBetween(own->newest().spec(), theirs.spec());
      difference = Status::InvalidArgument(
          "node " + std::to_string(asked[i]) + " was started with different members: " +
          (words.empty() ? "the partitions are assigned differently" : words));
    }
  }
  if (is_outdated && is_guess) {
    co_return Status::InvalidArgument(
        "the cluster's members have changed since it was created; start this node with --join "
        "instead of --members");
  }
  if (others >= same) {
    co_return difference;
  }
  if (same > 1) {
    keeper_->SetMayLearn(true);
  }
  co_return Status::Ok();
}

}  // namespace kvfs::node
