// Reshaper: has the nodes of a simulated cluster come, go and weigh more or less, so that what they
// keep moves all the time. Single-threaded.
#pragma once

#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "kvcore/node/sim_nodes_test_support.h"
#include "kvcore/ring/plan.h"

namespace kvfs::node::test {

class Reshaper {
 public:
  // Weights are 1 up to `max_weight`. Both are borrowed.
  Reshaper(SimNodes* cluster, env::Random* random, uint32_t max_weight = 1)
      : cluster_(cluster), random_(random), max_weight_(max_weight) {}

  // Until told to stop. At least three of the nodes are to keep something at any time.
  Task<void> Run(const bool* stop) {
    is_running_ = true;
    while (!*stop) {
      const auto pause = static_cast<int64_t>(env::sim::Uniform(*random_, 300'000));
      co_await env::SleepFor(&cluster_->world().scheduler(), pause);
      ClusterNode* const node = cluster_->node(env::sim::Uniform(*random_, cluster_->nodes()));
      auto next = node == nullptr ? nullptr : Draw(*node->layouts());
      if (next != nullptr) {
        const Status proposed = co_await node->ProposeLayout(std::move(next));
        decided_ += proposed.ok() ? 1 : 0;
      }
    }
    is_running_ = false;
  }
  bool is_running() const { return is_running_; }
  int decided() const { return decided_; }

  // Everybody who keeps something knows the latest layout, and everything is where it says.
  bool NothingMoves() const {
    uint64_t number = 0;
    for (size_t node = 0; node < cluster_->nodes(); ++node) {
      number = std::max(number, cluster_->node(node)->layouts()->stage().id.number);
    }
    for (size_t node = 0; node < cluster_->nodes(); ++node) {
      // Whoever keeps nothing may not have heard of it.
      const auto layouts = cluster_->node(node)->layouts();
      const bool keeps = layouts->newest().FindMember(node + 1) != nullptr;
      if (layouts->next() != nullptr || (keeps && layouts->stage().id.number != number)) {
        return false;
      }
    }
    return true;
  }

  bool keeps_full_replicas = false;  // as local-first mounts need

 private:
  std::shared_ptr<const ring::Layout> Draw(const ring::RingView& layouts) {
    std::vector<ring::Change> changes;
    size_t members = 0;
    for (env::NodeId one = 1; one <= cluster_->nodes(); ++one) {
      const bool wanted = env::sim::Happens(*random_, 0.7);
      members += wanted ? 1 : 0;
      const ring::Member* const there = layouts.newest().FindMember(one);
      const auto weight = static_cast<uint32_t>(
          max_weight_ == 1 ? 1 : 1 + env::sim::Uniform(*random_, max_weight_));
      if (wanted == (there != nullptr) && (!wanted || there->weight == weight)) {
        continue;
      }
      ring::Change& change = changes.emplace_back();
      change.kind = !wanted            ? ring::Change::Kind::kLeave
                    : there == nullptr ? ring::Change::Kind::kJoin
                                       : ring::Change::Kind::kSet;
      change.member = {.node = one, .weight = weight, .datacentre = "here", .zone = ""};
    }
    if (keeps_full_replicas) {
      ring::KeepFullReplicas(layouts.newest().spec(), &changes);
    }
    auto plan = ring::PlanChange(layouts.newest(), changes);
    if (members < 3 || changes.empty() || !plan.ok() || layouts.next() != nullptr) {
      return nullptr;
    }
    return std::make_shared<const ring::Layout>(std::move(plan->next));
  }

  SimNodes* const cluster_;
  env::Random* const random_;
  const uint32_t max_weight_;
  bool is_running_ = false;
  int decided_ = 0;
};

}  // namespace kvfs::node::test
