#include "kvcore/journal/cache/cache_index.h"

#include <algorithm>

#include "kvcore/base/coding.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/model/store_items.h"

namespace kvfs::journal {
namespace {

constexpr size_t kCachePageEntries = 1024;

}  // namespace

Result<CacheEntry> ParseCacheEntry(ByteView key, ByteView value) {
  CacheEntry entry;
  pb::CachedReference stored;
  constexpr size_t kPrefixBytes = 2;
  if (key.size() != kPrefixBytes + 3 * sizeof(uint64_t) + 1 + entry.id.size() ||
      !stored.ParseFromArray(value.data(), static_cast<int>(value.size()))) {
    return Status::Corruption("malformed entry in the index of the cache");
  }
  key.remove_prefix(kPrefixBytes);
  GetBigEndian64(&key, &entry.ref.home);
  GetBigEndian64(&key, &entry.ref.ino);
  entry.ref.level = static_cast<uint8_t>(key.front());
  key.remove_prefix(1);
  GetBigEndian64(&key, &entry.ref.position);
  std::ranges::copy(key, entry.id.begin());
  entry.bytes = stored.bytes();
  entry.millis = stored.millis();
  entry.record = {stored.actor(), stored.counter()};
  return entry;
}

Status WriteCacheState(replication::LocalStore* store, CacheState state,
                       std::optional<Bytes> value) {
  return store->Apply({replication::WriteOf(CacheStateKey(state), std::move(value))}, {}).status();
}

CacheIndex::Cursor::Cursor(replication::LocalStore* store)
    : store_(store), next_(TablePrefix(Table::kCached)), end_(replication::PrefixEnd(next_)) {}

CacheIndex::Cursor::Cursor(replication::LocalStore* store, client::ContentCache::File file)
    : store_(store), next_(NumberKey(Table::kCached, file.home)) {
  PutBigEndian64(&next_, file.ino);
  end_ = replication::PrefixEnd(next_);
}

Result<std::vector<CacheEntry>> CacheIndex::Cursor::Next() {
  std::vector<CacheEntry> entries;
  const auto rows = store_->Scan(next_, end_);
  for (; rows->Valid() && entries.size() < kCachePageEntries; rows->Next()) {
    KVFS_ASSIGN_OR_RETURN(entries.emplace_back(), ParseCacheEntry(rows->key(), rows->value()));
  }
  KVFS_RETURN_IF_ERROR(rows->status());
  next_ = rows->Valid() ? Bytes(rows->key()) : Bytes();
  return entries;
}

Status CacheIndex::Load() {
  KVFS_ASSIGN_OR_RETURN(is_built_, store_->Contains(CacheStateKey(CacheState::kIndexed)));
  shared_.chunks->SetObserver(is_built_ || shared_.caches() ? this : nullptr);
  return Status::Ok();
}

Task<Status> CacheIndex::Build() {
  shared_.chunks->SetObserver(this);
  // The observer sees the puts from here on, and the listing must see all earlier ones.
  const auto earlier_puts = co_await shared_.chunks->Mark();
  KVFS_CO_RETURN_IF_ERROR(earlier_puts.status());
  replication::pb::ListChunksRequest request;
  request.set_limit(kCachePageEntries);
  for (bool has_more = true; has_more;) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto page, shared_.chunks->List(request, /*partition_bits=*/0));
    for (const replication::pb::ListedChunk& chunk : page.chunks()) {
      const Status added = co_await AddListed(&chunk);
      KVFS_CO_RETURN_IF_ERROR(added);
      request.set_after(chunk.id());
    }
    has_more = page.more();
    const bool goes_on = co_await shared_.Sleep(1);
    if (!goes_on) {
      co_return Status::Unavailable("the node is stopping");
    }
  }
  KVFS_CO_RETURN_IF_ERROR(WriteCacheState(store_, CacheState::kIndexed, Bytes()));
  is_built_ = true;
  co_return Status::Ok();
}

Task<Status> CacheIndex::AddListed(const replication::pb::ListedChunk* chunk) {
  const Status admitted = co_await replication::AdmitEvenIfFull(store_, chunk->ByteSizeLong());
  KVFS_CO_RETURN_IF_ERROR(admitted);
  std::vector<replication::ChunkChange> changes(1);
  replication::ChunkChange& change = changes[0];
  KVFS_CO_ASSIGN_OR_RETURN(change.id, replication::ChunkIdOf(chunk->id()));
  const auto guards = co_await shared_.chunks->Lock(&changes);
  // A reference does not say which record has put it last, so all wait for the latest one.
  const Dot latest{shared_.journal->actor(), shared_.journal->own_records()};
  std::vector<replication::StoreWrite> writes;
  for (const auto& listed : chunk->refs()) {
    const replication::pb::ChunkRef& ref = listed.ref();
    change.puts.push_back(
        {ref.home(), ref.ino(), static_cast<uint8_t>(ref.level()), ref.position()});
  }
  KVFS_CO_RETURN_IF_ERROR(OnPut(change, latest, &writes));
  co_return store_->Apply(std::move(writes), {}).status();
}

Task<Status> CacheIndex::Erase() {
  KVFS_CO_RETURN_IF_ERROR(WriteCacheState(store_, CacheState::kIndexed, std::nullopt));
  is_built_ = false;
  shared_.chunks->SetObserver(nullptr);
  for (Cursor cursor(store_); cursor.HasMore();) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto entries, cursor.Next());
    std::vector<replication::StoreWrite> writes;
    for (const CacheEntry& entry : entries) {
      writes.push_back(
          replication::WriteOf(ReferenceKey(Table::kCached, entry.id, entry.ref), std::nullopt));
    }
    const Status admitted = co_await replication::AdmitEvenIfFull(store_, 64 * writes.size());
    KVFS_CO_RETURN_IF_ERROR(admitted);
    KVFS_CO_RETURN_IF_ERROR(store_->Apply(std::move(writes), {}).status());
  }
  co_return Status::Ok();
}

Result<std::optional<CacheEntry>> CacheIndex::Find(const replication::ChunkId& id,
                                                   const replication::ChunkRef& ref) const {
  const Bytes key = ReferenceKey(Table::kCached, id, ref);
  KVFS_ASSIGN_OR_RETURN(const auto stored, replication::StoreItems(store_).Read(key));
  std::optional<CacheEntry> entry;
  if (stored.has_value()) {
    KVFS_ASSIGN_OR_RETURN(entry, ParseCacheEntry(key, *stored));
  }
  return entry;
}

bool CacheIndex::HasChunkNear(replication::ChunkRef ref) const {
  replication::ChunkRef after = ref;
  ++after.position;
  ref.position -= ref.position > 0 ? 1 : 0;
  return store_
      ->Scan(ReferenceKey(Table::kCached, {}, ref), ReferenceKey(Table::kCached, {}, after))
      ->Valid();
}

Status CacheIndex::OnPut(const replication::ChunkChange& change, std::optional<Dot> record,
                         std::vector<replication::StoreWrite>* writes) {
  pb::CachedReference value;
  int64_t millis = 0;  // so that a snapshot's references do not push out what is in use
  if (change.data.has_value()) {
    value.set_bytes(change.data->size());
    millis = shared_.clock->WallNanos() / 1'000'000;
  } else if (const auto size = store_->SizeOf(replication::ChunkDataKey(change.id)); size.ok()) {
    value.set_bytes(size->raw_bytes);
  } else {
    return size.status().code() == Code::kNotFound ? Status::Ok() : size.status();
  }
  for (const replication::ChunkRef& ref : change.puts) {
    KVFS_ASSIGN_OR_RETURN(const auto found, Find(change.id, ref));
    const CacheEntry before = found.value_or(CacheEntry());
    value.set_millis(std::max(millis, before.millis));
    value.set_actor(record.value_or(before.record).epoch);
    value.set_counter(record.value_or(before.record).counter);
    writes->push_back(replication::WriteOf(ReferenceKey(Table::kCached, change.id, ref),
                                           value.SerializeAsString()));
    added_bytes_ += found.has_value() || ref.level > 0 ? 0 : value.bytes();
  }
  return Status::Ok();
}

void CacheIndex::OnDrop(const replication::ChunkChange& change,
                        std::vector<replication::StoreWrite>* writes) {
  for (const replication::ChunkRef& ref : change.drops) {
    writes->push_back(
        replication::WriteOf(ReferenceKey(Table::kCached, change.id, ref), std::nullopt));
  }
}

}  // namespace kvfs::journal
