// Holding: the locks that this mount holds on one file, and how far they can be trusted. Pure.
#pragma once

#include <cstdint>

#include "fs/locks/lock_list.h"

namespace kvfs::fs {

struct Holding {
  LockList locks;            // empty until the content has been refreshed under them
  bool is_current = true;    // OwnLease::IsCurrent
  bool is_broken = false;    // OwnLease::is_broken
  bool has_revoked = false;  // they follow expired locks, whose holder may not know that yet
};

enum class ForeignWrite : uint8_t {
  kAllowed,    // locks are advisory, and may cover only a part of the file
  kUndecided,  // allowed only if a majority renews the lease
  kViolation,  // the writer may have believed that it held the same lock
};

// Decides what it means that another mount has changed the file's content.
ForeignWrite JudgeForeignWrite(const Holding& holding);

}  // namespace kvfs::fs
