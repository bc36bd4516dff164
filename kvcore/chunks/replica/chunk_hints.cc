#include "kvcore/chunks/replica/chunk_hints.h"

#include <algorithm>
#include <utility>

#include "kvcore/chunks/replica/chunk_repair.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"

namespace kvfs::replication {

namespace {
constexpr size_t kAtOnce = 64;
constexpr uint32_t kChunksPerComparison = 1000;
// While one replica is away, a partition keeps its hint, and the others are compared this seldom.
constexpr uint64_t kWalksPerPartialComparison = 600;

// Returns the last chunk that both pages cover, or nullopt if both reach the partition's end.
Result<std::optional<ChunkId>> EndOfCommonPage(const pb::ListChunksReply& own,
                                               const pb::ListChunksReply& theirs) {
  std::optional<ChunkId> end;
  for (const pb::ListChunksReply* const page : {&own, &theirs}) {
    if (page->more() && !page->chunks().empty()) {
      KVFS_ASSIGN_OR_RETURN(const ChunkId last, ChunkIdOf(page->chunks().rbegin()->id()));
      end = std::min(end.value_or(last), last);
    }
  }
  return end;
}

}  // namespace

env::BackgroundJob::Spec ChunkHints::JobSpec() {
  return {.kind = {"chunk-handoff", "hand content over to its replicas"},
          .pass = [this] { return HandOver(); },
          .pause_micros = options_.every_micros};
}

Task<env::PassResult> ChunkHints::HandOver() {
  ChunkId after{};
  std::set<env::NodeId> away;
  std::set<env::NodeId> asked;
  uint64_t latest = 0;
  Status worst;
  while (!job_.is_stopping()) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto hints, home_->Hints(after, kAtOnce));
    if (hints.empty()) {
      break;
    }
    after = hints.back().id;
    for (const ChunkHome::Hint& hint : hints) {
      latest = std::max(latest, hint.number);
      const bool is_given = co_await Give(hint, &away, &asked, &worst);
      if (is_given) {
        Status forgotten = co_await home_->ForgetHint(hint);
        KVFS_CO_RETURN_IF_ERROR(forgotten);
      }
    }
  }
  for (const env::NodeId home : asked) {
    if (!away.contains(home)) {
      given_[home] = latest;
    }
  }
  const bool has_compared = co_await GivePartitions(&away, &worst);
  KVFS_CO_RETURN_IF_ERROR(worst);
  co_return env::WorkedIf(!asked.empty() || has_compared);
}

Task<bool> ChunkHints::GivePartitions(std::set<env::NodeId>* away, Status* worst) {
  const auto hints = home_->PartitionHints();
  if (!hints.ok()) {
    env::KeepWorst(worst, hints.status());
    co_return false;
  }
  const bool compares_partly = ++walks_ % kWalksPerPartialComparison == 0;
  bool has_compared = false;
  for (const ChunkHome::PartitionHint& hint : *hints) {
    const uint64_t version = placement_->Version();
    std::vector<env::NodeId> replicas = placement_->ChunkElectorateOf(hint.partition).homes;
    std::erase(replicas, options_.self);
    const auto is_away = [away](env::NodeId replica) { return away->contains(replica); };
    bool is_given = std::erase_if(replicas, is_away) == 0;
    if (!is_given && !compares_partly) {
      continue;
    }
    for (const env::NodeId replica : replicas) {
      has_compared = true;
      const Status given = co_await GivePartition(hint.partition, replica);
      if (!given.ok()) {
        env::KeepWorst(worst, given.Annotate("node " + std::to_string(replica)));
        away->insert(replica);
        is_given = false;
      }
    }
    if (is_given && placement_->Version() == version) {
      const Status forgotten = co_await home_->ForgetPartitionHint(hint);
      env::KeepWorst(worst, forgotten);
    }
  }
  co_return has_compared;
}

Task<Status> ChunkHints::GivePartition(uint32_t partition, env::NodeId replica) {
  pb::ListChunksRequest request;
  request.set_partition(partition);
  request.set_limit(kChunksPerComparison);
  ChunkId highest;
  highest.fill(static_cast<ChunkId::value_type>(0xff));
  std::optional<ChunkId> after;
  while (!job_.is_stopping()) {
    Bytes body = request.SerializeAsString();
    const auto answer =
        co_await peers_->Call(replica, Method::kListChunks, std::move(body), options_.call_micros);
    KVFS_CO_RETURN_IF_ERROR(answer.status());
    pb::ListChunksReply theirs;
    if (!theirs.ParseFromString(*answer)) {
      co_return Status::InvalidArgument("invalid reply from a peer: cannot be parsed");
    }
    std::vector<pb::ListChunksReply> own(1);
    KVFS_CO_ASSIGN_OR_RETURN(own[0], home_->List(request, options_.partition_bits));
    KVFS_CO_ASSIGN_OR_RETURN(const auto end, EndOfCommonPage(own[0], theirs));
    if (end.has_value() && end <= after) {
      co_return Status::InvalidArgument("invalid reply from a peer: unrequested page");
    }
    const MissedChunks lacked = FindMissed(own, theirs, 1, end.value_or(highest));
    for (auto chunk = lacked.begin(); chunk != lacked.end() && !job_.is_stopping(); ++chunk) {
      auto puts = home_->PutsOf(chunk->first);
      const Code code = puts.status().code();
      if (code == Code::kNotFound || code == Code::kCorruption) {
        continue;  // the scrubber reports it, and it must not hold back the other chunks
      }
      KVFS_CO_RETURN_IF_ERROR(puts.status());
      const Status given = co_await GiveChunk(peers_, replica, std::move(*puts), /*sync=*/false,
                                              options_.call_micros);
      KVFS_CO_RETURN_IF_ERROR(given);
    }
    if (!end.has_value() && !job_.is_stopping()) {
      co_return Status::Ok();
    }
    after = end.value_or(highest);
    request.set_after(Bytes(AsBytes(*after)));
  }
  co_return Status::Unavailable("the node is stopping");
}

Task<bool> ChunkHints::Give(ChunkHome::Hint hint, std::set<env::NodeId>* away,
                            std::set<env::NodeId>* asked, Status* worst) {
  std::vector<env::NodeId> homes =
      placement_->ChunkElectorateOf(PartitionOf(PlaceOf(hint.id), options_.partition_bits)).homes;
  const bool is_fallback = std::erase(homes, options_.self) == 0;
  bool is_given = std::erase_if(homes, [&](env::NodeId home) { return away->contains(home); }) == 0;
  if (!is_given) {
    std::erase_if(homes, [&](env::NodeId home) { return hint.number <= given_[home]; });
  }
  if (homes.empty()) {
    co_return is_given;
  }
  const auto puts = home_->PutsOf(hint.id);
  if (!puts.ok()) {
    env::KeepWorst(worst, puts.status());
    co_return false;
  }
  for (const env::NodeId home : homes) {
    asked->insert(home);
    // The copy of a fallback goes, and may be the only one on a disk.
    const Status taken =
        co_await GiveChunk(peers_, home, *puts, /*sync=*/is_fallback, options_.call_micros);
    if (!taken.ok()) {
      env::KeepWorst(worst, taken.Annotate("node " + std::to_string(home)));
      away->insert(home);
      is_given = false;
    }
  }
  co_return is_given;
}

Task<Status> GiveChunk(Peers* peers, env::NodeId home, std::vector<pb::PutChunkRequest> puts,
                       bool sync, int64_t call_micros) {
  for (pb::PutChunkRequest& put : puts) {
    put.set_sync(sync);
    Bytes body = put.SerializeAsString();
    const auto answer = co_await peers->Call(home, Method::kPutChunk, std::move(body), call_micros);
    KVFS_CO_RETURN_IF_ERROR(answer.status());
    pb::PutChunkReply reply;
    if (!reply.ParseFromString(*answer) || !reply.stored()) {
      co_return Status::Unavailable("the replica did not store the chunk");
    }
  }
  co_return Status::Ok();
}

}  // namespace kvfs::replication
