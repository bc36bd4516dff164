// `kvfs cache`, `pin`, `unpin` and `evict`. The commands return their exit codes.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "kvcore/base/status.h"
#include "kvcore/proto/admin.pb.h"

namespace kvfs::tools {

struct CacheFlags {
  std::string mountpoint;               // of `cache`
  std::optional<uint64_t> limit_bytes;  // the same; 0 makes the machine a full one
  std::vector<std::string> paths;       // of the others
  bool json = false;
};

Result<int> CacheCommand(const CacheFlags& flags);
// `kvfs missing`.
Result<int> MissingCommand(const CacheFlags& flags);
// `action` is PIN, UNPIN or EVICT.
Result<int> CachePathsCommand(admin::CacheRequest::Action action, const CacheFlags& flags);

// Returns nullopt for a mount that has all content, and otherwise the thin members.
Result<std::optional<std::set<uint64_t>>> ThinMembersIfThin(const std::string& data_directory);

// Has a thin mount fetch what its pins lack, and waits with a line of progress. The result has a
// `fetch_error` if that has failed or timed out. A time-out of 0 is none.
Result<admin::CacheStatus> AwaitPins(const std::string& data_directory, double timeout_seconds);

}  // namespace kvfs::tools
