// ChunkClient: reading chunks, and what is known of them.

#include <algorithm>
#include <map>
#include <utility>

#include "kvcore/chunks/client/chunk_client.h"
#include "kvcore/model/messages.h"
#include "kvcore/chunks/replica/chunk_home.h"

namespace kvfs::client {

using replication::Method;
namespace pb = replication::pb;

namespace {

bool IsSound(ByteView bytes, const ChunkId& id, ChunkClient::Part part) {
  const bool is_whole = part.size == 0 || (part.offset == 0 && bytes.size() < part.size);
  return is_whole ? Sha256(bytes) == id : bytes.size() <= part.size;
}

}  // namespace

Task<Result<Bytes>> ChunkClient::ReadAt(std::vector<env::NodeId> nodes, ChunkId id, Part part) {
  pb::ReadChunkRequest request;
  request.set_id(Bytes(AsBytes(id)));
  request.set_offset(part.offset);
  request.set_size(part.size);
  Status damage;
  Status unanswered;
  for (const env::NodeId node : nodes) {
    Bytes body = request.SerializeAsString();
    const auto answer =
        co_await peers_->Call(node, Method::kReadChunk, std::move(body), options_.read_micros);
    pb::ReadChunkReply reply;
    if (answer.status().code() == Code::kCorruption) {
      damage = answer.status();  // the node's own checksum failed, so asking again cannot help
    } else if (!answer.ok()) {
      unanswered = answer.status();
    } else if (!reply.ParseFromString(*answer)) {
      unanswered = Status::InvalidArgument("invalid reply from a peer: cannot be parsed");
    } else if (reply.present() && IsSound(reply.data(), id, part)) {
      co_return std::move(*reply.mutable_data());
    } else if (reply.present()) {
      damage = Status::Corruption("chunk " + ToHex(AsBytes(id)) + " is damaged on node " +
                                  std::to_string(node));
    }
  }
  if (!unanswered.ok()) {
    co_return Status::Unavailable("no replica that has chunk " + ToHex(AsBytes(id)) +
                                  " is reachable: " + unanswered.message());
  }
  co_return !damage.ok() ? damage : Status::NotFound("no replica has chunk " + ToHex(AsBytes(id)));
}

Task<Result<Bytes>> ChunkClient::Find(ChunkId id, Part part, int64_t deadline, Absence absence) {
  while (true) {
    std::vector<env::NodeId> homes = HomesOf(id);
    std::stable_partition(homes.begin(), homes.end(),
                          [&](auto node) { return node == options_.local_node; });
    auto bytes = co_await ReadAt(homes, id, part);
    if (bytes.ok()) {
      co_return bytes;
    }
    if (const auto fallbacks = placement_->ChunkFallbacksOf(PartitionOf(id)); !fallbacks.empty()) {
      ChunkCopies copies = co_await CopiesAt(fallbacks, id);
      // And the homes again: it may have been handed over in between.
      copies.holders.insert(copies.holders.end(), homes.begin(), homes.end());
      bytes = co_await ReadAt(copies.holders, id, part);
      if (bytes.status().code() == Code::kNotFound && absence == Absence::kAtFallbacksToo &&
          !copies.silent.empty()) {
        bytes =
            Status::Unavailable("chunk " + ToHex(AsBytes(id)) + " may be on node " +
                                std::to_string(copies.silent.front()) + ", which is unreachable");
      }
    }
    if (bytes.status().code() != Code::kUnavailable || clock_->MonotonicMicros() >= deadline) {
      co_return bytes;
    }
    co_await env::SleepFor(scheduler_, options_.retry_micros);
  }
}

Task<Result<ChunkInfo>> ChunkClient::Info(ChunkId id) {
  pb::ReadChunkRequest request;
  request.set_id(Bytes(AsBytes(id)));
  const std::vector<env::NodeId> homes = HomesOf(id);
  ChunkInfo found;
  Status last = Status::Unavailable("no replica of the chunk is reachable");
  bool any = false;
  for (const env::NodeId home : homes) {
    Bytes body = request.SerializeAsString();
    const auto answer =
        co_await peers_->Call(home, Method::kChunkInfo, std::move(body), options_.read_micros);
    pb::ChunkInfoReply reply;
    if (!answer.ok()) {
      last = answer.status();
      continue;
    }
    if (!reply.ParseFromString(*answer)) {
      continue;
    }
    any = true;
    if (reply.present() && !found.present) {
      found = {true, reply.raw_bytes(), reply.stored_bytes(), reply.references()};
    }
  }
  if (!any) {
    co_return last;
  }
  co_return found;
}

Task<ChunkCopies> ChunkClient::CopiesAt(std::vector<env::NodeId> nodes, ChunkId id) {
  pb::ReadChunkRequest request;
  request.set_id(Bytes(AsBytes(id)));
  const auto body = std::make_shared<const Bytes>(request.SerializeAsString());
  std::vector<Task<Result<Bytes>>> asked;
  asked.reserve(nodes.size());
  for (const env::NodeId node : nodes) {
    asked.push_back(CallAgain(node, Method::kChunkInfo, body, options_.read_micros));
  }
  ChunkCopies copies;
  for (size_t i = 0; i < nodes.size(); ++i) {
    auto& one = asked[i];
    const auto answer = co_await one;
    pb::ChunkInfoReply reply;
    if (!answer.ok() || !reply.ParseFromString(*answer)) {
      copies.silent.push_back(nodes[i]);
    } else {
      (reply.present() ? copies.holders : copies.lacking).push_back(nodes[i]);
    }
  }
  co_return copies;
}

Task<Result<ChunkCopies>> ChunkClient::Copies(ChunkId id) {
  ChunkCopies copies = co_await CopiesAt(HomesOf(id), id);
  co_return copies;
}

Task<Result<ReferencePage>> ChunkClient::List(ReferenceCursor cursor) {
  constexpr uint32_t kPageChunks = 512;
  if (cursor.partition >> options_.partition_bits != 0) {
    co_return Status::InvalidArgument("no such partition");
  }
  pb::ListChunksRequest request;
  request.set_partition(cursor.partition);
  request.set_after(cursor.after);
  request.set_limit(kPageChunks);
  const auto body = std::make_shared<const Bytes>(request.SerializeAsString());
  std::map<std::pair<ChunkId, ChunkRef>, bool> is_stamped;
  std::optional<Bytes> last;  // up to which all homes have told everything, if one has more
  const std::vector<env::NodeId> homes = placement_->HomesOf(cursor.partition);
  for (const env::NodeId home : homes) {
    KVFS_CO_ASSIGN_OR_RETURN(const Bytes answer, co_await CallAgain(home, Method::kListChunks, body,
                                                                    options_.put_micros));
    pb::ListChunksReply reply;
    if (!reply.ParseFromString(answer) ||
        (reply.more() &&
         (reply.chunks().empty() || reply.chunks().rbegin()->id() <= cursor.after))) {
      co_return Status::InvalidArgument("invalid reply from a peer: cannot be parsed");
    }
    for (const pb::ListedChunk& chunk : reply.chunks()) {
      KVFS_CO_ASSIGN_OR_RETURN(const ChunkId id, replication::ChunkIdOf(chunk.id()));
      for (const auto& listed : chunk.refs()) {
        const pb::ChunkRef& ref = listed.ref();
        is_stamped[{id,
                    {ref.home(), ref.ino(), static_cast<uint8_t>(ref.level()), ref.position()}}] |=
            replication::FromProto(listed.stamp()) != replication::PkState();
      }
    }
    if (reply.more() && (!last.has_value() || reply.chunks().rbegin()->id() < *last)) {
      last = reply.chunks().rbegin()->id();
    }
  }
  ReferencePage page;
  for (const auto& [reference, stamped] : is_stamped) {
    if (!last.has_value() || AsBytes(reference.first) <= *last) {
      page.references.push_back({reference.first, reference.second, stamped});
    }
  }
  if (last.has_value()) {
    page.next = ReferenceCursor{cursor.partition, *last};
  } else if ((cursor.partition + 1) >> options_.partition_bits == 0) {
    page.next = ReferenceCursor{cursor.partition + 1, {}};
  }
  co_return page;
}

}  // namespace kvfs::client
