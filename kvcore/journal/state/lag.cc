#include "kvcore/journal/state/lag.h"

#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/log/record_cursor.h"
#include "kvcore/journal/state/space_balance.h"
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

// Estimates the size of the records that the peer lacks, without their chunks, from a sample.
uint64_t RecordBytes(replication::LocalStore* store, const Frontier& own, const Frontier& peer) {
  constexpr uint64_t kSampledRecords = 256;
  const uint64_t step = (Distance(own, peer) / kSampledRecords) | 1;  // never 0
  uint64_t bytes = 0;
  for (const auto& [actor, last] : Ahead(own, peer)) {
    for (uint64_t counter = CountOf(peer, actor) + 1; counter <= last; counter += step) {
      const auto size = store->SizeOf(RecordKey({actor, counter}));
      bytes += size.ok() ? size->raw_bytes * std::min(step, last - counter + 1) : 0;
    }
  }
  return bytes;
}

// A transfer's rate is its mean over this time.
constexpr int64_t kTransferWindowMicros = 10'000'000;

// No node has the id 0.
Bytes SeenKey() { return NumberKey(Table::kPeer, 0); }

}  // namespace

// Every member has what is settled, unless that was settled while the member was removed.
Frontier LagMeter::HeldBy(env::NodeId node, const Frontier& floor) const {
  Frontier durable = shared_.progress->OfPeer(node, Stage::kDurable);
  const bool has_reported =
      shared_.progress->IsReachable(node) && shared_.progress->ActorOf(node) != 0;
  if (const auto stored = shared_.progress->StoredBy(node); stored.has_value() && !has_reported) {
    JoinInto(&durable, stored->durable);
  }
  const std::lock_guard lock(removed_mutex_);
  if (!has_reported && !were_removed_.contains(node)) {
    JoinInto(&durable, floor);
  }
  return durable;
}

void LagMeter::FollowRemovals(const Frontier& floor) {
  const auto members = shared_.members->Get();
  const std::lock_guard lock(removed_mutex_);
  std::erase_if(were_removed_,
                [&](env::NodeId node) { return shared_.progress->Holds(node, floor); });
  for (const auto& [node, millis] : members->roster.removed) {
    were_removed_.insert(node);
  }
}

LagMeter::ChunkCounts LagMeter::CountChunks(env::NodeId node) const {
  using replication::TransferDirection;
  const replication::TransferMeter& meter = *shared_.chunks->transfers();
  return {.micros = shared_.Now(),
          .sent = meter.Read(node, TransferDirection::kSending).chunks,
          .received = meter.Read(node, TransferDirection::kReceiving).chunks};
}

std::optional<Transfer> LagMeter::TransferOf(const PeerLag& lag, const Peer& peer) const {
  using replication::TransferDirection;
  if (!lag.is_reachable || peer.chunk_counts.empty()) {
    return std::nullopt;
  }
  const ChunkCounts now = CountChunks(lag.node);
  const bool is_sending = lag.behind.changes > 0 && now.sent > peer.chunk_counts.front().sent;
  const auto count = is_sending ? &ChunkCounts::sent : &ChunkCounts::received;
  // The last sample before the first chunk, so that the quiet before it does not lower the rate.
  ChunkCounts start = peer.chunk_counts.front();
  for (const ChunkCounts& sample : peer.chunk_counts) {
    if (sample.*count == start.*count) {
      start = sample;
    }
  }
  if (now.*count == start.*count || (!is_sending && lag.ahead == 0)) {
    return std::nullopt;
  }
  const auto direction = is_sending ? TransferDirection::kSending : TransferDirection::kReceiving;
  const double seconds = std::max(static_cast<double>(now.micros - start.micros) / 1e6, 1.0);
  return Transfer{.direction = direction,
                  .latest = shared_.chunks->transfers()->Read(lag.node, direction).latest,
                  .chunks_per_second = static_cast<double>(now.*count - start.*count) / seconds};
}

std::vector<PeerLag> LagMeter::Measure() const {
  const Journal::Extent extent = shared_.journal->extent();
  const auto members = shared_.members->Get();
  std::vector<PeerLag> lags;
  for (const env::NodeId node : members->Receivers()) {
    if (node == shared_.self()) {
      continue;
    }
    const Frontier held = HeldBy(node, extent.floor);
    PeerLag lag{.node = node,
                .is_reachable = shared_.progress->IsReachable(node),
                .behind = LagBetween(shared_.journal->store(), extent.applied, held),
                .ahead = members->IsReadOnly(node) ? 0 : Distance(held, extent.applied),
                .last_seen_millis = shared_.progress->LastReportOf(node)};
    if (const auto stored = shared_.progress->StoredBy(node); stored && !lag.is_reachable) {
      lag.last_seen_millis = std::max(lag.last_seen_millis, stored->millis);
    }
    if (!lag.is_reachable && lag.behind.changes > 0) {
      const Result<uint64_t> queued = QueuedDropBytes(shared_.journal->store());
      lag.held_bytes =
          RecordBytes(shared_.journal->store(), extent.applied, held) + (queued.ok() ? *queued : 0);
    }
    const std::lock_guard lock(mutex_);
    if (const auto known = peers_.find(node); known != peers_.end()) {
      lag.last_seen_millis = std::max(lag.last_seen_millis, known->second.saved_seen_millis);
      lag.transfer = TransferOf(lag, known->second);
      if (const auto& samples = known->second.samples; samples.size() > 1) {
        const int64_t millis = (samples.back().micros - samples.front().micros) / 1000;
        lag.bytes_per_second = (samples.back().received_bytes - samples.front().received_bytes) *
                               1000 / std::max<int64_t>(millis, 1);
      }
    }
    lags.push_back(lag);
  }
  return lags;
}

// Measures against the earlier target, so that new writes do not hide what the peer has received.
void LagMeter::AddSample(env::NodeId node, const Journal::Extent& extent, Peer* peer) const {
  constexpr size_t kMaxSamples = 60;  // one record can take many seconds on a slow link
  const Frontier held = HeldBy(node, extent.floor);
  if (node == shared_.self() || !shared_.progress->IsReachable(node) ||
      CoversAll(held, extent.applied)) {
    peer->samples.clear();
    return;
  }
  replication::LocalStore* const store = shared_.journal->store();
  Sample sample{.micros = shared_.Now()};
  if (!peer->samples.empty()) {
    const uint64_t left = std::min(peer->lacked_bytes, LagBetween(store, peer->target, held).bytes);
    sample.received_bytes = peer->samples.back().received_bytes + peer->lacked_bytes - left;
  }
  if (peer->samples.size() == kMaxSamples) {
    peer->samples.pop_front();
  }
  peer->samples.push_back(sample);
  peer->target = extent.applied;
  peer->lacked_bytes = LagBetween(store, extent.applied, held).bytes;
}

Status LagMeter::Update() {
  constexpr int64_t kSaveSeenMillis = 3'600'000;  // while the peer stays; a crash loses that much
  replication::LocalStore* const store = shared_.journal->store();
  const Journal::Extent extent = shared_.journal->extent();
  const auto members = shared_.members->Get();
  FollowRemovals(extent.floor);
  std::vector<replication::StoreWrite> writes;
  Counts seen_by_node;
  bool has_news = false;
  for (const env::NodeId node : members->Receivers()) {
    const Bytes key = NumberKey(Table::kPeer, node);
    const Counts durable = Ahead(shared_.progress->OfPeer(node, Stage::kDurable), extent.floor);
    KVFS_ASSIGN_OR_RETURN(const Counts saved, ReadFrontier(store, key));
    if (saved != durable) {
      writes.push_back(replication::WriteOf(key, replication::EncodeCounts(durable)));
    }
    const int64_t seen = shared_.progress->LastReportOf(node);
    const bool stays = shared_.progress->IsReachable(node) && !shared_.is_closing();
    const std::lock_guard lock(mutex_);
    Peer& peer = peers_[node];
    AddSample(node, extent, &peer);
    peer.chunk_counts.push_back(CountChunks(node));
    while (peer.chunk_counts.back().micros - peer.chunk_counts.front().micros >
           kTransferWindowMicros) {
      peer.chunk_counts.pop_front();
    }
    if (seen > peer.saved_seen_millis + (stays ? kSaveSeenMillis : 0)) {
      peer.saved_seen_millis = seen;
      has_news = true;
    }
    if (peer.saved_seen_millis > 0) {
      seen_by_node[node] = peer.saved_seen_millis;
    }
  }
  if (has_news) {
    writes.push_back(replication::WriteOf(SeenKey(), replication::EncodeCounts(seen_by_node)));
  }
  return store->Apply(std::move(writes), {}).status();
}

Status LagMeter::Load() {
  replication::LocalStore* const store = shared_.journal->store();
  const auto members = shared_.members->Get();
  for (const env::NodeId node : members->Receivers()) {
    KVFS_ASSIGN_OR_RETURN(Frontier saved, ReadFrontier(store, NumberKey(Table::kPeer, node)));
    shared_.progress->Remember(node, std::move(saved));
  }
  FollowRemovals(shared_.journal->extent().floor);
  KVFS_ASSIGN_OR_RETURN(const auto seen_by_node, ReadFrontier(store, SeenKey()));
  const std::lock_guard lock(mutex_);
  for (const auto& [node, millis] : seen_by_node) {
    peers_[node].saved_seen_millis = static_cast<int64_t>(millis);
  }
  return Status::Ok();
}

}  // namespace kvfs::journal
