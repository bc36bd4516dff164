// Counts the conflicts that still need attention, for `kvfs-admin status`.
#pragma once

#include <cstddef>
#include <vector>

#include "fs/model/records.pb.h"
#include "fs/model/types.h"
#include "kvcore/api/client.h"
#include "kvcore/base/task.h"

namespace kvfs::fs {

// Returns the indexes of the note's versions that keep its conflict open: the conflict copies or,
// without any, the file itself. If there are any, removing or renaming all of them settles it.
std::vector<int> VersionsToSettle(const pb::ConflictNote& note);

// Returns the number of conflicts that are not settled, at most `limit`. Reads the notes and the
// names of their copies in batches, and neither inodes nor paths.
Task<FsResult<size_t>> CountOpenConflicts(client::Client* client, size_t limit);

}  // namespace kvfs::fs
