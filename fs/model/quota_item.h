// The item of a quota, when two sides have changed it. Pure.
#pragma once

#include "fs/model/change_set.h"

namespace kvfs::fs {

// Returns the version with the latest limits. If there are several, its usage is incomplete.
Result<pb::Quota> MergedQuota(const client::Item& item);
// Adds a job that counts the usage again, once a merge has had time to end. Does nothing for 0.
void PutRecountJob(Ino project, int64_t now_millis, ChangeSet* changes);

}  // namespace kvfs::fs
