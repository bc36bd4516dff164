// Lists a directory as it was, one page of names at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>

#include "fs/history/restore/past_tree.h"
#include "kvcore/base/bytes.h"
#include "kvcore/base/task.h"

namespace kvfs::fs::history {

// One page of a directory's names, in the order of their bytes.
struct NameRange {
  Bytes after{};     // the last name of the previous page
  Bytes contains{};  // matches ASCII letters of either case
  size_t limit = 0;

  bool Admits(ByteView name) const;
};

struct PastEntry {
  uint32_t mode = 0;  // 0: the name existed, but history no longer has its file
  uint64_t size = 0;
  int64_t mtime_seconds = 0;
};
using PastEntries = std::map<Bytes, PastEntry>;

// Adds or replaces at most `range->limit` entries. Fails like PastTree, or with ENOENT if the path
// was no directory.
Task<Errno> ListPastDirectory(PastTree* tree, Bytes path, const NameRange* range,
                              PastEntries* entries);

}  // namespace kvfs::fs::history
