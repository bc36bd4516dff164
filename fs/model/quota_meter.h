// QuotaMeter: who says whether more may be put below a directory with a quota, and is told what
// was.
//
// Every inode names in its record the directory whose quota it counts for (`project`: the nearest
// one above it that had a quota when it was made; 0: none). Thread-safe.
#pragma once

#include <cstdint>

#include "fs/model/inode_store.h"
#include "fs/model/types.h"
#include "kvcore/base/task.h"

namespace kvfs::fs {

// What an inode takes, as stat(2) counts it.
inline int64_t ChargeOf(const Attr& attr) { return static_cast<int64_t>(attr.blocks_512 * 512); }

class QuotaMeter {
 public:
  virtual ~QuotaMeter() = default;

  // EDQUOT: so much more does not fit.
  virtual Task<Errno> Admit(Ino project, uint64_t bytes, uint64_t files) = 0;
  virtual void Note(Ino project, int64_t bytes, int64_t files) = 0;
};

}  // namespace kvfs::fs
