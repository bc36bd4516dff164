#include "kvcore/journal/cache/evictor.h"

#include <algorithm>
#include <map>
#include <set>

#include "kvcore/model/messages.h"
#include "kvcore/model/pk_items.h"

namespace kvfs::journal {
namespace {

struct ReusedFile {
  UseRank rank;
  uint64_t cached_bytes = 0;
};
using ReusedFiles = std::map<Evictor::File, ReusedFile>;

// The smallest is evicted first.
struct AgedFile {
  int64_t used_millis = 0;  // of its last use, or of its newest chunk
  Evictor::File file{};

  auto operator<=>(const AgedFile&) const = default;
};

// Orders the files as a segmented LRU list does: the best of `reused` that fit into `room` go last,
// and the others go by age among the files of `by_age`.
std::vector<Evictor::File> OrderVictims(std::set<AgedFile> by_age, const ReusedFiles& reused,
                                        uint64_t room) {
  std::multimap<UseRank, Evictor::File, std::greater<>> best_first;
  for (const auto& [file, one] : reused) {
    best_first.emplace(one.rank, file);
  }
  std::vector<Evictor::File> order;  // reversed
  for (const auto& [rank, file] : best_first) {
    if (const uint64_t bytes = reused.at(file).cached_bytes; bytes <= room) {
      room -= bytes;
      order.push_back(file);
    } else {
      by_age.insert(AgedFile{.used_millis = rank.last_millis, .file = file});
    }
  }
  for (auto newest = by_age.rbegin(); newest != by_age.rend(); ++newest) {
    order.push_back(newest->file);
  }
  std::ranges::reverse(order);
  return order;
}

std::vector<client::ChunkDrop> ChunksOf(const std::vector<CacheEntry>& entries) {
  std::vector<client::ChunkDrop> chunks;
  chunks.reserve(entries.size());
  for (const CacheEntry& entry : entries) {
    chunks.push_back({entry.id, entry.ref});
  }
  return chunks;
}

}  // namespace

Task<Result<Evictor::Survey>> Evictor::TakeSurvey(uint64_t protected_bytes) {
  constexpr size_t kMaxListedFiles = 65'536;
  const Frontier sent = parts_.full->Records();
  Survey survey;
  std::set<AgedFile> by_age;
  AgedFile current;
  ReusedFiles reused;  // bounded by the table of uses
  UseRank rank;
  bool is_pinned = false;
  for (CacheIndex::Cursor cursor(shared_.journal->store());
       cursor.HasMore() && !shared_.is_closing();) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto entries, cursor.Next());
    for (const CacheEntry& entry : entries) {
      if (entry.ref.level > 0) {
        continue;  // tree nodes are metadata
      }
      // This machine may have the only copy until a full member has the record.
      if (!Has(sent, entry.record)) {
        survey.usage.unsent_bytes += entry.bytes;
        continue;
      }
      if (const File file = entry.file(); file != current.file) {
        rank = RecentUses::RankOf(parts_.uses->Find(file.ino).value_or(RecentUses::Use()));
        current = {.used_millis = rank.last_millis, .file = file};
        KVFS_CO_ASSIGN_OR_RETURN(is_pinned, co_await parts_.is_pinned(file));
      }
      (is_pinned ? survey.usage.pinned_bytes : survey.usage.cached_bytes) += entry.bytes;
      if (!is_pinned && rank.reuse != UseRank::Reuse::kNone) {
        ReusedFile& file = reused[current.file];
        file.rank = rank;
        file.cached_bytes += entry.bytes;
      } else if (!is_pinned) {
        by_age.erase(current);
        current.used_millis = std::max(current.used_millis, entry.millis);
        by_age.insert(current);
      }
      if (by_age.size() > kMaxListedFiles) {
        by_age.erase(std::prev(by_age.end()));
      }
    }
    (void)co_await shared_.Sleep(1);  // lets other tasks have the thread
  }
  // Files that the list has no room for must go before any reused one. A later survey finds them.
  if (by_age.size() == kMaxListedFiles) {
    reused.clear();
  }
  survey.victims = OrderVictims(std::move(by_age), reused, protected_bytes);
  co_return survey;
}

Task<Result<uint64_t>> Evictor::EvictBatch(std::vector<CacheEntry> entries, Held held) {
  const auto members = shared_.members->Get();
  const Status confirmed = co_await parts_.full->HandOver(ChunksOf(entries));
  KVFS_CO_RETURN_IF_ERROR(confirmed);
  uint64_t evicted = 0;
  std::vector<CacheEntry> unconfirmed;
  for (const CacheEntry& entry : entries) {
    const auto guard = co_await shared_.journal->LockWrites();
    if (!members->Caches(shared_.self())) {
      co_return Status::Busy("the layout has changed");  // the others may rely on this node now
    }
    if (shared_.members->Get() != members) {
      unconfirmed.push_back(entry);  // other members may have to have it now
      continue;
    }
    // A later record may need the bytes: its receiver can have dropped what it just confirmed.
    KVFS_CO_ASSIGN_OR_RETURN(const auto now, parts_.index->Find(entry.id, entry.ref));
    const File file = entry.file();
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_pinned, co_await parts_.is_pinned(file));
    // No record has the chunks of a held file for good, so a sweep may take the confirmed copy.
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_unreleased,
                             shared_.journal->burst()->Puts(entry.id, entry.ref));
    if (!now.has_value() || now->record != entry.record || is_pinned || is_unreleased ||
        (held == Held::kStay && parts_.uses->IsHeld(entry.id))) {
      continue;
    }
    parts_.uses->Set(file.ino, std::nullopt);  // first, so that the mount does not fetch it again
    // History can do without it too: a full member has it, and keeps it for the same period.
    std::vector<replication::StoreWrite> release(
        1, replication::WriteOf(replication::ChunkHoldKey(entry.id), std::nullopt));
    KVFS_CO_RETURN_IF_ERROR(shared_.journal->store()->Apply(std::move(release), {}).status());
    replication::pb::DropChunkRequest drop;
    drop.set_id(Bytes(AsBytes(entry.id)));
    *drop.add_refs() = replication::ToProto(entry.ref);
    *drop.mutable_stamp() =
        replication::ToProto(replication::PkState{.epoch = {.number = UINT64_MAX}});
    const Status dropped = co_await shared_.chunks->Drop(std::move(drop));
    KVFS_CO_RETURN_IF_ERROR(dropped);
    evicted += entry.bytes;
  }
  if (!unconfirmed.empty()) {
    KVFS_CO_ASSIGN_OR_RETURN(const uint64_t rest,
                             co_await EvictBatch(std::move(unconfirmed), held));
    evicted += rest;
  }
  co_return evicted;
}

Task<Result<uint64_t>> Evictor::Evict(const std::vector<File>* files, uint64_t bytes, Held held) {
  constexpr size_t kEntriesPerBatch = 1024;
  const Frontier sent = parts_.full->Records();
  std::vector<CacheEntry> batch;
  uint64_t chosen = 0;
  uint64_t evicted = 0;
  for (const File& file : *files) {
    if (chosen >= bytes) {
      break;
    }
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_hidden,
                             parts_.full->IsHiddenFromAny({.home = file.home, .ino = file.ino}));
    if (is_hidden) {
      continue;  // its drops free it
    }
    for (CacheIndex::Cursor cursor(shared_.journal->store(), file);
         cursor.HasMore() && chosen < bytes;) {
      KVFS_CO_ASSIGN_OR_RETURN(const auto entries, cursor.Next());
      for (const CacheEntry& entry : entries) {
        if (chosen < bytes && entry.ref.level == 0 && Has(sent, entry.record) &&
            (held == Held::kGo || !parts_.uses->IsHeld(entry.id))) {
          chosen += batch.emplace_back(entry).bytes;
        }
      }
      if (batch.size() >= kEntriesPerBatch) {
        KVFS_CO_ASSIGN_OR_RETURN(const uint64_t gone, co_await EvictBatch(batch, held));
        evicted += gone;
        batch.clear();
      }
    }
  }
  if (!batch.empty()) {
    KVFS_CO_ASSIGN_OR_RETURN(const uint64_t gone, co_await EvictBatch(std::move(batch), held));
    evicted += gone;
  }
  co_return evicted;
}

Result<std::set<Evictor::File>> Evictor::SharersOf(const std::vector<File>& files) const {
  replication::LocalStore* const store = shared_.journal->store();
  std::set<File> sharers;
  for (const File& file : files) {
    for (CacheIndex::Cursor cursor(store, file); cursor.HasMore();) {
      KVFS_ASSIGN_OR_RETURN(const auto entries, cursor.Next());
      for (const CacheEntry& entry : entries) {
        const auto references = store->Scan(replication::ChunkHoldKey(entry.id) + '\0',
                                            replication::ChunkRefRange(entry.id).second);
        constexpr int kMaxSharers = 16;  // a chunk that is everywhere must not cost its square
        for (int i = 0; i < kMaxSharers && references->Valid(); ++i, references->Next()) {
          KVFS_ASSIGN_OR_RETURN(const auto key, replication::ParseKey(references->key(), false));
          KVFS_ASSIGN_OR_RETURN(const auto ref, replication::DecodeRefCk(key.ck));
          if (ref.ino != file.ino) {
            sharers.insert({ref.home, ref.ino});
          }
        }
        KVFS_RETURN_IF_ERROR(references->status());
      }
    }
  }
  return sharers;
}

Task<Status> Evictor::HandBack() {
  for (CacheIndex::Cursor cursor(shared_.journal->store()); cursor.HasMore();) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto entries, cursor.Next());
    std::vector<client::ChunkDrop> chunks;
    for (const client::ChunkDrop& chunk : ChunksOf(entries)) {
      KVFS_CO_ASSIGN_OR_RETURN(const bool is_hidden, parts_.full->IsHiddenFromAny(chunk.ref));
      if (!is_hidden) {
        chunks.push_back(chunk);
      }
    }
    const Status confirmed = co_await parts_.full->HandOver(std::move(chunks));
    KVFS_CO_RETURN_IF_ERROR(confirmed);
  }
  co_return Status::Ok();
}

}  // namespace kvfs::journal
