// RecordStash: records that are on this node's disk but not applied yet.
//
// A sender leaves out, or has deleted, the chunks that later records have dropped. A state
// between such a chunk's put and its drop cannot be read. The machine therefore stashes the records
// from the put on, and applies them when it has the rest and no longer needs the link. Thread-safe.
#pragma once

#include <atomic>

#include "kvcore/journal/state/log_syncer.h"
#include "kvcore/journal/state/shared.h"

namespace kvfs::journal {

class RecordStash {
 public:
  RecordStash(const Shared& shared, LogSyncer* syncer)
      : shared_(shared), syncer_(syncer), apply_lock_(shared.scheduler) {}

  // Finds out whether the previous process was interrupted in Apply(). Call it first.
  Status Load();

  Task<Status> Add(const pb::Record* record);
  // Applies the stashed records `upto`, and those of an interrupted call.
  Task<Status> Apply(Frontier upto);

  // Whether the journal may be in a state that cannot be read.
  bool is_applying() const { return is_applying_; }

 private:
  Task<Status> ApplyLocked(Frontier upto);

  const Shared shared_;
  LogSyncer* const syncer_;
  env::AsyncMutex apply_lock_;
  std::atomic<bool> is_applying_{false};
};

}  // namespace kvfs::journal
