// RescuedRecords: the records that `kvfs rebuild` has read from this machine's damaged store.
//
// The new store first copies another machine's tree. It then applies those of the records that it
// still lacks, which are the unsent work, as if a peer had sent them. Thread-safe, but only one
// task may call Apply().
#pragma once

#include "kvcore/journal/state/log_syncer.h"
#include "kvcore/journal/state/shared.h"

namespace kvfs::journal {

// Returns the key under which a new store takes the record.
Bytes RescuedKey(const pb::Record& record);

class RescuedRecords {
 public:
  RescuedRecords(const Shared& shared, LogSyncer* syncer) : shared_(shared), syncer_(syncer) {}

  Status Load();
  bool is_pending() const { return is_pending_; }
  // Returns whether it has ended them. Fails with kUnavailable while another machine may have a
  // record that precedes them.
  Task<Result<bool>> Apply();

 private:
  Task<Status> ApplyOne(const pb::Record* record);
  // Puts empty records in the place of those that were unreadable, so that `next` can follow.
  Task<Status> FillGaps(const Counts* lacking, const pb::Record* next);

  const Shared shared_;
  LogSyncer* const syncer_;
  std::atomic<bool> is_pending_{false};
};

}  // namespace kvfs::journal
