#include "fs/files/chunk_reader.h"

#include <deque>

#include "fs/model/posix.h"

namespace kvfs::fs {
namespace {

constexpr uint64_t kMinWindowChunks = 8;
constexpr uint64_t kMaxWindowBytes = 16u << 20;

uint64_t OffsetOfPart(uint32_t part) {
  return part == ChunkCache::kWhole ? 0 : uint64_t{part} * ChunkCache::kPartBytes;
}

}  // namespace

ChunkReader::ChunkReader(client::Client* client, env::Env env, const Geometry& geometry,
                         uint64_t cache_bytes)
    : client_(client),
      env_(env),
      geometry_(geometry),
      max_prefetch_chunks_(cache_bytes / 2 / geometry.chunk_bytes),
      cache_(cache_bytes),
      window_(kMinWindowChunks * geometry.chunk_bytes, std::min(kMaxWindowBytes, cache_bytes / 4)) {
}

client::ContentCache* ChunkReader::disk_cache() const {
  client::LocalReplica* const replica = client_->local_replica();
  return replica != nullptr && replica->cache()->is_on() ? replica->cache() : nullptr;
}

bool ChunkReader::MustFetch(const ChunkId& id, const Owner& owner) const {
  return owner.has_value() && disk_cache() != nullptr && !client_->local_replica()->HasChunk(id);
}

std::optional<ChunkReader::Part> ChunkReader::FindCached(const ChunkId& id, uint32_t part) {
  if (ChunkCache::Entry whole = cache_.Find(id, ChunkCache::kWhole)) {
    return Part{std::move(whole), 0};
  }
  if (ChunkCache::Entry piece = part == ChunkCache::kWhole ? nullptr : cache_.Find(id, part)) {
    return Part{std::move(piece), OffsetOfPart(part)};
  }
  return std::nullopt;
}

Task<Result<ChunkReader::Part>> ChunkReader::ReadThrough(ChunkId id, uint32_t part, Owner owner,
                                                         env::AsyncMutex* turn) {
  auto guard = co_await turn->Lock();
  const bool must_fetch = MustFetch(id, owner);
  if (must_fetch) {
    part = ChunkCache::kWhole;
  } else if (auto cached = FindCached(id, part)) {
    co_return std::move(*cached);
  }
  const bool whole = part == ChunkCache::kWhole;
  const int64_t began = env_.clock->MonotonicMicros();
  const uint64_t size =
      whole ? std::max<uint64_t>(geometry_.chunk_bytes, geometry_.fan_out * sizeof(ChunkId))
            : ChunkCache::kPartBytes;
  auto reading = must_fetch ? client_->local_replica()->cache()->Fetch(id, *owner)
                            : client_->ReadChunk(id, OffsetOfPart(part), size);
  auto bytes = co_await reading;
  if (!bytes.ok()) {
    co_return bytes.error();
  }
  if (whole && (must_fetch || disk_cache() == nullptr)) {
    std::lock_guard lock(mutex_);
    window_.OnTransferred(geometry_.chunk_bytes, reading_.size() * geometry_.chunk_bytes, began,
                          env_.clock->MonotonicMicros());
  }
  Part read{std::make_shared<const Bytes>(std::move(*bytes)), OffsetOfPart(part)};
  cache_.Insert(id, part, read.bytes);
  co_return read;
}

Task<Result<ChunkCache::Entry>> ChunkReader::ReadWhole(ChunkId id, Owner owner) {
  KVFS_CO_ASSIGN_OR_RETURN(Part whole, co_await ReadPart(id, ChunkCache::kWhole, owner));
  co_return std::move(whole.bytes);
}

Task<Result<ChunkReader::Part>> ChunkReader::ReadPart(ChunkId id, uint32_t part, Owner owner) {
  if (auto cached = FindCached(id, part); cached.has_value() && !MustFetch(id, owner)) {
    co_return std::move(*cached);
  }
  std::shared_ptr<env::AsyncMutex> turn;
  {
    std::lock_guard lock(mutex_);
    std::shared_ptr<env::AsyncMutex>& shared = reading_[id];
    if (shared == nullptr) {
      shared = std::make_shared<env::AsyncMutex>(env_.scheduler);
    }
    turn = shared;
  }
  auto read = co_await ReadThrough(id, part, owner, turn.get());
  std::lock_guard lock(mutex_);
  if (std::exchange(turn, nullptr).use_count() == 2) {
    reading_.erase(id);
  }
  co_return read;
}

Task<Status> ChunkReader::Prefetch(std::vector<ChunkId> ids) {
  std::erase(ids, kHole);
  ids.resize(std::min(ids.size(), max_prefetch_chunks_));
  Status failure;
  std::deque<Task<Result<ChunkCache::Entry>>> in_flight;
  for (size_t next = 0; (next < ids.size() && failure.ok()) || !in_flight.empty();) {
    while (next < ids.size() && failure.ok() && in_flight.size() < window_chunks()) {
      in_flight.push_back(ReadWhole(ids[next++]));
    }
    Task<Result<ChunkCache::Entry>>& oldest = in_flight.front();
    const auto read = co_await oldest;
    failure = failure.ok() ? read.status() : failure;
    in_flight.pop_front();
  }
  co_return failure;
}

Task<Status> ChunkReader::Fetch(NodeSet* nodes) {
  for (const ChunkId& id : nodes->missing()) {
    auto bytes = co_await ReadWhole(id);
    if (!bytes.ok()) {
      co_return bytes.error();
    }
    if (Status status = nodes->Add(id, std::move(*bytes)); !status.ok()) {
      co_return status;
    }
  }
  nodes->ClearMissing();
  co_return Status::Ok();
}

Task<Result<std::vector<ChunkId>>> ChunkReader::FindChunks(const ChunkTree* tree, uint64_t first,
                                                           uint64_t count) {
  NodeSet nodes(geometry_.fan_out);
  while (true) {
    auto found = fs::FindChunks(geometry_, *tree, first, count, &nodes);
    if (found) {
      co_return std::move(*found);
    }
    const Status status = co_await Fetch(&nodes);
    if (!status.ok()) {
      co_return status;
    }
  }
}

Task<FsResult<uint64_t>> ChunkReader::Seek(const Content* content, uint64_t offset, int whence) {
  if (offset >= content->size) {
    co_return Errno(ENXIO);
  }
  if (!content->chunked) {
    co_return whence == SEEK_DATA ? offset : content->size;
  }
  NodeSet nodes(geometry_.fan_out);
  const uint64_t from = geometry_.ChunkOf(offset);
  while (true) {
    const auto found = whence == SEEK_DATA ? NextData(geometry_, content->tree, from, &nodes)
                                           : NextHole(geometry_, content->tree, from, &nodes);
    if (found) {
      const uint64_t at =
          *found == kNoChunk ? content->size : std::max(offset, geometry_.StartOf(*found));
      if (whence == SEEK_DATA && at >= content->size) {
        co_return Errno(ENXIO);
      }
      co_return std::min(at, content->size);
    }
    const Status fetched = co_await Fetch(&nodes);
    if (!fetched.ok()) {
      co_return ToErrno(fetched) == Errno(ENOENT) ? Errno(EIO) : ToErrno(fetched);
    }
  }
}

}  // namespace kvfs::fs
