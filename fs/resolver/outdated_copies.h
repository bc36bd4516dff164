// Removes conflict copies of versions that their writers have since replaced. Parts of planners;
// pure.
//
// A link can fail after part of a machine's commits have arrived. The resolver then copies a
// version that a complete merge would never have shown. The file's record lists its latest copies,
// so that the resolver finds them when the remaining commits arrive.
#pragma once

#include "fs/resolver/draft.h"

namespace kvfs::fs::resolver {

// Adds a new copy to the list in `file`, from which the oldest may drop out.
void ListCopy(Ino copy, pb::Inode* file);

// Unlinks the copies that one of the concurrent `versions` of a file replaces, unless a user has
// written, renamed or linked them. Leaves the other copies of all versions listed in `file`.
Blocker DropOutdatedCopies(const std::vector<RecordVersion>& versions, const Places& names,
                           pb::Inode* file, Draft* draft);

}  // namespace kvfs::fs::resolver
