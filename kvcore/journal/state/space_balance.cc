#include "kvcore/journal/state/space_balance.h"

#include <algorithm>
#include <cassert>
#include "kvcore/journal/log/entry_check.h"
#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/log/record_plan.h"
#include "kvcore/model/store_items.h"

namespace kvfs::journal {
namespace {

constexpr uint64_t kTypicalChunkBytes = 128U << 10;
constexpr uint64_t kWorthRetryingBytes = 16U << 20;
constexpr uint64_t kSampledDrops = 1024;

uint64_t FreedByDrop(const replication::ChunkInfo& chunk) {
  return chunk.references == 1 ? chunk.stored_bytes : 0;
}

std::unique_ptr<replication::StoreIterator> ScanTable(replication::LocalStore* store, Table table) {
  return store->Scan(TablePrefix(table), replication::PrefixEnd(TablePrefix(table)));
}

}  // namespace

Result<uint64_t> QueuedDropBytes(replication::LocalStore* store) {
  uint64_t count = 0;
  uint64_t sampled_bytes = 0;
  const auto drops = ScanTable(store, Table::kDrop);
  for (; drops->Valid(); drops->Next()) {
    if (!IsSurvivorKey(drops->key()) && ++count <= kSampledDrops) {
      KVFS_ASSIGN_OR_RETURN(const pb::PendingDrop drop, ParseDrop(drops->value()));
      KVFS_ASSIGN_OR_RETURN(const auto chunk,
                            replication::StoreItems(store).GetChunkInfo(IdOf(drop.reference())));
      sampled_bytes += FreedByDrop(chunk);
    }
  }
  KVFS_RETURN_IF_ERROR(drops->status());
  return count <= kSampledDrops ? sampled_bytes : sampled_bytes / kSampledDrops * count;
}

Status SpaceBalance::Add(const pb::Record& record) {
  if (!Raise(&records_, record.actor(), record.counter())) {
    return Status::Ok();
  }
  const auto new_chunks = std::ranges::count_if(record.puts(), &pb::Reference::is_new);
  const uint64_t average = record.bytes() / std::max<uint64_t>(new_chunks, 1);
  for (const pb::Reference& put : record.puts()) {
    KVFS_RETURN_IF_ERROR(AddPut(put, average));
  }
  for (const pb::Reference& drop : record.drops()) {
    KVFS_RETURN_IF_ERROR(AddDrop(drop));
  }
  return Status::Ok();
}

Status SpaceBalance::AddPut(const pb::Reference& put, uint64_t new_chunk_bytes) {
  KVFS_ASSIGN_OR_RETURN(const bool is_here, store_->Contains(replication::ChunkDataKey(IdOf(put))));
  KVFS_ASSIGN_OR_RETURN(const bool is_missing,
                        store_->Contains(ReferenceKey(Table::kMissing, IdOf(put), RefOf(put))));
  if (is_here || is_missing) {  // Judge() counts the missing chunks itself
    return Status::Ok();
  }
  Lacking& file = lacking_[put.ref().ino()];
  // The release of a held file repeats the puts that have gone ahead, and one drop ends both.
  if (!put.is_new() && file.repeatable > 0) {
    --file.repeatable;
    return Status::Ok();
  }
  ++file.chunks;
  file.repeatable += put.is_new() ? 1 : 0;
  file.bytes += put.is_new() ? new_chunk_bytes : kTypicalChunkBytes;
  return Status::Ok();
}

Status SpaceBalance::AddDrop(const pb::Reference& drop) {
  KVFS_ASSIGN_OR_RETURN(const bool is_missing,
                        store_->Contains(ReferenceKey(Table::kMissing, IdOf(drop), RefOf(drop))));
  if (is_missing) {
    freed_bytes_ += kTypicalChunkBytes;  // as much as Judge() counts for it
    return Status::Ok();
  }
  KVFS_ASSIGN_OR_RETURN(const auto chunk, replication::StoreItems(store_).GetChunkInfo(IdOf(drop)));
  KVFS_ASSIGN_OR_RETURN(const bool is_queued,
                        store_->Contains(ReferenceKey(Table::kDrop, IdOf(drop), RefOf(drop))));
  // Judge() counts the queued drops itself.
  freed_bytes_ += is_queued ? 0 : FreedByDrop(chunk);
  // A chunk that the run both puts and drops need never be stored.
  if (const auto file = lacking_.find(drop.ref().ino()); !chunk.present && file != lacking_.end()) {
    assert(file->second.chunks > 0 && "an entry goes with its last chunk");
    file->second.bytes -= file->second.bytes / file->second.chunks;
    if (--file->second.chunks == 0) {
      lacking_.erase(file);
    }
  }
  return Status::Ok();
}

Result<SpaceBalance::Verdict> SpaceBalance::Judge() const {
  uint64_t needed = 0;
  for (const auto& [ino, file] : lacking_) {
    needed += file.bytes;
  }
  const auto missing = ScanTable(store_, Table::kMissing);
  for (; missing->Valid(); missing->Next()) {
    needed += kTypicalChunkBytes;
  }
  KVFS_RETURN_IF_ERROR(missing->status());
  KVFS_ASSIGN_OR_RETURN(const auto space, store_->GetSpace());
  KVFS_ASSIGN_OR_RETURN(const uint64_t queued, QueuedDropBytes(store_));
  if (space.available_bytes >= kWorthRetryingBytes) {
    return Verdict::kHasRoom;
  }
  return needed <= space.available_bytes + freed_bytes_ + queued ? Verdict::kFits : Verdict::kFull;
}

}  // namespace kvfs::journal
