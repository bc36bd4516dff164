#include "fs/history/restore/expiry.h"

#include <algorithm>
#include <cassert>
#include <map>
#include <set>
#include <span>
#include "fs/model/item_pages.h"
#include "kvcore/base/coding.h"

namespace kvfs::fs::history {
namespace {

constexpr uint32_t kBatchesPerPage = 4096;
constexpr size_t kEntriesPerCommit = 128;

enum class Urgency : uint8_t { kExpired, kNeedsSpace, kPurged };

ItemPages BatchPages(client::Client* client, uint32_t per_page) {
  return {client, IndexPk(), BatchPrefix(), keys::PrefixEnd(BatchPrefix()), per_page};
}

Task<FsResult<std::vector<pb::HistoryBatch>>> NextBatches(ItemPages* pages) {
  KVFS_CO_ASSIGN_OR_RETURN(const auto items, co_await pages->Next());
  std::vector<pb::HistoryBatch> batches;
  for (const client::Item& item : items) {
    if (!batches.emplace_back().ParseFromString(item.value())) {
      co_return Errno(EIO);
    }
  }
  co_return batches;
}

client::Write EraseBatch(const pb::HistoryBatch& batch) {
  return {client::Write::Kind::kErase, BatchKey(batch.first(), batch.directory()), {}};
}

// An editor renames the old version before it deletes it, so a purge also takes a file that another
// name's entry retains, if it has not changed since.
bool Releases(const Entry& entry, const pb::Inode& file, Urgency urgency) {
  return IsRetained(file) && (file.orphan_due_millis() == RetainedDueOf(entry) ||
                              (urgency == Urgency::kPurged && ChangedAt(file) <= entry.until()));
}

Task<Errno> TryErase(const Parts* parts, std::span<const StoredEntry> entries, Urgency urgency) {
  std::vector<InodeRef> refs;
  for (const StoredEntry& one : entries) {
    refs.push_back(RefOf(one.entry));
  }
  KVFS_CO_ASSIGN_OR_RETURN(auto files, co_await LoadInodes(parts->client, std::move(refs)));
  // A mount that has the file open has had no need to hold it so far. A full disk matters more.
  const int64_t grace = urgency == Urgency::kNeedsSpace ? 0 : parts->orphan_grace_micros;
  ChangeSet changes;
  changes.AllowReserve();
  std::set<Ino> released;
  for (size_t i = 0; i < entries.size(); ++i) {
    changes.Erase(entries[i].directory, entries[i].ck);
    std::optional<LoadedInode>& file = files[i];
    if (file.has_value() && Releases(entries[i].entry, file->record, urgency) &&
        released.insert(file->ref.ino).second) {
      if (file->in_conflict) {
        const auto resolved = co_await parts->names->GetAttr(file->ref);
        co_return resolved.ok() ? kRetry : resolved.error();
      }
      // The resolver may have added a job for the former due time.
      changes.EraseWork(file->ref.home, OrphanWork(file->record));
      file->record.set_orphan_due_millis((WallMicros(parts->env.clock) + grace) / 1000);
      changes.PutWork(file->ref.home, OrphanWork(file->record));
      changes.Update(*file);
    }
  }
  co_return co_await changes.Commit(parts->client);
}

// A commit takes only files of one birth directory, so that it spans at most two keys.
Task<Errno> Erase(const Parts* parts, Entries entries, Urgency urgency) {
  const auto home_of = [](const StoredEntry& one) { return one.entry.home(); };
  std::ranges::stable_sort(entries, {}, home_of);
  for (std::span<const StoredEntry> rest = entries; !rest.empty();) {
    const auto end = std::ranges::upper_bound(rest, home_of(rest[0]), {}, home_of);
    const auto piece = rest.first(std::min<size_t>(end - rest.begin(), kEntriesPerCommit));
    const Errno erased = co_await RetryOnConflict([&] { return TryErase(parts, piece, urgency); });
    KVFS_CO_RETURN_IF_ERROR(erased);
    assert(!piece.empty() && "the first entry is of its own birth directory");
    rest = rest.subspan(piece.size());
  }
  co_return Errno();
}

Task<Errno> ExpireIn(const Parts* parts, Ino directory, int64_t last_batch, Urgency urgency,
                     const env::StopFlag* stop) {
  const PageVisitor erase = [&](const Entries* page) -> Task<Errno> {
    if (*stop) {
      co_return EINTR;
    }
    Entries due = *page;
    std::erase_if(due, [&](const StoredEntry& one) { return one.entry.batch() > last_batch; });
    co_return co_await Erase(parts, std::move(due), urgency);
  };
  co_return co_await VisitEntries(parts->client, directory, AllEntriesPrefix(), &erase);
}

Task<Errno> RaiseHorizon(client::Client* client, int64_t time) {
  KVFS_CO_ASSIGN_OR_RETURN(const int64_t horizon, co_await ReadHorizon(client));
  std::vector<client::Write> writes(1, {client::Write::Kind::kPut, HorizonKey(), {}});
  PutBigEndian64(&writes[0].value, std::max(horizon, time));
  co_return co_await WriteIndex(client, std::move(writes));
}

// Takes erased entries out of the sizes of their batches.
Task<Errno> Uncount(const Parts* parts, const Entries* entries) {
  for (const StoredEntry& one : *entries) {
    const client::ItemKey key{IndexPk(), BatchKey(one.entry.batch(), one.directory)};
    const auto item = co_await parts->client->Get(key);
    KVFS_CO_RETURN_IF_ERROR(ToErrno(item.status()));
    pb::HistoryBatch batch;
    // The batch stays even if it seems empty: after a crash it has counted too few entries.
    if (item->has_value() && batch.ParseFromString((*item)->value())) {
      batch.set_entries(batch.entries() - std::min<uint64_t>(batch.entries(), 1));
      batch.set_bytes(batch.bytes() - std::min(batch.bytes(), BytesOf(one.entry)));
      std::vector<client::Write> writes(1, PutBatch(batch));
      const Errno written = co_await WriteIndex(parts->client, std::move(writes));
      KVFS_CO_RETURN_IF_ERROR(written);
    }
  }
  co_return Errno();
}

}  // namespace

Task<FsResult<Usage>> MeasureUsage(client::Client* client) {
  Usage usage;
  for (ItemPages pages = BatchPages(client, kBatchesPerPage); pages.HasMore();) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto batches, co_await NextBatches(&pages));
    for (const pb::HistoryBatch& batch : batches) {
      usage.entries += batch.entries();
      usage.bytes += batch.bytes();
    }
  }
  co_return usage;
}

Task<FsResult<std::optional<int64_t>>> OldestBatch(client::Client* client) {
  ItemPages pages = BatchPages(client, 1);
  KVFS_CO_ASSIGN_OR_RETURN(const auto batches, co_await NextBatches(&pages));
  co_return batches.empty() ? std::nullopt : std::optional(batches[0].last());
}

Task<FsResult<int64_t>> ReadHorizon(client::Client* client) {
  const client::ItemKey key{IndexPk(), HorizonKey()};
  const auto item = co_await client->Get(key);
  KVFS_CO_RETURN_IF_ERROR(ToErrno(item.status()));
  int64_t horizon = 0;
  // Mounts that raise it concurrently leave siblings, and each may have erased up to its own.
  for (size_t i = 0; item->has_value() && i < (*item)->siblings.size(); ++i) {
    ByteView value = (*item)->siblings[i].value;
    if (uint64_t time = 0; GetBigEndian64(&value, &time)) {
      horizon = std::max(horizon, static_cast<int64_t>(time));
    }
  }
  co_return horizon;
}

Task<Errno> Expire(const Parts* parts, int64_t until, uint64_t bytes, const env::StopFlag* stop) {
  const Urgency urgency = bytes > 0 ? Urgency::kNeedsSpace : Urgency::kExpired;
  Errno first_error;
  ItemPages pages = BatchPages(parts->client, kBatchesPerPage);
  for (bool is_done = false; !is_done && pages.HasMore() && !*stop;) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto batches, co_await NextBatches(&pages));
    std::map<Ino, std::vector<pb::HistoryBatch>> due;
    int64_t horizon = 0;
    for (const pb::HistoryBatch& batch : batches) {
      is_done |= batch.last() > until && bytes == 0;
      if (!is_done) {
        bytes -= std::min(bytes, batch.bytes());
        horizon = std::max(horizon, batch.last());
        due[batch.directory()].push_back(batch);
      }
    }
    if (horizon > 0) {  // first, so that no rewind takes a missing entry for a missing file
      const Errno raised = co_await RaiseHorizon(parts->client, horizon);
      KVFS_CO_RETURN_IF_ERROR(raised);
    }
    std::vector<client::Write> writes;
    for (auto next = due.begin(); next != due.end() && !*stop; ++next) {
      const Errno erased =
          co_await ExpireIn(parts, next->first, next->second.back().first(), urgency, stop);
      // A batch stays listed until its entries are gone, so that the next pass finds them again.
      if (erased.ok()) {
        std::ranges::transform(next->second, std::back_inserter(writes), EraseBatch);
      }
      first_error = first_error.ok() ? erased : first_error;
    }
    const Errno written = co_await WriteIndex(parts->client, std::move(writes));
    KVFS_CO_RETURN_IF_ERROR(written);
    parts->run_jobs_soon();
  }
  co_return first_error;
}

Task<Errno> Purge(const Parts* parts, const Entries* entries) {
  const Errno erased = co_await Erase(parts, *entries, Urgency::kPurged);
  KVFS_CO_RETURN_IF_ERROR(erased);
  co_return co_await Uncount(parts, entries);
}

Task<Errno> Thin(const Parts* parts, int64_t after, int64_t until, int64_t now,
                 const env::StopFlag* stop) {
  std::set<Ino> directories;
  ItemPages pages(parts->client, IndexPk(), BatchKey(std::max<int64_t>(after, 0), 0),
                  BatchKey(std::max<int64_t>(until, 0), 0), kBatchesPerPage);
  while (pages.HasMore()) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto batches, co_await NextBatches(&pages));
    for (const pb::HistoryBatch& batch : batches) {
      directories.insert(batch.directory());
    }
  }
  const PageVisitor thin = [&](const Entries* page) -> Task<Errno> {
    const Thinned thinned = ThinEntries(*page, now);
    if (thinned.erased.empty() || *stop) {
      co_return *stop ? EINTR : 0;
    }
    ChangeSet changes;  // first, so that no rewind takes a missing entry for a missing file
    for (const StoredEntry& one : thinned.extended) {
      changes.Put(one.directory, one.ck, one.entry.SerializeAsString());
    }
    Errno done = co_await changes.Commit(parts->client);
    KVFS_CO_RETURN_IF_ERROR(done);
    done = co_await Erase(parts, thinned.erased, Urgency::kExpired);
    KVFS_CO_RETURN_IF_ERROR(done);
    co_return co_await Uncount(parts, &thinned.erased);
  };
  for (const Ino directory : directories) {
    const Errno done = co_await VisitEntries(parts->client, directory, AllEntriesPrefix(), &thin);
    KVFS_CO_RETURN_IF_ERROR(done);
  }
  co_return Errno();
}

}  // namespace kvfs::fs::history
