// This mount's *entry* in a file's lock record: its session and its locks. Other mounts copy the
// entry when they write the record, so a merge can bring back one that its mount has withdrawn.
// Only that mount knows, and so it must correct the record. Pure.
#pragma once

#include <cstdint>

#include "fs/locks/lock_record.h"

namespace kvfs::fs {

// A node has one local-first mount at a time, so its other sessions have ended. Their entries count
// as this mount's.
struct EntryOwner {
  uint64_t session = 0;
  uint64_t node = 0;  // as in LockSession
};

bool HasEntryOf(const LockRecord& record, EntryOwner owner);
// Whether the record has an entry that is untrue of a mount which holds `mine`, and keeps the locks
// or does not.
bool HasOutdatedEntry(const LockRecord& record, EntryOwner owner, const LockList& mine, bool keeps);
// Replaces the entries of ended sessions with a keeper's entry of this one. Withdrawing that is a
// hand-over, so the next holder finds what those sessions have written.
void AdoptEndedSessions(EntryOwner owner, LockRecord* record);

}  // namespace kvfs::fs
