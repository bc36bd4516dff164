// Runs the jobs that forget removed directories, kept versions and deleted files with withheld
// bytes, once no concurrent change can need them. Several machines may run one at the same time,
// since their records commute.
#pragma once

#include <vector>

#include "fs/model/inode_store.h"

namespace kvfs::fs::derive {

// Skips the jobs of other kinds. Returns whether it has done any.
Task<FsResult<bool>> RunCleanupJobs(client::Client* client,
                                    const std::vector<client::WorkItem>* jobs);

}  // namespace kvfs::fs::derive
