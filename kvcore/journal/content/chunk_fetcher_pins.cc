// ChunkFetcher: the content that records bring under the pins of a thin member.
#include "kvcore/journal/content/chunk_fetcher.h"
#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/log/record_cursor.h"

namespace kvfs::journal {

std::unique_ptr<ChunkFetcher::Forecast> ChunkFetcher::NewForecast() const {
  // A copied tree has the effects of records that are still to come, and nobody reads it yet.
  return shared_.caches() && shared_.journal->is_tree_current() ? cache_.new_forecast() : nullptr;
}

Task<Status> ChunkFetcher::Foresee(Forecast* pins, const pb::Record* record) {
  const Frontier itself{{record->actor(), record->counter()}};
  if (pins == nullptr || shared_.journal->HasApplied(itself)) {  // another peer was quicker
    co_return Status::Ok();
  }
  co_return co_await pins->Follow(record->facts());
}

Task<Result<bool>> ChunkFetcher::HoldIfPinned(Forecast* pins, File file, Dot record) {
  if (pins == nullptr) {
    co_return false;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const bool is_pinned, co_await pins->Covers(file));
  if (is_pinned) {
    cache_.hold(file, record);
  }
  co_return is_pinned;
}

Task<Result<bool>> ChunkFetcher::FetchAbsent(std::vector<Lacked> chunks, Source source) {
  std::vector<Lacked> absent;
  std::set<Bytes> ids;
  for (Lacked& one : chunks) {
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_here, shared_.journal->store()->Contains(
                                                     replication::ChunkDataKey(IdOf(one.put))));
    if (!is_here && ids.insert(one.put.id()).second) {
      absent.push_back(std::move(one));
    }
  }
  co_return co_await FetchLacked(&absent, absent.size(), /*expects_deltas=*/true, source);
}

Task<Result<bool>> ChunkFetcher::FetchContent(File file, Source source) {
  using Chunks = std::vector<client::ChunkDrop>;
  Journal* const journal = shared_.journal;
  const auto read_tops = [&] {
    return journal->tree()->TopChunks({.home = file.home, .ino = file.ino},
                                      client::TreeRules::Kept::kUnlessDeleted);
  };
  std::vector<Chunks> open;
  KVFS_CO_ASSIGN_OR_RETURN(open.emplace_back(), journal->ReadTree(read_tops));
  bool has_all = true;
  while (!open.empty()) {
    if (shared_.is_closing()) {
      co_return Status::Unavailable("the node is stopping");
    }
    const Chunks chunks = std::move(open.back());
    open.pop_back();
    std::vector<Lacked> wanted;
    for (const client::ChunkDrop& chunk : chunks) {
      wanted.push_back({.put = ToReference(chunk)});
    }
    KVFS_CO_ASSIGN_OR_RETURN(const bool has_these, co_await FetchAbsent(std::move(wanted), source));
    has_all = has_all && has_these;
    for (const client::ChunkDrop& node : chunks) {
      if (node.ref.level == 0) {
        continue;
      }
      const Result<Bytes> bytes = journal->store()->Get(replication::ChunkDataKey(node.id));
      if (bytes.ok()) {
        open.push_back(journal->tree()->rules()->ChunksBelow(node, *bytes));
      } else if (bytes.status().code() != Code::kNotFound) {
        co_return bytes.status();
      }
    }
  }
  co_return has_all;
}

Task<Result<bool>> ChunkFetcher::FetchRenamed(Forecast* pins, Dot record, Source source) {
  bool has_all = true;
  for (const File file : pins->renamed()) {
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_pinned, co_await HoldIfPinned(pins, file, record));
    if (is_pinned) {
      KVFS_CO_ASSIGN_OR_RETURN(const bool has_content, co_await FetchContent(file, source));
      has_all = has_all && has_content;
    }
  }
  co_return has_all;
}

Task<Result<std::vector<ChunkFetcher::Lacked>>> ChunkFetcher::NextPinnedPuts(StashScan* scan) {
  constexpr size_t kPutsPerPage = 65'536;
  std::map<Bytes, Lacked> puts;  // by reference
  RecordCursor cursor(shared_.journal->store(), scan->done, scan->stashed);
  scan->has_more = false;
  while (true) {
    KVFS_CO_ASSIGN_OR_RETURN(const std::optional<pb::Record> record, cursor.Next());
    if (!record.has_value()) {
      break;
    }
    // Also beyond the page, because only the state after the last record is shown.
    for (const pb::Reference& drop : record->drops()) {
      puts.erase(ReferenceKey(Table::kCached, IdOf(drop), RefOf(drop)));
    }
    scan->has_more = scan->has_more || puts.size() >= kPutsPerPage;
    if (scan->has_more) {
      continue;
    }
    for (const pb::Reference& put : record->puts()) {
      const replication::ChunkRef ref = RefOf(put);
      const File file{.home = ref.home, .ino = ref.ino};
      KVFS_CO_ASSIGN_OR_RETURN(const bool is_pinned,
                               co_await HoldIfPinned(scan->pins, file, scan->last));
      if (is_pinned) {
        puts[ReferenceKey(Table::kCached, IdOf(put), ref)] = Lacked::Of(*record, put);
      }
    }
    Raise(&scan->done, record->actor(), record->counter());
  }
  std::vector<Lacked> page;
  page.reserve(puts.size());
  for (auto& [reference, put] : puts) {
    page.push_back(std::move(put));
  }
  co_return page;
}

Task<Status> ChunkFetcher::FetchPinned(Frontier stashed, Source source) {
  const std::unique_ptr<Forecast> pins = NewForecast();
  if (pins == nullptr) {
    co_return Status::Ok();
  }
  StashScan scan{
      .pins = pins.get(), .stashed = std::move(stashed), .done = shared_.journal->extent().applied};
  for (RecordCursor cursor(shared_.journal->store(), scan.done, scan.stashed);;) {
    KVFS_CO_ASSIGN_OR_RETURN(const std::optional<pb::Record> record, cursor.Next());
    if (!record.has_value()) {
      break;
    }
    const Status followed = co_await Foresee(pins.get(), &*record);
    KVFS_CO_RETURN_IF_ERROR(followed);
    scan.last = DotOf(*record);
  }
  // The stash has waited for the records that drop what the source lacks. So such a chunk is lost,
  // which the mount reports.
  Result<bool> fetched = co_await FetchRenamed(pins.get(), scan.last, source);
  while (fetched.ok() && scan.has_more) {
    KVFS_CO_ASSIGN_OR_RETURN(std::vector<Lacked> page, co_await NextPinnedPuts(&scan));
    fetched = co_await FetchAbsent(std::move(page), source);
  }
  co_return fetched.status();
}

}  // namespace kvfs::journal
