#include "kvcore/chunks/replica/chunk_hints.h"

#include <algorithm>
#include <utility>

#include "kvcore/model/keys.h"

namespace kvfs::replication {

namespace {
constexpr size_t kAtOnce = 64;
}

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
  KVFS_CO_RETURN_IF_ERROR(worst);
  co_return env::WorkedIf(!asked.empty());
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
