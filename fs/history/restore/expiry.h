// Erases history entries, and hands the files that they retain to the orphan reclaimer.
#pragma once

#include <optional>
#include "fs/history/restore/parts.h"
#include "kvcore/env/stop_flag.h"

namespace kvfs::fs::history {

struct Usage {
  uint64_t entries = 0;
  uint64_t bytes = 0;  // counts content that versions share once for each
};
Task<FsResult<Usage>> MeasureUsage(client::Client* client);
// Returns the end of the oldest batch, if there is one.
Task<FsResult<std::optional<int64_t>>> OldestBatch(client::Client* client);
// Returns the time up to which entries have gone early for lack of space, or 0.
Task<FsResult<int64_t>> ReadHorizon(client::Client* client);

// Erases the oldest batches: all that ended by `until`, and more until they sum to `bytes`.
Task<Errno> Expire(const Parts* parts, int64_t until, uint64_t bytes, const env::StopFlag* stop);
// Applies ThinEntries() to the directories with a batch that began in [after, until).
Task<Errno> Thin(const Parts* parts, int64_t after, int64_t until, int64_t now,
                 const env::StopFlag* stop);
// Erases entries of one directory, and frees their files.
Task<Errno> Purge(const Parts* parts, const Entries* entries);

}  // namespace kvfs::fs::history
