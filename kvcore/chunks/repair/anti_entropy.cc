#include "kvcore/chunks/repair/anti_entropy.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include "kvcore/env/concurrently.h"
#include "kvcore/model/keys.h"

namespace kvfs::antientropy {
namespace {

constexpr ptrdiff_t kPlacesPerBatch = 128;
constexpr int64_t kAwaitJournalMicros = 30'000'000;
constexpr int64_t kJournalPollMicros = 250'000;

std::vector<uint16_t> PlacesOf(const Differences& differences) {
  std::set<uint16_t> places;
  for (const Bytes& pk : differences.keys) {
    places.insert(replication::PlaceOf(pk));
  }
  for (const replication::ChunkId& id : differences.chunks) {
    places.insert(replication::PlaceOf(id));
  }
  return {places.begin(), places.end()};
}

}  // namespace

Bytes MayLackChunksKey() { return replication::NodeLocalKey("new-store"); }

env::BackgroundJob::Spec AntiEntropy::JobSpec() {
  return {.kind = {"anti-entropy", "repair replicas"},
          .pass = [this] { return RunPass(); },
          .pause_micros = options_.first_micros,
          .idle_micros =
              [this] { return has_healed_ ? env::BackOff(options_.jobs) : options_.idle_micros; }};
}

Task<env::PassResult> AntiEntropy::RunPass() {
  const replication::Electorate before = parts_.placement->ElectorateOf(0);
  Round round = co_await CompareNow();
  // Else partitions were left out.
  const bool was_of_all = before.sets.size() == 1 && before.version == parts_.placement->Version();
  job_.set_pause(round.IsCalm() ? options_.interval_micros : options_.again_micros);
  const auto may_lack = parts_.store->Contains(MayLackChunksKey());
  if (round.IsCalm() && was_of_all && !job_.is_stopping() && may_lack.ok() && *may_lack) {
    std::vector<replication::StoreWrite> writes(1);
    writes[0].kind = replication::StoreWrite::Kind::kDelete;
    writes[0].key = MayLackChunksKey();
    env::KeepWorst(&round.error, parts_.store->Apply(std::move(writes), {}).status());
  }
  has_healed_ = round.healed > 0;
  co_return env::CheckedUnless(round.error);
}

Task<AntiEntropy::Round> AntiEntropy::CompareNow() {
  const auto guard = co_await comparing_.Lock();
  const Round round = co_await RunRound();
  CountRound(round);
  co_return round;
}

void AntiEntropy::CountRound(const Round& round) {
  const std::lock_guard lock(mutex_);
  ++counts_.rounds;
  counts_.healed += round.healed;
  counts_.failed += round.failed;
  counts_.unheard += round.unheard;
  if (round.IsCalm() && !job_.is_stopping()) {
    ++counts_.calm_rounds;
    counts_.last_calm_micros = parts_.clock->MonotonicMicros();
  }
}

AntiEntropy::Progress AntiEntropy::GetProgress() const {
  const std::lock_guard lock(mutex_);
  return progress_;
}

RefillMeter::Estimate AntiEntropy::GetRefill() const {
  const Result<bool> may_lack = parts_.store->Contains(MayLackChunksKey());
  const std::lock_guard lock(mutex_);
  return may_lack.ok() && !*may_lack ? RefillMeter::Estimate()
                                     : refill_.Get(parts_.clock->MonotonicMicros());
}

void AntiEntropy::NoteProgress(Step step, size_t done, size_t found, const Round& round) {
  const double of_step = found == 0 ? 0 : static_cast<double>(done) / static_cast<double>(found);
  const std::lock_guard lock(mutex_);
  progress_ = {(static_cast<double>(step.number) + of_step) / static_cast<double>(step.of), round};
}

AntiEntropy::Counts AntiEntropy::GetCounts() const {
  const std::lock_guard lock(mutex_);
  return counts_;
}

std::map<env::NodeId, std::vector<uint32_t>> AntiEntropy::Shared(Tree tree) const {
  std::map<env::NodeId, std::vector<uint32_t>> shared;
  for (uint32_t partition = 0; partition >> options_.partition_bits == 0; ++partition) {
    const auto electorate = tree == Tree::kKeys ? parts_.placement->ElectorateOf(partition)
                                                : parts_.placement->ChunkElectorateOf(partition);
    // The new homes of one that moves fetch what they need.
    const bool moves =
        !std::ranges::is_permutation(electorate.sets.front(), electorate.sets.back());
    const auto takes_part = [&](env::NodeId node) {
      return tree == Tree::kKeys || !options_.is_thin || !options_.is_thin(node);
    };
    if (!electorate.Includes(options_.self) || moves || !takes_part(options_.self)) {
      continue;
    }
    for (const env::NodeId home : electorate.homes) {
      if (home != options_.self && takes_part(home)) {
        shared[home].push_back(partition);
      }
    }
  }
  return shared;
}

Task<AntiEntropy::Round> AntiEntropy::RunRound() {
  Round round;
  const auto shared = Shared(Tree::kKeys);
  const auto shared_chunks = Shared(Tree::kChunks);
  std::set<uint32_t> with_chunks;
  for (const auto& [peer, partitions] : shared_chunks) {
    with_chunks.insert(partitions.begin(), partitions.end());
  }
  {
    const std::lock_guard lock(mutex_);
    refill_.BeginRound(with_chunks.size());
  }
  Step step{.number = 0, .of = 2 * shared.size()};
  for (const auto& [peer, partitions] : shared) {
    const Status keys = co_await CompareTree(peer, Tree::kKeys, &partitions, step, &round);
    ++step.number;
    Status chunks = keys;
    if (keys.ok() && shared_chunks.contains(peer)) {
      chunks = co_await CompareTree(peer, Tree::kChunks, &shared_chunks.at(peer), step, &round);
    }
    ++step.number;
    round.unheard += chunks.ok() ? 0 : 1;
    if (!chunks.ok() && !env::IsUnanswered(chunks)) {
      env::KeepWorst(&round.error, chunks.Annotate("comparing with node " + std::to_string(peer)));
    }
    if (job_.is_stopping()) {
      break;
    }
  }
  co_return round;
}

Task<void> AntiEntropy::CopyInBulk(const std::set<replication::ChunkId>* chunks, Step step,
                                   Round* round) {
  constexpr size_t kPartitionsAtOnce = 32;
  std::vector<uint32_t> partitions;
  for (const replication::ChunkId& id : *chunks) {
    const uint32_t partition =
        replication::PartitionOf(replication::PlaceOf(id), options_.partition_bits);
    if (partitions.empty() || partitions.back() != partition) {
      partitions.push_back(partition);
    }
  }
  const uint64_t version = parts_.placement->Version();
  std::mutex counting;
  size_t done = 0;
  replication::ChunkCopy::Order order{.only = chunks};
  order.on_batch = [&](uint64_t copied, uint64_t /*bytes*/) -> Task<Status> {
    const std::lock_guard lock(counting);
    round->healed += copied;
    {
      const std::lock_guard metering(mutex_);
      refill_.NoteFetched(copied);
    }
    NoteProgress(step, done += copied, chunks->size(), *round);
    co_return job_.is_stopping() || parts_.placement->Version() != version
        ? Status::Unavailable("the copy was interrupted")
        : Status::Ok();
  };
  const std::function<Task<Status>(size_t)> copy = [&](size_t i) {
    replication::ChunkCopy::Order one = order;
    one.partition = partitions[i];
    return parts_.bulk->Run(std::move(one));
  };
  const Status copied =
      co_await env::ForEachConcurrently(partitions.size(), kPartitionsAtOnce, copy);
  round->failed += copied.ok() ? 0 : 1;
  env::KeepWorst(&round->error, copied);
}

Task<Status> AntiEntropy::CompareTree(env::NodeId peer, Tree tree,
                                      const std::vector<uint32_t>* partitions, Step step,
                                      Round* round) {
  NoteProgress(step, 0, 0, *round);
  Exchange exchange(options_.exchange, parts_.store, parts_.service, parts_.peers);
  KVFS_CO_ASSIGN_OR_RETURN(
      const Differences first,
      co_await exchange.Compare(peer, tree, *partitions, options_.partition_bits));
  if (tree == Tree::kChunks) {
    const std::lock_guard lock(mutex_);
    refill_.NoteMissing(first.chunks.size(), *partitions, parts_.clock->MonotonicMicros());
  }
  const std::vector<uint16_t> places = PlacesOf(first);
  if (places.empty()) {
    co_return Status::Ok();
  }
  const bool goes_on = co_await job_.Sleep(options_.settle_micros);
  if (!goes_on) {
    co_return Status::Unavailable("the node is stopping");
  }
  KVFS_CO_ASSIGN_OR_RETURN(const bool may_lack, parts_.store->Contains(MayLackChunksKey()));
  const auto takes = may_lack ? replication::Takes::kAny : replication::Takes::kMajority;
  if (may_lack && places.size() > kPlacesPerBatch && tree == Tree::kChunks) {
    const size_t before = round->failed;
    co_await CopyInBulk(&first.chunks, step, round);
    if (round->failed == before && round->healed > 0) {
      co_return Status::Ok();  // the next round follows soon
    }
  }
  for (int64_t waited = 0; waited < kAwaitJournalMicros && tree == Tree::kChunks &&
                           !job_.is_stopping() && options_.is_receiving && options_.is_receiving();
       waited += kJournalPollMicros) {
    (void)co_await job_.Sleep(kJournalPollMicros);
  }
  size_t tried = 0;
  const auto may_try = [&] {
    NoteProgress(step, tried, first.keys.size() + first.chunks.size(), *round);
    return !job_.is_stopping() && ++tried <= options_.most_heals;
  };
  // Each repair takes round trips, and meanwhile a lagging replica receives the rest by itself. So
  // the second comparison of a batch comes just before its repairs.
  for (auto at = places.begin();
       at != places.end() && !job_.is_stopping() && tried <= options_.most_heals;) {
    const auto end = at + std::min(kPlacesPerBatch, places.end() - at);
    std::vector<uint16_t> batch(std::exchange(at, end), end);
    KVFS_CO_ASSIGN_OR_RETURN(const Differences again,
                             co_await exchange.ComparePlaces(peer, tree, std::move(batch)));
    for (const Bytes& pk : again.keys) {
      if (first.keys.contains(pk) && may_try()) {
        const bool is_healed = co_await parts_.coordinator->Repair(pk, options_.heal_micros);
        ++(is_healed ? round->healed : round->failed);
        if (!is_healed) {
          env::KeepWorst(&round->error,
                         Status::Unavailable("a key that differs on node " + std::to_string(peer) +
                                             " could not be brought up to date on all replicas"));
        }
      }
    }
    for (const replication::ChunkId& id : again.chunks) {
      if (first.chunks.contains(id) && may_try()) {
        const auto healed = co_await parts_.chunks->RepairChunk(id, takes);
        round->healed += healed.ok() && *healed ? 1 : 0;
        round->failed += healed.ok() ? 0 : 1;
        env::KeepWorst(&round->error, healed.status());
        const std::lock_guard lock(mutex_);
        refill_.NoteFetched(healed.ok() ? 1 : 0);
      }
    }
  }
  co_return Status::Ok();
}

}  // namespace kvfs::antientropy
