#include "kvcore/ops/lag_search.h"

#include <algorithm>
#include <array>
#include <utility>

#include "kvcore/chunks/repair/messages.h"
#include "kvcore/env/stop_flag.h"
#include "kvcore/model/keys.h"

namespace kvfs::ops {
namespace {

constexpr int64_t kLagCallMicros = 1'500'000;
constexpr uint32_t kLagFanOut = 16;
// Bounds the traffic after a long outage. Further places are judged by their digests.
constexpr size_t kMostListedPlaces = 2048;
// Between two listings. Together they are as long as anti-entropy waits before it repairs.
constexpr auto kLagPauseMicros =
    std::to_array<int64_t>({25'000, 75'000, 200'000, 500'000, 1'200'000});

using EntryListing = std::map<EntryName, ListedEntry>;
using DigestByNode = std::map<env::NodeId, antientropy::Sum>;

size_t CountEqual(const DigestByNode& digests, const antientropy::Sum& digest) {
  return static_cast<size_t>(
      std::ranges::count(digests, digest, &DigestByNode::value_type::second));
}

Status AddEntries(const antientropy::pb::PlacesReply& page, env::NodeId node,
                  EntryListing* listing) {
  KVFS_ASSIGN_OR_RETURN(const antientropy::Keys keys, antientropy::KeysOf(page));
  KVFS_ASSIGN_OR_RETURN(const antientropy::References chunks, antientropy::ReferencesOf(page));
  for (const auto& [pk, state] : keys) {
    ListedEntry& entry = (*listing)[EntryName(pk, replication::ChunkRef())];
    entry.place = replication::PlaceOf(pk);
    entry.states[node] = state;
  }
  for (const auto& [id, references] : chunks) {
    for (const auto& [reference, stamp] : references) {
      ListedEntry& entry = (*listing)[EntryName(Bytes(AsBytes(id)), reference)];
      entry.place = replication::PlaceOf(id);
      entry.states[node] = stamp;
    }
  }
  return Status::Ok();
}

// Only Run() changes the members, so the calls that it starts together need no lock.
class LagSearch {
 public:
  LagSearch(replication::Peers* peers, env::Scheduler* scheduler, LagQuery query)
      : peers_(peers), scheduler_(scheduler), query_(std::move(query)) {}

  Task<ReplicaLag> Run() {
    const std::map<uint16_t, DigestByNode> differing = co_await Descend();
    std::set<uint16_t> places;
    for (const auto& [place, digests] : differing) {
      if (places.size() < kMostListedPlaces) {
        places.insert(place);
      } else {
        JudgeByDigests(place, digests);
      }
    }
    EntryListing listing = co_await List(std::move(places));
    for (const auto& [name, entry] : listing) {
      awaited_[name] = NewestState(entry);
    }
    const env::StopFlag never;
    for (const int64_t pause : kLagPauseMicros) {
      places = KeepLagging(listing);
      if (places.empty()) {
        break;
      }
      (void)co_await env::SleepUnless(scheduler_, pause, &never);
      listing = co_await List(std::move(places));
    }
    KeepLagging(listing);
    Count(listing);
    co_return std::move(lag_);
  }

 private:
  uint32_t PartitionAt(uint32_t place) const {
    return replication::PartitionOf(static_cast<uint16_t>(place), query_.partition_bits);
  }
  const ReplicaGroup& GroupAt(uint32_t place) { return query_.groups[PartitionAt(place)]; }

  void GiveUpOn(env::NodeId node) {
    lag_.silent.insert(node);
    for (auto& [partition, group] : query_.groups) {
      std::erase(group.answering, node);
    }
  }

  // Asks twice, because the first request to a node that has restarted only finds that out.
  Task<Result<Bytes>> Ask(env::NodeId node, replication::Method method, Bytes body) const {
    Bytes copy = body;
    Result<Bytes> answer = co_await peers_->Call(node, method, std::move(copy), kLagCallMicros);
    if (!answer.ok()) {
      answer = co_await peers_->Call(node, method, std::move(body), kLagCallMicros);
    }
    co_return answer;
  }

  // Returns the digest of each group, by its first place.
  Task<Result<std::map<uint32_t, antientropy::Sum>>> AskForDigests(
      env::NodeId node, std::vector<antientropy::PlaceRange> ranges) const {
    Bytes body = antientropy::SumsRequestOf(query_.tree, ranges).SerializeAsString();
    KVFS_CO_ASSIGN_OR_RETURN(const Bytes answer,
                             co_await Ask(node, replication::Method::kSums, std::move(body)));
    KVFS_CO_ASSIGN_OR_RETURN(const auto reply,
                             antientropy::Parse<antientropy::pb::SumsReply>(answer));
    KVFS_CO_ASSIGN_OR_RETURN(const auto sums, antientropy::SumsOf(reply.sums()));
    std::map<uint32_t, antientropy::Sum> digests;
    auto next = sums.begin();
    for (const antientropy::PlaceRange& range : ranges) {
      for (uint32_t offset = 0; offset < range.count; offset += range.group) {
        if (next == sums.end()) {
          co_return Status::InvalidArgument("invalid reply from a peer: too few digests");
        }
        digests[range.first + offset] = *next++;
      }
    }
    co_return digests;
  }

  // Returns the groups of `size` places that differ within the spans that begin at `firsts`.
  Task<std::map<uint16_t, DigestByNode>> CompareLevel(std::vector<uint32_t> firsts, uint32_t span,
                                                      uint32_t size) {
    std::map<env::NodeId, std::vector<antientropy::PlaceRange>> ranges;
    for (const uint32_t first : firsts) {
      for (const env::NodeId node : GroupAt(first).answering) {
        ranges[node].push_back({.first = first, .count = span, .group = size});
      }
    }
    std::vector<Task<Result<std::map<uint32_t, antientropy::Sum>>>> calls;
    calls.reserve(ranges.size());
    for (const auto& [node, of_node] : ranges) {
      calls.push_back(AskForDigests(node, of_node));
    }
    std::map<uint16_t, DigestByNode> groups;
    size_t next = 0;
    for (const auto& [node, of_node] : ranges) {
      auto& call = calls[next++];
      const auto digests = co_await call;
      if (!digests.ok()) {
        GiveUpOn(node);
        continue;
      }
      for (const auto& [first, digest] : *digests) {
        groups[static_cast<uint16_t>(first)][node] = digest;
      }
    }
    std::erase_if(groups, [](const auto& group) {
      return CountEqual(group.second, group.second.begin()->second) == group.second.size();
    });
    co_return groups;
  }

  // Returns the places that differ.
  Task<std::map<uint16_t, DigestByNode>> Descend() {
    uint32_t span = antientropy::kPlaces >> query_.partition_bits;
    std::vector<uint32_t> firsts;
    for (const auto& [partition, group] : query_.groups) {
      firsts.push_back(partition * span);
    }
    for (uint32_t size = span;; size = std::max(size / kLagFanOut, 1U)) {
      std::map<uint16_t, DigestByNode> differing = co_await CompareLevel(firsts, span, size);
      if (size == 1 || differing.empty()) {
        co_return differing;
      }
      firsts.clear();
      for (const auto& [first, digests] : differing) {
        firsts.push_back(first);
      }
      span = size;
    }
  }

  Task<Result<EntryListing>> ListAt(env::NodeId node, std::vector<uint16_t> places) const {
    EntryListing listing;
    while (!places.empty()) {
      antientropy::pb::PlacesRequest request;
      request.set_tree(static_cast<uint32_t>(query_.tree));
      request.mutable_places()->Add(places.begin(), places.end());
      Bytes body = request.SerializeAsString();
      KVFS_CO_ASSIGN_OR_RETURN(const Bytes answer,
                               co_await Ask(node, replication::Method::kPlaces, std::move(body)));
      KVFS_CO_ASSIGN_OR_RETURN(const auto page,
                               antientropy::Parse<antientropy::pb::PlacesReply>(answer));
      if (page.places() == 0 || page.places() > places.size()) {
        co_return Status::InvalidArgument("invalid reply from a peer: wrong ring range");
      }
      KVFS_CO_RETURN_IF_ERROR(AddEntries(page, node, &listing));
      places.erase(places.begin(), places.begin() + page.places());
    }
    co_return listing;
  }

  Task<EntryListing> List(std::set<uint16_t> places) {
    std::map<env::NodeId, std::vector<uint16_t>> wanted;
    for (const uint16_t place : places) {
      for (const env::NodeId node : GroupAt(place).answering) {
        wanted[node].push_back(place);
      }
    }
    std::vector<Task<Result<EntryListing>>> calls;
    calls.reserve(wanted.size());
    for (const auto& [node, of_node] : wanted) {
      calls.push_back(ListAt(node, of_node));
    }
    EntryListing all;
    size_t next = 0;
    for (const auto& [node, of_node] : wanted) {
      auto& call = calls[next++];
      const auto listing = co_await call;
      if (!listing.ok()) {
        GiveUpOn(node);
        continue;
      }
      for (const auto& [name, entry] : *listing) {
        ListedEntry& merged = all[name];
        merged.place = entry.place;
        merged.states.insert(entry.states.begin(), entry.states.end());
      }
    }
    co_return all;
  }

  // Stops awaiting what all replicas have, or none. Returns the places of the rest.
  std::set<uint16_t> KeepLagging(const EntryListing& listing) {
    std::set<uint16_t> places;
    std::map<EntryName, replication::PkState> lagging;
    for (const auto& [name, state] : awaited_) {
      const auto found = listing.find(name);
      if (found != listing.end() &&
          !FindBehind(found->second, state, GroupAt(found->second.place)).empty()) {
        places.insert(found->second.place);
        lagging[name] = state;
      }
    }
    awaited_ = std::move(lagging);
    return places;
  }

  // REQUIRES: KeepLagging(listing) was called.
  void Count(const EntryListing& listing) {
    std::set<std::pair<env::NodeId, Bytes>> counted;  // a chunk may have many references
    for (const auto& [name, state] : awaited_) {
      const ListedEntry& entry = listing.at(name);
      const ReplicaGroup& group = GroupAt(entry.place);
      for (const env::NodeId node : FindBehind(entry, state, group)) {
        const ReplicaLag::Replica replica(PartitionAt(entry.place), node);
        lag_.behind.insert(replica);
        if (query_.tree == antientropy::Tree::kChunks && LacksReference(entry, node, group) &&
            counted.emplace(node, name.first).second) {
          ++lag_.missing_chunks[replica];
        }
      }
    }
  }

  // Takes each replica that disagrees with the majority for one that lacks something.
  void JudgeByDigests(uint16_t place, const DigestByNode& digests) {
    for (const auto& [node, digest] : digests) {
      if (2 * CountEqual(digests, digest) > digests.size()) {
        continue;
      }
      const ReplicaLag::Replica replica(PartitionAt(place), node);
      lag_.behind.insert(replica);
      if (query_.tree == antientropy::Tree::kChunks) {
        ++lag_.missing_chunks[replica];
      }
    }
  }

  replication::Peers* const peers_;
  env::Scheduler* const scheduler_;
  LagQuery query_;
  std::map<EntryName, replication::PkState> awaited_;  // the newest states of the first listing
  ReplicaLag lag_;
};

}  // namespace

Task<ReplicaLag> SearchLag(replication::Peers* peers, env::Scheduler* scheduler, LagQuery query) {
  LagSearch search(peers, scheduler, std::move(query));
  ReplicaLag lag = co_await search.Run();
  co_return lag;
}

}  // namespace kvfs::ops
