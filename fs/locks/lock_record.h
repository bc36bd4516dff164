// LockRecord: the item that says who has locked a file (doc/formats/filesystem.md). Pure.
#pragma once

#include <map>

#include "fs/locks/lock_list.h"
#include "kvcore/base/status.h"
#include "kvcore/api/types.h"

namespace kvfs::fs {

// One mount that holds locks.
struct LockSession {
  uint64_t renewals = 0;  // grows while it is there
  uint32_t lease_millis = 0;
  // It need not say here which locks it has; the file is its own until it does.
  bool keeps = false;
  uint64_t idle_node = 0;  // of a mount that keeps the locks, holds none and has stopped renewing
  Bytes machine{};
  uint64_t node = 0;  // of a local-first mount, else 0

  bool operator==(const LockSession&) const = default;
};

inline constexpr uint32_t kMaxLeaseMillis = 3'600'000;

struct LockRecord {
  std::map<uint64_t, LockSession> sessions;
  LockList locks;
  bool wanted = false;  // by another one than the session that keeps them
};

Bytes EncodeLocks(const LockRecord& record);
// Takes hostile bytes: kCorruption.
Result<LockRecord> DecodeLocks(ByteView value);
// Merges the sides of a network partition: each mount's latest entry counts. A local-first mount
// that some side lacks may have released its locks there, so it counts as a keeper, and is asked.
Result<LockRecord> DecodeLocks(const client::Item& item);

}  // namespace kvfs::fs
