#include "kvcore/journal/cache/thin_cache.h"

#include "kvcore/base/hash.h"
#include "kvcore/journal/log/record_cursor.h"
#include "kvcore/model/store_items.h"

namespace kvfs::journal {

ThinCache::ThinCache(const Shared& shared, uint64_t limit_bytes, CacheKeeper::Filler fill)
    : shared_(shared),
      store_(shared.journal->store()),
      evictor_(shared, {.index = &index_,
                        .full = &full_,
                        .uses = &uses_,
                        .is_pinned = std::bind_front(&ThinCache::IsPinned, this)}),
      keeper_(shared, &index_, &full_, &evictor_, limit_bytes, std::move(fill)) {}

Status ThinCache::Load() {
  KVFS_RETURN_IF_ERROR(uses_.Load(store_));
  return index_.Load();
}

Task<void> ThinCache::SetPolicy(const Policy* policy) {
  const auto guard = co_await asking_.Lock();
  const std::lock_guard lock(telling_);
  policy_ = policy;
  keeper_.SetMayEvict(policy != nullptr);
}

Task<Result<bool>> ThinCache::IsPinned(File file) {
  const auto guard = co_await asking_.Lock();
  if (policy_ == nullptr) {
    co_return Status::Unavailable("the filesystem is not mounted");
  }
  // In this order, because the record may be applied between the two.
  if (incoming_.Contains(file)) {
    co_return true;
  }
  co_return co_await policy_->is_pinned(file);
}

// A record for such a file is applied with its chunks, or a readable version would give way to an
// unreadable one.
bool ThinCache::IsCached(client::ChunkRef ref) const {
  const bool is_cached = uses_.Find(ref.ino).value_or(Use()).is_kept || index_.HasChunkNear(ref);
  return is_cached && !keeper_.is_stuck();
}

std::unique_ptr<ThinCache::Forecast> ThinCache::NewForecast() {
  const std::lock_guard lock(telling_);
  return policy_ != nullptr ? policy_->new_forecast() : nullptr;
}

Task<Status> ThinCache::ReferToAbsent(const client::Commit* commit) {
  FullMembers::Puts puts;
  for (const replication::ChunkChange& chunk : replication::GroupByChunk(commit->chunks, {})) {
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_here,
                             store_->Contains(replication::ChunkDataKey(chunk.id)));
    if (!is_here && !chunk.data.has_value()) {
      puts.push_back(BarePut(chunk.id, chunk.puts.front()));
    }
  }
  const Status confirmed = co_await full_.Confirm(&puts);
  // Offline, the full members drop nothing until they have the record.
  co_return confirmed.code() == Code::kNotFound ? confirmed : Status::Ok();
}

Task<void> ThinCache::NoteCommit(const client::Commit* commit) {
  if (const std::lock_guard lock(telling_); policy_ != nullptr) {
    policy_->on_commit(*commit);
  }
  if (!commit->chunks.empty()) {
    co_await keeper_.AwaitRoom();
  }
}

Task<Result<client::ScanPage>> ThinCache::ScanLocal(Bytes pk, Bytes begin, Bytes end,
                                                    uint32_t limit) {
  Journal* const journal = shared_.journal;
  const auto lock = journal->LockTree();
  co_return journal->is_derived() && journal->has_tree()
      ? journal->burst()->Scan(pk, begin, end, limit)
      : CopyingError();
}

Result<Bytes> ThinCache::LoadPins() {
  KVFS_ASSIGN_OR_RETURN(const auto pins,
                        replication::StoreItems(store_).Read(CacheStateKey(CacheState::kPins)));
  return pins.value_or(Bytes());
}

Task<Status> ThinCache::SavePins(Bytes pins) {
  {
    const auto guard = co_await shared_.journal->LockWrites();
    KVFS_CO_RETURN_IF_ERROR(WriteCacheState(store_, CacheState::kPins, std::move(pins)));
  }
  co_return co_await store_->Sync(store_->LastPosition());
}

Task<Status> ThinCache::Store(client::ChunkId id, client::ChunkRef ref, Bytes bytes) {
  replication::pb::PutChunkRequest put = BarePut(id, ref);
  put.set_data(std::move(bytes));
  put.set_has_data(true);
  const auto stored = co_await shared_.chunks->Put(std::move(put));
  co_await keeper_.AwaitRoom();
  co_return stored.status();
}

Task<Result<Bytes>> ThinCache::Download(client::ChunkId id, client::ChunkRef ref) {
  Result<Bytes> bytes = co_await full_.Read(id);
  if (bytes.status().code() == Code::kNotFound) {
    if (const std::lock_guard lock(telling_); policy_ != nullptr) {
      policy_->on_lost({ref.home, ref.ino});
    }
  }
  co_return bytes;
}

Task<Result<Bytes>> ThinCache::Fetch(client::ChunkId id, client::ChunkRef ref) {
  KVFS_CO_ASSIGN_OR_RETURN(Bytes bytes, co_await Download(id, ref));
  if (!keeper_.is_stuck()) {
    const Status stored = co_await Store(id, ref, bytes);
    // The reader has its bytes, even if the cache has no room for them.
    if (!stored.ok() && stored.code() != Code::kNoSpace) {
      co_return stored;
    }
  }
  co_return bytes;
}

Task<Result<uint64_t>> ThinCache::Keep(client::ChunkId id, client::ChunkRef ref) {
  KVFS_CO_ASSIGN_OR_RETURN(const bool is_kept, store_->Contains(replication::ChunkRefKey(id, ref)));
  if (is_kept) {
    co_return uint64_t{0};
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto shared, co_await shared_.chunks->Put(BarePut(id, ref)));
  if (shared.stored()) {
    co_return uint64_t{0};
  }
  KVFS_CO_ASSIGN_OR_RETURN(Bytes bytes, co_await Download(id, ref));
  const uint64_t size = bytes.size();
  const Status stored = co_await Store(id, ref, std::move(bytes));
  KVFS_CO_RETURN_IF_ERROR(stored);
  co_return size;
}

Task<Result<ThinCache::Usage>> ThinCache::Measure() {
  (void)(co_await keeper_.AwaitIndex()).ok();  // else the figures grow while it is built
  KVFS_CO_ASSIGN_OR_RETURN(const Evictor::Survey survey, co_await evictor_.TakeSurvey(0));
  co_return survey.usage;
}

ThinCache::Keepers ThinCache::keepers() const {
  const auto members = shared_.members->Get();
  Bytes roles;
  for (const env::NodeId node : members->nodes) {
    roles += EncodePair(node, members->content.Includes(node) ? 1 : 0);
  }
  const Fill fill = members->filling.contains(shared_.self()) ? shared_.fill() : Fill::kDone;
  return {.digest = SipHash24({}, roles),
          .has_thin = !members->thin.empty(),
          .is_fetching = fill == Fill::kFetching,
          .awaits_absent = fill == Fill::kAwaitsAbsent};
}

Result<uint64_t> ThinCache::CountChunksOf(File file) {
  uint64_t count = 0;
  uint64_t next_position = 0;  // a position has several chunks until the old ones are dropped
  for (CacheIndex::Cursor cursor(store_, file); cursor.HasMore();) {
    KVFS_ASSIGN_OR_RETURN(const auto entries, cursor.Next());
    for (const CacheEntry& entry : entries) {
      if (entry.ref.level == 0 && entry.ref.position >= next_position) {
        next_position = entry.ref.position + 1;
        ++count;
      }
    }
  }
  return count;
}

Result<uint64_t> ThinCache::UnsentBytesOf(File file) {
  const Frontier sent = full_.Records();
  uint64_t bytes = 0;
  for (CacheIndex::Cursor cursor(store_, file); cursor.HasMore();) {
    KVFS_ASSIGN_OR_RETURN(const auto entries, cursor.Next());
    for (const CacheEntry& entry : entries) {
      bytes += entry.ref.level == 0 && !Has(sent, entry.record) ? entry.bytes : 0;
    }
  }
  return bytes;
}

Task<Result<uint64_t>> ThinCache::Evict(std::vector<File> files) {
  const Status indexed = co_await keeper_.AwaitIndex();
  KVFS_CO_RETURN_IF_ERROR(indexed);
  KVFS_CO_ASSIGN_OR_RETURN(const std::set<File> sharers, evictor_.SharersOf(files));
  KVFS_CO_ASSIGN_OR_RETURN(const uint64_t bytes,
                           co_await evictor_.Evict(&files, UINT64_MAX, Evictor::Held::kGo));
  // A restored file shares its chunks with the deleted one, which is taken apart only later.
  std::vector<File> deleted;
  for (const File file : sharers) {
    const auto guard = co_await asking_.Lock();
    if (policy_ != nullptr) {
      KVFS_CO_ASSIGN_OR_RETURN(const bool is_deleted, co_await policy_->is_deleted(file));
      if (is_deleted) {
        deleted.push_back(file);
      }
    }
  }
  const Result<uint64_t> more = co_await evictor_.Evict(&deleted, UINT64_MAX, Evictor::Held::kGo);
  co_return more.ok() ? Result<uint64_t>(bytes) : more;
}

}  // namespace kvfs::journal
