// `kvfs conflicts` and `kvfs resolve`. Each returns its exit code.
#pragma once

#include <cstdint>
#include <string>

#include "kvcore/base/status.h"
#include "tools/admin/commands/files/merge_command.h"

namespace kvfs::tools {

enum class ResolveChoice : uint8_t { kNone, kNewest, kKeepBoth, kKeep, kGit, kMerge, kDiff };

struct ResolveFlags {
  std::string path{};
  ResolveChoice choice = ResolveChoice::kNone;
  MergeFlags merge{};
  std::string plan{};  // as a dry run or `kvfs conflicts` has printed it; may be empty
  bool dry_run = false;
  bool json = false;
};

// Lists up to `limit` items at or below `path`, which is empty for the default mount.
Result<int> ConflictItemsCommand(const std::string& path, uint32_t limit, bool json);

// Puts the edits of the last seconds into the history of the mount that has the path, so that a
// resolution cannot take them away for good, or warns that it keeps none. Does nothing if no mount
// has the path.
Status PrepareToResolve(const ResolveFlags& flags);

// Applies the choice to each item at or below the path that it fits, and lists the others.
Result<int> ResolveCommand(const ResolveFlags& flags);

}  // namespace kvfs::tools
