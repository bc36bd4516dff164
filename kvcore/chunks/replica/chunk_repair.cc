#include "kvcore/chunks/replica/chunk_repair.h"

#include <algorithm>
#include <set>
#include <utility>

#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/chunks/replica/chunk_hints.h"

namespace kvfs::replication {
namespace {

using Listed = std::map<ChunkId, std::map<ChunkRef, PkState>>;

// What peers list is untrusted: what makes no sense is not there.
Listed ToMap(const pb::ListChunksReply& reply) {
  Listed listed;
  for (const pb::ListedChunk& chunk : reply.chunks()) {
    const auto id = ChunkIdOf(chunk.id());
    if (!id.ok()) {
      continue;
    }
    for (const auto& ref : chunk.refs()) {
      google::protobuf::RepeatedPtrField<pb::ChunkRef> one;
      *one.Add() = ref.ref();
      const auto refs = RefsOf(one);
      if (refs.ok()) {
        listed[*id][(*refs)[0]] = FromProto(ref.stamp());
      }
    }
  }
  return listed;
}

// The id just before; empty: there is none.
Bytes Before(ChunkId id) {
  for (size_t i = id.size(); i-- > 0;) {
    if (id[i]-- != 0) {
      return Bytes(AsBytes(id));
    }
  }
  return {};
}

}  // namespace

MissedChunks FindMissed(const std::vector<pb::ListChunksReply>& others,
                        const pb::ListChunksReply& own, size_t majority, const ChunkId& last) {
  struct Held {
    size_t homes = 0;
    PkState stamp;
  };
  std::map<ChunkId, std::map<ChunkRef, Held>> held;
  for (const pb::ListChunksReply& other : others) {
    for (const auto& [id, refs] : ToMap(other)) {
      for (const auto& [ref, stamp] : refs) {
        Held& one = held[id][ref];
        ++one.homes;
        one.stamp = std::max(one.stamp, stamp);
      }
    }
  }
  const Listed here = ToMap(own);
  MissedChunks missed;
  for (const auto& [id, refs] : held) {
    const auto found = here.find(id);
    for (const auto& [ref, one] : refs) {
      const bool is_here =
          found != here.end() && found->second.contains(ref) && found->second.at(ref) >= one.stamp;
      if (id <= last && one.homes >= majority && !is_here) {
        missed[id][one.stamp].push_back(ref);
      }
    }
  }
  return missed;
}

Task<Result<pb::ListChunksReply>> ChunkRepair::ListAt(env::NodeId home, ChunkId id) {
  pb::ListChunksRequest request;
  request.set_partition(PartitionOf(PlaceOf(id), options_.partition_bits));
  request.set_after(Before(id));
  request.set_limit(1);
  auto list = co_await List(home, std::move(request));
  co_return list;
}

Task<Result<pb::ListChunksReply>> ChunkRepair::List(env::NodeId home,
                                                    pb::ListChunksRequest request) {
  if (home == options_.self) {
    co_return home_->List(request, options_.partition_bits);
  }
  Bytes body = request.SerializeAsString();
  const auto answer =
      co_await peers_->Call(home, Method::kListChunks, std::move(body), options_.call_micros);
  if (!answer.ok()) {
    co_return answer.status();
  }
  pb::ListChunksReply reply;
  if (!reply.ParseFromString(*answer)) {
    co_return Status::InvalidArgument("invalid reply from a peer: cannot be parsed");
  }
  co_return reply;
}

Task<Result<Bytes>> ChunkRepair::Fetch(const std::vector<env::NodeId>* holders, ChunkId id) {
  pb::ReadChunkRequest read;
  read.set_id(Bytes(AsBytes(id)));
  for (const env::NodeId holder : *holders) {
    Bytes body = read.SerializeAsString();
    const auto answer =
        co_await peers_->Call(holder, Method::kReadChunk, std::move(body), options_.call_micros);
    pb::ReadChunkReply reply;
    if (answer.ok() && reply.ParseFromString(*answer) && reply.present() &&
        Sha256(reply.data()) == id) {
      co_return std::move(*reply.mutable_data());
    }
  }
  co_return Status::Unavailable("no other reachable replica has chunk " + ToHex(AsBytes(id)) +
                                " intact");
}

Task<Status> ChunkRepair::Store(ChunkId id, Bytes bytes, const MissedChunks::mapped_type* refs) {
  for (const auto& [stamp, of_stamp] : *refs) {
    pb::PutChunkRequest put;
    put.set_id(Bytes(AsBytes(id)));
    put.set_data(bytes);
    put.set_has_data(true);
    *put.mutable_stamp() = ToProto(stamp);
    for (const ChunkRef& ref : of_stamp) {
      *put.add_refs() = ToProto(ref);
    }
    const auto stored = co_await home_->Put(std::move(put));
    if (!stored.ok()) {
      co_return stored.status();
    }
  }
  co_return Status::Ok();
}

Task<Result<bool>> ChunkRepair::MendChunk(ChunkId id) {
  const Electorate electorate =
      placement_->ElectorateOf(PartitionOf(PlaceOf(id), options_.partition_bits));
  std::vector<env::NodeId> others = Living(electorate.homes);
  std::erase(others, options_.self);
  KVFS_CO_ASSIGN_OR_RETURN(Bytes bytes, co_await Fetch(&others, id));
  auto mended = co_await home_->Mend(id, std::move(bytes));
  co_return mended;
}

std::vector<env::NodeId> ChunkRepair::Living(std::vector<env::NodeId> homes) const {
  if (options_.is_alive) {
    std::erase_if(homes, [&](env::NodeId home) { return !options_.is_alive(home); });
  }
  return homes;
}

Result<MissedChunks> ChunkRepair::OnlyWanted(MissedChunks missed) const {
  if (!options_.is_wanted) {
    return missed;
  }
  MissedChunks wanted;
  for (const auto& [id, by_stamp] : missed) {
    for (const auto& [stamp, refs] : by_stamp) {
      for (const ChunkRef& ref : refs) {
        KVFS_ASSIGN_OR_RETURN(const bool is_wanted, options_.is_wanted(id, ref));
        if (is_wanted) {
          wanted[id][stamp].push_back(ref);
        }
      }
    }
  }
  return wanted;
}

Task<Result<ChunkRepair::MissedPage>> ChunkRepair::Missed(uint32_t partition,
                                                          std::optional<ChunkId> after,
                                                          Hears hears) {
  constexpr uint32_t kPage = 1000;
  pb::ListChunksRequest request;
  request.set_partition(partition);
  request.set_after(after.has_value() ? Bytes(AsBytes(*after)) : Bytes());
  request.set_limit(kPage);
  MissedPage page;
  const Electorate electorate = placement_->ChunkElectorateOf(partition);
  std::vector<env::NodeId> others = electorate.sets.front();
  // Any half of the replicas includes one of each majority, so the survivor of two has all chunks.
  const size_t needed = (others.size() + 1) / 2;
  const size_t own_vote = std::erase(others, options_.self);
  std::vector<pb::ListChunksReply> lists;
  const std::vector<env::NodeId> living = Living(others);
  for (const env::NodeId other : living) {
    auto list = co_await List(other, request);
    if (list.ok()) {
      page.holders.push_back(other);
      lists.push_back(std::move(*list));
    } else if (hears == Hears::kAllAlive) {
      co_return Status::Unavailable("node " + std::to_string(other) +
                                    " cannot list its chunks: " + list.status().message());
    }
  }
  if (hears == Hears::kAny ? lists.empty() : lists.size() + own_vote < needed) {
    co_return Status::Unavailable("a majority of the replicas of its chunks is unreachable");
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto own, co_await List(options_.self, request));
  ChunkId last;
  last.fill(static_cast<ChunkId::value_type>(0xff));
  for (size_t i = 0; i <= lists.size(); ++i) {  // the page ends where the first list is cut off
    const pb::ListChunksReply& list = i < lists.size() ? lists[i] : own;
    if (list.more() && !list.chunks().empty()) {
      KVFS_CO_ASSIGN_OR_RETURN(const ChunkId end, ChunkIdOf(list.chunks().rbegin()->id()));
      page.last = last = std::min(last, end);
    }
  }
  if (page.last.has_value() && page.last <= after) {
    co_return Status::InvalidArgument("invalid reply from a peer: unrequested page");
  }
  KVFS_CO_ASSIGN_OR_RETURN(page.chunks, OnlyWanted(FindMissed(lists, own, 1, last)));
  co_return page;
}

Task<Result<bool>> ChunkRepair::RepairChunk(ChunkId id, Takes takes) {
  const Electorate electorate =
      placement_->ChunkElectorateOf(PartitionOf(PlaceOf(id), options_.partition_bits));
  if (!electorate.Includes(options_.self)) {
    co_return false;
  }
  // In a transition those of the old layout have everything.
  std::vector<env::NodeId> others = electorate.sets.front();
  const size_t majority = others.size() / 2 + 1;
  std::erase(others, options_.self);
  std::vector<env::NodeId> holders;
  std::vector<pb::ListChunksReply> lists;
  const std::vector<env::NodeId> living = Living(others);
  for (const env::NodeId other : living) {
    auto list = co_await ListAt(other, id);
    if (list.ok()) {
      holders.push_back(other);
      lists.push_back(std::move(*list));
    }
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto own, co_await ListAt(options_.self, id));
  const size_t needed = takes == Takes::kAny ? 1 : majority;
  KVFS_CO_ASSIGN_OR_RETURN(const MissedChunks missed,
                           OnlyWanted(FindMissed(lists, own, needed, id)));
  const auto found = missed.find(id);
  if (found == missed.end()) {
    if (takes == Takes::kAny && holders.size() < living.size()) {
      co_return Status::Unavailable("a replica of chunk " + ToHex(AsBytes(id)) +
                                    " does not answer");
    }
    co_return false;
  }
  KVFS_CO_ASSIGN_OR_RETURN(Bytes bytes, co_await Fetch(&holders, id));
  const Status took = co_await Store(id, std::move(bytes), &found->second);
  KVFS_CO_RETURN_IF_ERROR(took);
  co_return true;
}

Task<Status> ChunkRepair::HandOver(ChunkId id) {
  const auto homes =
      placement_->ChunkElectorateOf(PartitionOf(PlaceOf(id), options_.partition_bits)).homes;
  // Where the tree is derived, the journal brings the chunk to the machines that are off.
  const size_t needed = peers_->derives_tree() ? homes.size() / 2 + 1 : homes.size();
  std::vector<pb::ListChunksReply> own(1);
  KVFS_CO_ASSIGN_OR_RETURN(own[0], co_await ListAt(options_.self, id));
  size_t holders = 0;
  std::vector<env::NodeId> lacking;
  const std::vector<env::NodeId> living = Living(homes);
  for (const env::NodeId home : living) {
    const auto theirs = co_await ListAt(home, id);
    if (theirs.ok() && FindMissed(own, *theirs, 1, id).contains(id)) {
      lacking.push_back(home);
    } else if (theirs.ok() && ++holders == needed) {
      co_return Status::Ok();
    }
  }
  const auto puts = home_->PutsOf(id);
  if (puts.status().code() == Code::kNotFound || puts.status().code() == Code::kCorruption) {
    co_return Status::Ok();  // nothing that is here is of use
  }
  KVFS_CO_RETURN_IF_ERROR(puts.status());
  for (const env::NodeId home : lacking) {
    // The copy here goes.
    const Status given =
        co_await GiveChunk(peers_, home, *puts, /*sync=*/true, options_.call_micros);
    holders += given.ok() ? 1 : 0;
  }
  co_return holders >= needed ? Status::Ok()
                                : Status::Unavailable("too few replicas of a chunk are reachable");
}

}  // namespace kvfs::replication
