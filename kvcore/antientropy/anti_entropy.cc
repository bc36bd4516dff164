#include "kvcore/antientropy/anti_entropy.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "kvcore/model/keys.h"

namespace kvfs::antientropy {
namespace {

template <typename Thing>
std::set<Thing> InBoth(const std::set<Thing>& first, const std::set<Thing>& again) {
  std::set<Thing> both;
  std::set_intersection(first.begin(), first.end(), again.begin(), again.end(),
                        std::inserter(both, both.end()));
  return both;
}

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

Task<void> AntiEntropy::Close() {
  closing_.Set();
  co_await tasks_.Drain();
}

Task<void> AntiEntropy::Run() {
  int64_t pause = options_.first_micros;
  while (true) {
    const bool goes_on = co_await env::SleepUnless(parts_.scheduler, pause, &closing_);
    if (!goes_on) {
      co_return;
    }
    const replication::Electorate before = parts_.placement->ElectorateOf(0);
    const Round round = co_await CompareNow();
    // Else partitions were left out.
    const bool was_of_all =
        before.sets.size() == 1 && before.version == parts_.placement->Version();
    pause = round.IsCalm() ? options_.interval_micros : options_.again_micros;
    const auto may_lack = parts_.store->Contains(MayLackChunksKey());
    if (round.IsCalm() && was_of_all && !closing_ && may_lack.ok() && *may_lack) {
      std::vector<replication::StoreWrite> writes(1);
      writes[0].kind = replication::StoreWrite::Kind::kDelete;
      writes[0].key = MayLackChunksKey();
      (void)parts_.store->Apply(std::move(writes), {}).ok();  // else the next time
    }
  }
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
  if (round.IsCalm() && !closing_) {
    ++counts_.calm_rounds;
    counts_.last_calm_micros = parts_.clock->MonotonicMicros();
  }
}

AntiEntropy::Progress AntiEntropy::GetProgress() const {
  const std::lock_guard lock(mutex_);
  return progress_;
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

std::map<env::NodeId, std::vector<uint32_t>> AntiEntropy::Shared() const {
  std::map<env::NodeId, std::vector<uint32_t>> shared;
  for (uint32_t partition = 0; partition >> options_.partition_bits == 0; ++partition) {
    const auto electorate = parts_.placement->ElectorateOf(partition);
    // The new homes of one that moves fetch what they need.
    const bool moves =
        !std::ranges::is_permutation(electorate.sets.front(), electorate.sets.back());
    if (!electorate.Includes(options_.self) || moves) {
      continue;
    }
    for (const env::NodeId home : electorate.homes) {
      if (home != options_.self) {
        shared[home].push_back(partition);
      }
    }
  }
  return shared;
}

Task<AntiEntropy::Round> AntiEntropy::RunRound() {
  Round round;
  const auto shared = Shared();
  Step step{.number = 0, .of = 2 * shared.size()};
  for (const auto& [peer, partitions] : shared) {
    const Status keys = co_await CompareKeys(peer, &partitions, step, &round);
    ++step.number;
    Status chunks = keys;
    if (keys.ok()) {
      chunks = co_await CompareChunks(peer, &partitions, step, &round);
    }
    ++step.number;
    round.unheard += chunks.ok() ? 0 : 1;
    if (closing_) {
      break;
    }
  }
  co_return round;
}

Task<Result<Differences>> AntiEntropy::CompareTwice(env::NodeId peer, Tree tree,
                                                    const std::vector<uint32_t>* partitions) {
  Exchange exchange(options_.exchange, parts_.store, parts_.service, parts_.peers);
  KVFS_CO_ASSIGN_OR_RETURN(Differences first, co_await exchange.Compare(peer, tree, *partitions,
                                                                        options_.partition_bits));
  if (first.keys.empty() && first.chunks.empty()) {
    co_return first;
  }
  const bool goes_on =
      co_await env::SleepUnless(parts_.scheduler, options_.settle_micros, &closing_);
  if (!goes_on) {
    co_return Status::Unavailable("the node is stopping");
  }
  KVFS_CO_ASSIGN_OR_RETURN(const Differences again,
                           co_await exchange.ComparePlaces(peer, tree, PlacesOf(first)));
  first.keys = InBoth(first.keys, again.keys);
  first.chunks = InBoth(first.chunks, again.chunks);
  co_return first;
}

Task<Status> AntiEntropy::CompareKeys(env::NodeId peer, const std::vector<uint32_t>* partitions,
                                      Step step, Round* round) {
  NoteProgress(step, 0, 0, *round);
  KVFS_CO_ASSIGN_OR_RETURN(const Differences found,
                           co_await CompareTwice(peer, Tree::kKeys, partitions));
  size_t tried = 0;
  for (const Bytes& pk : found.keys) {
    NoteProgress(step, tried, found.keys.size(), *round);
    if (closing_ || ++tried > options_.most_heals) {
      break;
    }
    const bool is_healed = co_await parts_.coordinator->Repair(pk, options_.heal_micros);
    ++(is_healed ? round->healed : round->failed);
  }
  co_return Status::Ok();
}

Task<Status> AntiEntropy::CompareChunks(env::NodeId peer, const std::vector<uint32_t>* partitions,
                                        Step step, Round* round) {
  NoteProgress(step, 0, 0, *round);
  KVFS_CO_ASSIGN_OR_RETURN(const Differences found,
                           co_await CompareTwice(peer, Tree::kChunks, partitions));
  KVFS_CO_ASSIGN_OR_RETURN(const bool may_lack, parts_.store->Contains(MayLackChunksKey()));
  size_t tried = 0;
  for (const replication::ChunkId& id : found.chunks) {
    NoteProgress(step, tried, found.chunks.size(), *round);
    if (closing_ || ++tried > options_.most_heals) {
      break;
    }
    const auto healed = co_await parts_.chunks->RepairChunk(
        id, may_lack ? replication::Takes::kAny : replication::Takes::kMajority);
    round->healed += healed.ok() && *healed ? 1 : 0;
    round->failed += healed.ok() ? 0 : 1;
  }
  co_return Status::Ok();
}

}  // namespace kvfs::antientropy
