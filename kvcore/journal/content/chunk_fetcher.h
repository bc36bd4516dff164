// ChunkFetcher: brings this node the chunks that journal records refer to. Thread-safe, but only
// one task may call FetchMissing().
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>

#include "kvcore/api/content_cache.h"
#include "kvcore/journal/state/shared.h"

namespace kvfs::journal {

// A reply, arranged for applying its records.
struct Received {
  // Borrows the reply, and takes its chunks.
  explicit Received(pb::FetchReply* from);

  pb::FetchReply* reply;
  std::map<Bytes, pb::ChunkData> chunks;               // by id
  std::set<std::pair<uint32_t, uint32_t>> superseded;  // indexes of a record and its put
};

// Returns the chunk with this id from a vault, or kNotFound.
using ChunkReading = std::function<Task<Result<Bytes>>(Bytes id)>;

class ChunkFetcher {
 public:
  struct Source {
    env::NodeId peer = 0;
    size_t width = 1;  // concurrent requests
    int64_t timeout_micros = 0;
    const ChunkReading* vault = nullptr;  // if set, it takes the place of the peer
  };
  // The vaults of this node.
  struct Fallback {
    std::function<bool()> exists;
    ChunkReading read;
  };

  using File = client::ContentCache::File;
  using Forecast = client::ContentCache::Forecast;
  // Tells which data a thin member wants with a record.
  struct Cache {
    // Whether the change that begins with this reference is to a file that is cached.
    std::function<bool(replication::ChunkRef)> is_cached;
    std::function<std::unique_ptr<Forecast>()> new_forecast;  // null if no pin is known
    // Keeps the file's chunks from eviction until the record is applied.
    std::function<void(File, Dot)> hold;
  };

  ChunkFetcher(const Shared& shared, Cache cache, Fallback fallback)
      : shared_(shared), cache_(std::move(cache)), fallback_(std::move(fallback)) {}

  enum class Outcome : uint8_t {
    kComplete,
    kSkipped,
    kGone,  // the source cannot supply one
  };
  // Stores the chunks of a record that this node lacks, one by one, so that a link that fails
  // halfway through a large record loses little. It skips superseded puts. A thin member needs the
  // data only of files that are cached, or that the record leaves under a pin.
  Task<Result<Outcome>> FetchFor(Received* received, int index, Source source, bool joins_stash);
  // Stores what the stashed records together bring under a pin. FetchFor() has judged each of them
  // without the others. Call it before they are applied.
  Task<Status> FetchPinned(Frontier stashed, Source source);

  // Asks all reachable members for the chunks without which records were applied.
  // Returns whether there were any, or why one is still missing. One that none of them has is left
  // to a content job.
  Task<Result<bool>> FetchMissing();
  bool is_complete() const { return complete_at_ == shared_.journal->missing_count(); }
  // Counts the chunks that this process has stored.
  uint64_t fetched_bytes() const { return fetched_bytes_; }
  // Fails with kNotFound if no reachable member and no vault has the chunk.
  Task<Status> FetchFromAny(pb::PendingDrop missing);

 private:
  struct Lacked {
    static Lacked Of(const pb::Record& record, const pb::Reference& put) {
      return {.put = put, .stamp = record.put_stamp(), .record = DotOf(record)};
    }

    pb::Reference put{};
    replication::pb::PkState stamp{};
    std::optional<Dot> record{};  // that puts it, if known
    pb::ChunkData sent{};         // empty if it was not in the reply
  };
  struct StashScan {
    Forecast* pins = nullptr;  // has followed all records
    Frontier stashed{};
    Frontier done{};  // applied, or in an earlier page
    Dot last{};       // to be applied
    bool has_more = true;
  };

  // Appends what there is to store for a record, and adds the record to `pins`, which may be null.
  // Returns the outcome if all of that arrives.
  Task<Result<Outcome>> FindLacked(Received* received, int index, Forecast* pins, bool only_data,
                                   std::vector<Lacked>* lacked);
  // Stores them. Returns whether the source could supply the first `needed`.
  Task<Result<bool>> FetchLacked(std::vector<Lacked>* lacked, size_t needed, bool expects_deltas,
                                 Source source);
  // Returns the chunk, as a delta if possible. It has no data if the source cannot supply it so.
  Task<Result<pb::ChunkData>> AskFor(const pb::Reference* put, Source source);
  // Fails with kNotFound if the source lacks the chunk, and with kCorruption if its copy is
  // damaged.
  Task<Status> FetchOne(replication::pb::PutChunkRequest put, std::optional<Dot> record,
                        Source source);

  // ---- Pins ----

  // Returns null if no pin counts. The next two accept that.
  std::unique_ptr<Forecast> NewForecast() const;
  Task<Status> Foresee(Forecast* pins, const pb::Record* record);
  // Returns whether `pins` cover the file, and then holds it until `record` is applied.
  Task<Result<bool>> HoldIfPinned(Forecast* pins, File file, Dot record);
  // Returns more of the stash's puts for pinned files, without those that it drops again.
  Task<Result<std::vector<Lacked>>> NextPinnedPuts(StashScan* scan);
  // These three return whether the source could supply all chunks.
  // Stores the content of the files that are pinned after their rename, as in a save through a
  // temporary file that an earlier record has written.
  Task<Result<bool>> FetchRenamed(Forecast* pins, Dot record, Source source);
  // Stores the content that the tree has for the file.
  Task<Result<bool>> FetchContent(File file, Source source);
  Task<Result<bool>> FetchAbsent(std::vector<Lacked> chunks, Source source);

  const Shared shared_;
  const Cache cache_;
  const Fallback fallback_;
  std::atomic<uint64_t> fetched_bytes_{0};
  std::atomic<uint64_t> complete_at_{
      UINT64_MAX};  // Journal::missing_count() when nothing was missing
};

}  // namespace kvfs::journal
