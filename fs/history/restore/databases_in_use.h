// Finds out whether a rewind would take a file away from under a running database.
#pragma once

#include <optional>
#include "fs/history/restore/rewinder.h"

namespace kvfs::fs::history {

struct FileInUse {
  Bytes path;
  std::optional<Bytes> machine{};  // absent: this one; empty: another, of an earlier release
};

// Returns a database that is open here, or a file that is locked anywhere, if the rewind would
// replace or remove it or a file that belongs to it. Changes nothing.
// Adds to `changed` the paths of the directories below which the rewind would change anything.
Task<FsResult<std::optional<FileInUse>>> FindFileInUse(const Parts* parts, RewindRequest request,
                                                       const Past* past, std::set<Bytes>* changed);

}  // namespace kvfs::fs::history
