#include "kvcore/chunks/replica/storage_service.h"

#include <algorithm>
#include <utility>

#include "kvcore/model/keys.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/model/store_items.h"

namespace kvfs::replication {
namespace {

constexpr uint32_t kMaxDueLines = 10'000;
constexpr size_t kReadBatchBytes = 256u << 10;

template <typename Message>
Result<Message> Read(const Bytes& body) {
  Message message;
  if (!message.ParseFromString(body)) {
    return Status::InvalidArgument("invalid message from a peer: cannot be parsed");
  }
  return message;
}

}  // namespace

bool StorageService::Serves(Method method) {
  return method >= Method::kPutChunk && method <= Method::kListChunks;
}

Result<Bytes> StorageService::DueWork(const Bytes& body, const Realm& realm) {
  KVFS_ASSIGN_OR_RETURN(const auto request, Read<pb::DueWorkRequest>(body));
  pb::DueWorkReply reply;
  uint32_t left = std::min(request.limit(), kMaxDueLines);
  for (const uint32_t partition : request.partitions()) {
    if (partition >> partition_bits_ != 0) {
      return Status::InvalidArgument("invalid message from a peer: no such partition");
    }
    KVFS_ASSIGN_OR_RETURN(const auto lines, DueLines(store_, partition, partition_bits_,
                                                     request.now_millis(), left, realm));
    for (const WorkItem& line : lines) {
      auto* const out = reply.add_lines();
      out->set_partition(partition);
      out->set_ck(WorkCk(line.key));
      out->set_value(line.value);
    }
    left -= static_cast<uint32_t>(lines.size());
  }
  return reply.SerializeAsString();
}

Result<Bytes> StorageService::Info(const Bytes& body) {
  KVFS_ASSIGN_OR_RETURN(const auto request, Read<pb::ReadChunkRequest>(body));
  KVFS_ASSIGN_OR_RETURN(const ChunkId id, ChunkIdOf(request.id()));
  KVFS_ASSIGN_OR_RETURN(const ChunkInfo info, StoreItems(store_).GetChunkInfo(id));
  pb::ChunkInfoReply reply;
  reply.set_present(info.present);
  reply.set_raw_bytes(info.raw_bytes);
  reply.set_stored_bytes(info.stored_bytes);
  reply.set_references(info.references);
  return reply.SerializeAsString();
}

Task<Result<Bytes>> StorageService::Put(pb::PutChunkRequest request) {
  auto more = std::move(*request.mutable_more());
  bool sync_at_end = false;
  if (!more.empty()) {
    sync_at_end = request.sync();
    request.set_sync(false);
  }
  KVFS_CO_ASSIGN_OR_RETURN(pb::PutChunkReply reply, co_await chunks_->Put(std::move(request)));
  for (pb::PutChunkRequest& next : more) {
    sync_at_end = sync_at_end || next.sync();
    next.set_sync(false);
    const auto stored = co_await chunks_->Put(std::move(next));
    if (!stored.ok()) {
      break;  // the client sends it again singly, and gets the error then
    }
    *reply.add_more() = *stored;
  }
  if (sync_at_end) {
    Status synced = co_await store_->Sync(store_->LastPosition());
    KVFS_CO_RETURN_IF_ERROR(synced);
  }
  co_return reply.SerializeAsString();
}

Task<Result<Bytes>> StorageService::Drop(pb::DropChunkRequest request) {
  auto more = std::move(*request.mutable_more());
  Status dropped = co_await chunks_->Drop(std::move(request));
  KVFS_CO_RETURN_IF_ERROR(dropped);
  pb::Batch reply;
  for (pb::DropChunkRequest& next : more) {
    dropped = co_await chunks_->Drop(std::move(next));
    if (!dropped.ok()) {
      break;
    }
    reply.add_more();
  }
  co_return reply.SerializeAsString();
}

Task<Result<Bytes>> StorageService::Handle(Method method, Bytes body, Realm realm, uint64_t from) {
  switch (method) {
    case Method::kPutChunk: {
      KVFS_CO_ASSIGN_OR_RETURN(auto request, Read<pb::PutChunkRequest>(body));
      co_return co_await Put(std::move(request));
    }
    case Method::kDropChunk: {
      KVFS_CO_ASSIGN_OR_RETURN(auto request, Read<pb::DropChunkRequest>(body));
      if (!realm.is_everything()) {
        request.clear_more();  // only the first drop was checked against the subtree
      }
      co_return co_await Drop(std::move(request));
    }
    case Method::kReadChunk: {
      KVFS_CO_ASSIGN_OR_RETURN(const auto request, Read<pb::ReadChunkRequest>(body));
      KVFS_CO_ASSIGN_OR_RETURN(const ChunkId id, ChunkIdOf(request.id()));
      KVFS_CO_ASSIGN_OR_RETURN(auto reply,
                               co_await chunks_->Read(id, request.offset(), request.size()));
      if (request.has_syncs() && realm.is_everything()) {
        chunks_->transfers()->Note(from, TransferDirection::kSending, request.syncs());
      }
      size_t bytes = reply.data().size();
      for (int i = 0; i < request.more_size() && bytes < kReadBatchBytes; ++i) {
        KVFS_CO_ASSIGN_OR_RETURN(const ChunkId next, ChunkIdOf(request.more(i)));
        auto read = co_await chunks_->Read(next);
        if (!read.ok()) {
          break;  // the caller gets the error when it asks again
        }
        bytes += std::max<size_t>(read->data().size(), 1024);
        *reply.add_more() = std::move(*read);
      }
      co_return reply.SerializeAsString();
    }
    case Method::kChunkInfo:
      co_return Info(body);
    case Method::kSync: {
      Status synced = co_await store_->Sync(store_->LastPosition());
      KVFS_CO_RETURN_IF_ERROR(synced);
      co_return Bytes();
    }
    case Method::kDueWork:
      co_return DueWork(body, realm);
    case Method::kSpace: {
      KVFS_CO_ASSIGN_OR_RETURN(const auto space, store_->GetSpace());
      pb::SpaceReply reply;
      reply.set_total_bytes(space.total_bytes);
      reply.set_available_bytes(space.available_bytes);
      co_return reply.SerializeAsString();
    }
    case Method::kListChunks: {
      if (!realm.is_everything()) {
        co_return Status::InvalidArgument("the client's key is restricted to a subtree");
      }
      KVFS_CO_ASSIGN_OR_RETURN(const auto request, Read<pb::ListChunksRequest>(body));
      KVFS_CO_ASSIGN_OR_RETURN(const auto reply, chunks_->List(request, partition_bits_));
      co_return reply.SerializeAsString();
    }
    default:
      co_return Status::InvalidArgument("invalid message from a peer: unknown method");
  }
}

}  // namespace kvfs::replication
