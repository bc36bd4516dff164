// Finds the paths whose earlier versions take the most space.
#pragma once

#include "fs/history/moments/rows.h"

namespace kvfs::fs::moments {

// Adds them to the reply's versions, with their sum as size.
Status ListLargestVersions(const Rows& rows, const pb::MomentRequest::List& request,
                           pb::MomentReply* reply);

}  // namespace kvfs::fs::moments
