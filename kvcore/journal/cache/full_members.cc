#include "kvcore/journal/cache/full_members.h"

#include <algorithm>

#include "kvcore/base/hash.h"
#include "kvcore/chunks/replica/chunk_hints.h"
#include "kvcore/journal/log/entry_check.h"
#include "kvcore/journal/log/keys.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/model/store_items.h"

namespace kvfs::journal {
namespace {

// The failure detector ends a call to a lost member much sooner.
constexpr int64_t kContentCallMicros = 30'000'000;
// A member is busy while it and this node differ in their layouts, or at its bandwidth limit.
constexpr int64_t kRetryCallMicros = 50'000;

// A link that is dialled again loses messages although the member stays reachable. A put can be
// repeated, and each attempt gets twice the time of the one before.
Task<Result<Bytes>> PutAt(const Shared* shared, env::NodeId node, Bytes request) {
  for (int64_t timeout = kContentCallMicros / 8;; timeout *= 2) {
    Bytes body = request;
    Result<Bytes> answer = co_await shared->peers->Call(node, replication::Method::kPutChunk,
                                                        std::move(body), timeout);
    if (!env::IsUnanswered(answer.status()) || timeout >= kContentCallMicros ||
        !shared->progress->IsReachable(node)) {
      co_return answer;
    }
  }
}

}  // namespace

replication::pb::PutChunkRequest BarePut(const replication::ChunkId& id,
                                         const replication::ChunkRef& ref) {
  replication::pb::PutChunkRequest put;
  put.set_id(Bytes(AsBytes(id)));
  *put.add_refs() = replication::ToProto(ref);
  return put;
}

std::vector<env::NodeId> FullMembers::Reachable() const {
  const auto members = shared_.members->Get();
  std::multimap<int64_t, env::NodeId> by_distance;
  // During a layout change, only a node that is full before and after it can be relied on.
  for (const env::NodeId node : members->content.sets.front()) {
    if (node != shared_.self() && std::ranges::contains(members->content.sets.back(), node) &&
        shared_.progress->IsReachable(node)) {
      by_distance.emplace(shared_.unwatched_peers->RoundTripTo(node), node);
    }
  }
  std::vector<env::NodeId> nodes;
  nodes.reserve(by_distance.size());
  for (const auto& [micros, node] : by_distance) {
    nodes.push_back(node);
  }
  return nodes;
}

Frontier FullMembers::Records() const {
  const auto members = shared_.members->Get();
  Frontier records = shared_.awaits_bases() ? Frontier() : shared_.progress->Own(Stage::kFloor);
  for (const env::NodeId node : members->content.homes) {
    JoinInto(&records, shared_.progress->OfPeer(node, Stage::kDurable));
  }
  return records;
}

Status FullMembers::LackedBy(size_t members) const {
  return members >= shared_.members->Get()->content.homes.size()
             ? Status::NotFound("no machine has the content")
             : Status::Unavailable("no machine that has the content is reachable");
}

Task<Result<Bytes>> FullMembers::ReadAt(env::NodeId node, replication::ChunkId id, uint32_t size) {
  replication::pb::ReadChunkRequest request;
  request.set_id(Bytes(AsBytes(id)));
  request.set_size(size);
  Result<Bytes> answer = Bytes();
  for (const int64_t deadline = shared_.Now() + kContentCallMicros;;) {
    Bytes body = request.SerializeAsString();
    answer = co_await shared_.peers->Call(node, replication::Method::kReadChunk, std::move(body),
                                          kContentCallMicros);
    if (!env::IsUnanswered(answer.status()) && answer.status().code() != Code::kBusy) {
      break;
    }
    env::Wake(shared_.jobs);  // an idle stream has not noticed the loss
    const bool goes_on = co_await shared_.Sleep(kRetryCallMicros);
    if (!goes_on || !shared_.progress->IsReachable(node) || shared_.Now() >= deadline) {
      break;
    }
  }
  KVFS_CO_ASSIGN_OR_RETURN(auto reply, ParseMessage<replication::pb::ReadChunkReply>(answer));
  if (!reply.present()) {
    co_return Status::NotFound("the peer does not have the chunk");
  }
  if (size == 0 && Sha256(reply.data()) != id) {
    co_return Status::Corruption("chunk " + ToHex(AsBytes(id)) + " is damaged on node " +
                                 std::to_string(node));
  }
  co_return std::move(*reply.mutable_data());
}

Task<Status> FullMembers::Locate(replication::ChunkId id) {
  const Result<Bytes> start = co_await ReadAny(id, 1);
  co_return start.status();
}

Task<Result<Bytes>> FullMembers::ReadAny(replication::ChunkId id, uint32_t size) {
  constexpr int64_t kFirstContactMicros = 3'000'000;
  if (const int64_t left = started_micros_ + kFirstContactMicros - shared_.Now(); left > 0) {
    const std::function<bool()> is_online = [this] { return !Reachable().empty(); };
    (void)co_await shared_.changed->Await(is_online, left);
  }
  const auto members = shared_.members->Get();
  std::vector<env::NodeId> nodes = Reachable();
  for (const env::NodeId node : shared_.progress->ReachableMembers()) {
    if (!std::ranges::contains(nodes, node)) {
      nodes.push_back(node);
    }
  }
  size_t lacking = 0;
  Status damage;
  for (const env::NodeId node : nodes) {
    Result<Bytes> bytes = co_await ReadAt(node, id, size);
    if (bytes.ok()) {
      co_return bytes;
    }
    // A thin member is worth asking, but only the answers of full ones make a chunk lost.
    if (bytes.status().code() == Code::kNotFound && members->content.Includes(node)) {
      ++lacking;
    } else if (bytes.status().code() == Code::kCorruption) {
      damage = bytes.status();
    }
  }
  co_return damage.ok() ? LackedBy(lacking) : damage;
}

Task<Status> FullMembers::Upload(env::NodeId node, replication::pb::PutChunkRequest put) {
  KVFS_CO_ASSIGN_OR_RETURN(const replication::ChunkId id, replication::ChunkIdOf(put.id()));
  KVFS_CO_ASSIGN_OR_RETURN(*put.mutable_data(),
                           shared_.journal->store()->Get(replication::ChunkDataKey(id)));
  put.set_has_data(true);
  Puts one;
  one.push_back(std::move(put));
  co_return co_await replication::GiveChunk(shared_.peers, node, std::move(one), /*sync=*/true,
                                            kContentCallMicros);
}

Task<Status> FullMembers::ConfirmAt(env::NodeId node, const Puts* puts) {
  constexpr size_t kPutsPerCall = 1024;
  constexpr size_t kConcurrentUploads = 8;
  for (size_t first = 0; first < puts->size();) {
    replication::pb::PutChunkRequest request = (*puts)[first];
    request.set_sync(true);
    for (size_t i = first + 1; i < std::min(first + kPutsPerCall, puts->size()); ++i) {
      *request.add_more() = (*puts)[i];
    }
    Bytes body = request.SerializeAsString();
    const Result<Bytes> answer = co_await PutAt(&shared_, node, std::move(body));
    KVFS_CO_ASSIGN_OR_RETURN(const auto reply,
                             ParseMessage<replication::pb::PutChunkReply>(answer));
    std::vector<size_t> lacked;
    for (int i = 0; i <= std::min(reply.more_size(), request.more_size()); ++i, ++first) {
      const replication::pb::PutChunkReply& outcome = i == 0 ? reply : reply.more(i - 1);
      if (!outcome.stored()) {
        lacked.push_back(first);
      }
    }
    const std::function<Task<Status>(size_t)> upload = [&](size_t i) {
      return Upload(node, (*puts)[lacked[i]]);
    };
    const Status uploaded = co_await ForEachConcurrently(lacked.size(), kConcurrentUploads, upload);
    KVFS_CO_RETURN_IF_ERROR(uploaded);
  }
  co_return Status::Ok();
}

Task<Status> FullMembers::Confirm(const Puts* puts) {
  const std::vector<env::NodeId> nodes = Reachable();
  // The others neither count on a read-only member's copy, nor take a chunk from it.
  if (shared_.is_read_only()) {
    co_return nodes.empty() ? LackedBy(0) : Status::Ok();
  }
  size_t confirmed = 0;
  size_t lacking = 0;
  Status worst;
  // Two copies survive the loss of a disk. One must do if only one member takes them.
  for (size_t i = 0; i < nodes.size() && confirmed < 2; ++i) {
    Status outcome = co_await ConfirmAt(nodes[i], puts);
    for (const int64_t deadline = shared_.Now() + kContentCallMicros;
         outcome.code() == Code::kBusy && shared_.Now() < deadline && !shared_.is_closing();) {
      (void)co_await shared_.Sleep(kRetryCallMicros);
      outcome = co_await ConfirmAt(nodes[i], puts);
    }
    confirmed += outcome.ok() ? 1 : 0;
    if (outcome.code() == Code::kNotFound) {
      ++lacking;
    } else {
      env::KeepWorst(&worst, outcome.Annotate("node " + std::to_string(nodes[i])));
    }
  }
  if (confirmed > 0) {
    co_return Status::Ok();
  }
  co_return worst.ok() ? LackedBy(lacking) : worst;
}

Result<bool> FullMembers::IsKnownAsDropped(const client::ChunkDrop& chunk) const {
  const Bytes key = ReferenceKey(Table::kDrop, chunk.id, chunk.ref);
  KVFS_ASSIGN_OR_RETURN(const auto queued,
                        replication::StoreItems(shared_.journal->store()).Read(key));
  if (!queued.has_value()) {
    return false;
  }
  KVFS_ASSIGN_OR_RETURN(const pb::PendingDrop drop, ParseDrop(*queued));
  return std::ranges::all_of(Reachable(), [&](env::NodeId node) {
    return CountOf(shared_.progress->OfPeer(node, Stage::kDurable), drop.actor()) >= drop.counter();
  });
}

Result<bool> FullMembers::IsHiddenFromAny(const client::ChunkRef& file) const {
  KVFS_ASSIGN_OR_RETURN(const auto deleted_at, shared_.journal->tree()->DeletionTime(file));
  if (deleted_at.value_or(0) == 0) {
    return false;
  }
  const auto members = shared_.members->Get();
  return std::ranges::any_of(members->content.homes, [&](env::NodeId node) {
    return node != shared_.self() &&
           versioning::MillisOf(*deleted_at) < members->roster.JoinedAt(node);
  });
}

// A full member can have a record without its chunks, so it must confirm each reference. That
// includes a dropped one: the member never fetches it, but an absent one may still build on it.
Task<Status> FullMembers::HandOver(std::vector<client::ChunkDrop> chunks) {
  replication::StoreItems items(shared_.journal->store());
  Puts puts;
  for (const client::ChunkDrop& chunk : chunks) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto stored,
                             items.Read(replication::ChunkRefKey(chunk.id, chunk.ref)));
    if (!stored.has_value()) {
      continue;
    }
    KVFS_CO_ASSIGN_OR_RETURN(const replication::PkState stamp, replication::StampOf(*stored));
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_dropped, IsKnownAsDropped(chunk));
    replication::pb::PutChunkRequest& put = puts.emplace_back(BarePut(chunk.id, chunk.ref));
    *put.mutable_stamp() = replication::ToProto(stamp);
    put.set_is_dropped(is_dropped);
  }
  co_return co_await Confirm(&puts);
}

}  // namespace kvfs::journal
