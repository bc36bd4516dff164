#include "kvcore/journal/sync/trunk_catch_up.h"

#include "kvcore/model/cluster_items.h"
#include "kvcore/replication/replica/rebuilder.h"

namespace kvfs::journal {
namespace {

constexpr size_t kConcurrentPartitions = 64;
constexpr int64_t kListMicros = 3'000'000;
constexpr int64_t kCatchUpKeyMicros = 30'000'000;

Task<Status> CatchUpPartition(const Shared* shared, TrunkFeeder* feeder, uint32_t partition) {
  const auto serving = co_await shared->replica->Promised(partition);
  KVFS_CO_RETURN_IF_ERROR(serving.status());
  const replication::Electorate electorate = shared->members->placement()->ElectorateOf(partition);
  std::set<env::NodeId> heard{shared->self()};
  const auto is_heard = [&](env::NodeId node) { return heard.contains(node); };
  std::map<Bytes, replication::PkState> latest;
  for (const env::NodeId node : electorate.homes) {
    if (is_heard(node) || electorate.HasMajority(is_heard)) {
      continue;
    }
    replication::pb::ListRequest request;
    request.set_partition(partition);
    const auto listing =
        co_await replication::ListAt(shared->peers, node, std::move(request), kListMicros);
    if (listing.ok() && !listing->suspect) {
      heard.insert(node);
      for (const auto& [pk, state] : listing->states) {
        latest[pk] = std::max(latest[pk], state);
      }
    }
  }
  if (!electorate.HasMajority(is_heard)) {
    co_return NoMajorityError();
  }
  for (const auto& entry : latest) {
    const auto own = shared->replica->StateOf(entry.first);
    if (own.ok() && *own >= entry.second) {
      continue;
    }
    // The listed state may never be decided, so the target is what a quorum read returns.
    const Status is_here = co_await CatchUpTrunkKey(shared, feeder, entry.first);
    KVFS_CO_RETURN_IF_ERROR(is_here);
  }
  co_return Status::Ok();
}

}  // namespace

Task<Status> CatchUpTrunkKey(const Shared* shared, TrunkFeeder* feeder, Bytes pk) {
  replication::pb::ReadRequest read;
  read.set_pk(pk);
  KVFS_CO_ASSIGN_OR_RETURN(const auto decided,
                           co_await shared->coordinator->Query(
                               std::move(read), env::Deadline(shared->clock, kListMicros)));
  const std::function<bool(const KeyView&)> is_current = [&](const KeyView& view) {
    return view.state() >= replication::FromProto(decided.state());
  };
  co_return co_await feeder->AwaitLocalTrunk(pk, is_current, shared->Now() + kCatchUpKeyMicros);
}

Task<Status> CatchUpTrunk(const Shared* shared, TrunkFeeder* feeder) {
  if (shared->journal->tree() != nullptr) {  // then only the cluster's settings are read from it
    co_return co_await CatchUpTrunkKey(shared, feeder, replication::kClusterPk);
  }
  const std::function<Task<Status>(size_t)> catch_up = [shared, feeder](size_t partition) {
    return CatchUpPartition(shared, feeder, static_cast<uint32_t>(partition));
  };
  co_return co_await ForEachConcurrently(shared->members->partition_count(), kConcurrentPartitions,
                                         catch_up);
}

}  // namespace kvfs::journal
