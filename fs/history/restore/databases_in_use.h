// Finds out whether a rewind may begin: it must not take a file away from under a running database.
#pragma once

#include <optional>
#include "fs/history/restore/rewinder.h"

namespace kvfs::fs::history {

struct FileInUse {
  Bytes path;
  std::optional<Bytes> machine{};  // absent: this one; empty: another, of an earlier release
};

// What a dry run has found.
struct Survey {
  // A database that is open here, or a file that is locked anywhere, if the rewind would replace or
  // remove it or a file that belongs to it.
  std::optional<FileInUse> in_use{};
  bool is_outdated = false;  // it would displace something that the confirmed plan lacks
  // The directories below which it would change anything; each comes before those in it.
  std::set<Bytes> changed{};
};

Task<FsResult<Survey>> SurveyRewind(const Parts* parts, RewindRequest request, const Past* past);

}  // namespace kvfs::fs::history
