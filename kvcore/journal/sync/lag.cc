#include "kvcore/journal/sync/lag.h"

#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/log/record_cursor.h"
#include "kvcore/model/pk_items.h"

namespace kvfs::journal {
namespace {

// Records that are deleted meanwhile only make the result less precise.
Lag LagBetween(replication::LocalStore* store, const Frontier& own, const Frontier& peer) {
  Lag lag;
  lag.changes = Distance(own, peer);
  for (const auto& [actor, last] : Ahead(own, peer)) {
    const uint64_t held = CountOf(peer, actor);
    const auto newest = ReadRecord(store, {actor, last});
    const auto oldest = ReadRecord(store, {actor, held + 1});
    if (!newest.ok() || !oldest.ok()) {
      continue;
    }
    lag.bytes += newest->total_bytes() - oldest->total_bytes() + oldest->bytes();
    const int64_t millis = versioning::MillisOf(oldest->time());
    lag.since_millis = lag.since_millis == 0 ? millis : std::min(lag.since_millis, millis);
  }
  return lag;
}

}  // namespace

std::vector<PeerLag> MeasureLag(const Shared& shared) {
  const Journal::Extent extent = shared.journal->extent();
  const auto members = shared.members->Get();
  std::vector<PeerLag> lags;
  for (const env::NodeId node : members->electorate.homes) {
    if (node == shared.self()) {
      continue;
    }
    Frontier durable = shared.progress->OfPeer(node, Stage::kDurable);
    JoinInto(&durable, extent.floor);
    lags.push_back({.node = node,
                    .is_reachable = shared.progress->IsReachable(node),
                    .behind = LagBetween(shared.journal->store(), extent.applied, durable),
                    .ahead = Distance(durable, extent.applied)});
  }
  return lags;
}

Status SavePeerProgress(const Shared& shared) {
  replication::LocalStore* const store = shared.journal->store();
  const Frontier floor = shared.journal->extent().floor;
  const auto members = shared.members->Get();
  std::vector<replication::StoreWrite> writes;
  for (const env::NodeId node : members->electorate.homes) {
    const Bytes key = NumberKey(Table::kPeer, node);
    const Frontier durable = Ahead(shared.progress->OfPeer(node, Stage::kDurable), floor);
    KVFS_ASSIGN_OR_RETURN(const Frontier saved, ReadFrontier(store, key));
    if (saved != durable) {
      writes.push_back(replication::WriteOf(key, replication::EncodeCounts(durable)));
    }
  }
  return store->Apply(std::move(writes), {}).status();
}

Status LoadPeerProgress(const Shared& shared) {
  const auto members = shared.members->Get();
  for (const env::NodeId node : members->electorate.homes) {
    KVFS_ASSIGN_OR_RETURN(Frontier saved,
                          ReadFrontier(shared.journal->store(), NumberKey(Table::kPeer, node)));
    shared.progress->Remember(node, std::move(saved));
  }
  return Status::Ok();
}

}  // namespace kvfs::journal
