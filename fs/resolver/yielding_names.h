// Decides between the names that one link of a file has after a merge. Pure.
//
// Two renames by users leave both names. A name whose entry the resolver has written is not a
// user's rename, so it yields to a name that is at least as recent.
#pragma once

#include "fs/resolver/draft.h"

namespace kvfs::fs::resolver {

// Removes from `named` the names that yield to another name of the same link, and returns them.
// Each link keeps at least one name; of equals, the first.
Places TakeYielding(Places* named, bool do_provisional_ones_yield);

// Removes the file's entries at these names. Another inode that claims one of them keeps it.
Blocker GiveUpNames(Ino file, const Places& names, Draft* draft);

}  // namespace kvfs::fs::resolver
