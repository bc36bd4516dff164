#include "kvcore/replication/replica/rebuilder.h"

#include <algorithm>
#include <memory>
#include <mutex>
#include <set>
#include <utility>

#include "kvcore/env/completion.h"
#include "kvcore/env/concurrently.h"
#include "kvcore/model/messages.h"

namespace kvfs::replication {
namespace {

constexpr int kAttemptsAtPk = 10;
constexpr size_t kKeysAtOnce = 8;  // of one partition

pb::ListRequest WholePartition(uint32_t partition, const Epoch& epoch) {
  pb::ListRequest request;
  request.set_partition(partition);
  *request.mutable_epoch() = ToProto(epoch);
  return request;
}

}  // namespace

bool KnowEverything(const Listings& others, const Electorate& electorate, env::NodeId self) {
  const std::vector<env::NodeId>& homes = electorate.sets.front();
  const size_t majority = homes.size() / 2 + 1;
  size_t sound = 0;
  bool all = true;
  for (const env::NodeId home : homes) {
    const auto found = others.find(home);
    sound += found != others.end() && !found->second.suspect ? 1 : 0;
    all = all && (home == self || found != others.end());
  }
  return sound >= homes.size() - majority + 1 || all;
}

Result<std::optional<Takeover>> PlanTakeover(const Bytes& pk, const PkState& own,
                                             const Listings& others, const Electorate& electorate,
                                             const Epoch& epoch) {
  std::optional<Takeover> plan;
  std::set<env::NodeId> same;
  PkState highest = own;
  for (const auto& [home, listing] : others) {
    const auto found = listing.states.find(pk);
    const PkState state = found == listing.states.end() ? PkState{} : found->second;
    if (state > highest) {
      highest = state;
      plan = Takeover{home, state, state};
      same.clear();
    }
    if (state == highest) {
      same.insert(home);
    }
  }
  const bool is_decided =
      electorate.HasMajority([&](env::NodeId home) { return same.contains(home); });
  if (plan.has_value() && !is_decided) {
    // Nobody may ever have been told of it. Under its own name it might come to be held by a
    // majority, and be taken for decided.
    if (highest.epoch > epoch) {
      return Status::Unavailable("the partition key has a newer term than the recovering replica");
    }
    plan->to = After(highest, epoch);
  }
  return plan;
}

Task<Result<Listing>> ListAt(Peers* peers, env::NodeId home, pb::ListRequest request,
                             int64_t call_timeout_micros) {
  Listing listing;
  while (true) {
    Bytes body = request.SerializeAsString();
    KVFS_CO_ASSIGN_OR_RETURN(
        const Bytes answer,
        co_await peers->Call(home, Method::kList, std::move(body), call_timeout_micros));
    KVFS_CO_ASSIGN_OR_RETURN(const auto page, Parse<pb::ListReply>(answer));
    if (!request.promised_only() && FromProto(page.promised()) < FromProto(request.epoch())) {
      co_return Status::Unavailable("the replica has not promised the term");
    }
    listing.promised = std::max(listing.promised, FromProto(page.promised()));
    listing.suspect = listing.suspect || page.suspect();
    for (const pb::PkOf& one : page.pks()) {
      listing.states[one.pk()] = FromProto(one.state());
    }
    if (!page.more() || page.pks().empty()) {
      co_return listing;
    }
    request.set_after(page.pks().rbegin()->pk());
  }
}

// The answers to one question to all other homes.
struct Rebuilder::Gathering {
  Gathering(size_t asked, env::Scheduler* scheduler) : open(asked), all(scheduler) {}

  void Add(env::NodeId home, std::optional<Listing> listing) {
    std::lock_guard lock(mutex);
    if (listing.has_value()) {
      listings[home] = std::move(*listing);
    }
    if (--open == 0) {
      all.Set(true);
    }
  }

  std::mutex mutex;  // guards the two below
  size_t open;
  Listings listings;
  const env::Completion<bool> all;
};

Rebuilder::Rebuilder(const RebuilderOptions& options, const Placement* placement,
                     ReplicaStore* store, StateTransfer* transfer, Peers* peers,
                     env::Random* random, env::Scheduler* scheduler)
    : options_(options),
      placement_(placement),
      store_(store),
      transfer_(transfer),
      peers_(peers),
      random_(random),
      scheduler_(scheduler),
      tasks_(scheduler) {}

Task<void> Rebuilder::Close() {
  co_await job_.Stop();
  co_await tasks_.Drain();
}

env::BackgroundJob::Spec Rebuilder::JobSpec() {
  return {.kind = {"recover", "recover partitions from other replicas"},
          .pass = [this] { return RebuildAll(); },
          .pause_micros = options_.retry_micros,
          .begin = env::BackgroundJob::Begin::kAtOnce};
}

Task<env::PassResult> Rebuilder::RebuildAll() {
  done_ = false;
  Status worst = co_await transfer_->FinishInterrupted();
  const auto suspects = store_->RecoveringPartitions();
  env::KeepWorst(&worst, suspects.status());
  if (suspects.ok()) {
    for (const uint32_t partition : *suspects) {
      standings_.try_emplace(partition);
    }
    for (size_t at = 0; at < suspects->size() && !job_.is_stopping();) {
      std::vector<Task<Status>> attempts;
      for (; at < suspects->size() && attempts.size() < options_.at_once; ++at) {
        attempts.push_back(Rebuild((*suspects)[at]));
      }
      for (Task<Status>& attempt : attempts) {
        const Status rebuilt = co_await attempt;
        env::KeepWorst(&worst, rebuilt);
      }
    }
  }
  if (worst.ok()) {
    done_ = !job_.is_stopping();
    co_return env::PassEnd::kFinished;
  }
  // Not all at the same time: each attempt may stop a primary.
  job_.set_pause(
      options_.retry_micros / 2 +
      static_cast<int64_t>(random_->Next() % static_cast<uint64_t>(options_.retry_micros)));
  co_return worst;
}

Task<void> Rebuilder::AskOne(env::NodeId home, pb::ListRequest request,
                             std::shared_ptr<Gathering> gathering) {
  auto listing = co_await ListAt(peers_, home, std::move(request), options_.call_timeout_micros);
  std::optional<Listing> told;
  if (listing.ok()) {
    told = std::move(*listing);
  }
  gathering->Add(home, std::move(told));
}

Task<Listings> Rebuilder::AskAll(pb::ListRequest request) {
  std::vector<env::NodeId> others = placement_->HomesOf(request.partition());
  std::erase(others, options_.self);
  if (others.empty()) {
    co_return Listings();
  }
  const auto gathering = std::make_shared<Gathering>(others.size(), scheduler_);
  for (const env::NodeId home : others) {
    tasks_.Start(AskOne(home, request, gathering));
  }
  (void)co_await gathering->all.Get();
  std::lock_guard lock(gathering->mutex);
  co_return std::move(gathering->listings);
}

void Rebuilder::Outrank(uint32_t partition, const Listings& others) {
  Standing& standing = standings_.at(partition);
  standing.epoch.reset();
  for (const auto& [home, listing] : others) {
    standing.outranked = std::max(standing.outranked, listing.promised.number);
  }
}

Task<Status> Rebuilder::TakeOverOne(uint32_t partition, Bytes pk, Epoch epoch, Epoch promised,
                                    Takeover plan) {
  if (options_.before_fetch) {
    KVFS_CO_RETURN_IF_ERROR(options_.before_fetch());
  }
  for (int attempt = 1;; ++attempt) {
    Status taken = co_await transfer_->Pull(pk, promised, plan.source, plan.from, plan.to);
    if (taken.ok() || attempt == kAttemptsAtPk || job_.is_stopping()) {
      co_return taken;
    }
    pb::ListRequest request = WholePartition(partition, epoch);
    request.set_only(pk);
    const Listings others = co_await AskAll(std::move(request));
    const Electorate electorate = placement_->ElectorateOf(partition);
    if (!KnowEverything(others, electorate, options_.self)) {
      co_return Status::Unavailable(
          "too few replicas are reachable to recover the partition; start the other nodes");
    }
    KVFS_CO_ASSIGN_OR_RETURN(const PkState own, store_->StateOf(pk));
    const auto again = PlanTakeover(pk, own, others, electorate, epoch);
    if (!again.ok()) {
      continue;  // a primary is at work, and is followed
    }
    if (!again->has_value()) {
      co_return Status::Ok();
    }
    plan = **again;
  }
}

Task<Result<Epoch>> Rebuilder::NewEpoch(uint32_t partition) {
  // Our own former ones may be among what we have forgotten; others have promised those that count.
  pb::ListRequest request;
  request.set_partition(partition);
  request.set_promised_only(true);
  const Listings others = co_await AskAll(std::move(request));
  if (!KnowEverything(others, placement_->ElectorateOf(partition), options_.self)) {
    co_return Status::Unavailable(
        "too few replicas are reachable to recover the partition; start the other nodes");
  }
  Outrank(partition, others);
  const uint64_t above = standings_.at(partition).outranked;
  co_return co_await store_->BeginRecovery(partition, options_.self, above);
}

Task<Status> Rebuilder::Rebuild(uint32_t partition) {
  const Electorate electorate = placement_->ElectorateOf(partition);
  if (!electorate.Includes(options_.self)) {
    // What is still here of what this node kept once counts for nobody.
    Status ended = co_await store_->EndRecovery(partition, {}, electorate.version);
    co_return ended;
  }
  Standing& standing = standings_.at(partition);
  if (!standing.epoch.has_value()) {
    KVFS_CO_ASSIGN_OR_RETURN(standing.epoch, co_await NewEpoch(partition));
  }
  const Epoch epoch = *standing.epoch;
  pb::ListRequest request = WholePartition(partition, epoch);
  const Listings others = co_await AskAll(std::move(request));
  if (!KnowEverything(others, electorate, options_.self)) {
    co_return Status::Unavailable(
        "too few replicas are reachable to recover the partition; start the other nodes");
  }
  Epoch promised = epoch;
  std::set<Bytes> pks;
  for (const auto& [home, listing] : others) {
    promised = std::max(promised, listing.promised);
    for (const auto& [pk, state] : listing.states) {
      pks.insert(pk);
    }
  }
  std::vector<std::pair<Bytes, Takeover>> plans;
  for (const Bytes& pk : pks) {
    KVFS_CO_ASSIGN_OR_RETURN(const PkState own, store_->StateOf(pk));
    const auto plan = PlanTakeover(pk, own, others, electorate, epoch);
    if (!plan.ok()) {
      Outrank(partition, others);
      co_return plan.status();
    }
    if (plan->has_value()) {
      plans.emplace_back(pk, **plan);
    }
  }
  const std::function<Task<Status>(size_t)> take_over = [&](size_t i) {
    const auto fetch = [&, i] {
      return TakeOverOne(partition, plans[i].first, epoch, promised, plans[i].second);
    };
    return options_.window == nullptr ? fetch() : options_.window->Run(fetch);
  };
  const Status taken = co_await env::ForEachConcurrently(plans.size(), kKeysAtOnce, take_over);
  KVFS_CO_RETURN_IF_ERROR(taken);
  if (placement_->Version() != electorate.version) {
    co_return Status::Unavailable("the cluster layout changed during the request");
  }
  standing.epoch.reset();  // a later recovery needs one of its own
  co_return co_await store_->EndRecovery(partition, promised, electorate.version);
}

}  // namespace kvfs::replication
