// Turns the items of a store from before the tree was derived into facts
// (doc/design/converting.md).
#pragma once

#include <vector>

#include "fs/tree/deriver.h"
#include "fs/tree/workspace.h"
#include "kvcore/api/tree_rules.h"

namespace kvfs::fs::derive {

// Applies the difference between the facts of the items `changed` before and after. A value that
// cannot be decoded has no facts, as it showed nothing before either.
Status ImportOldItems(const std::vector<client::ItemKey>& changed, const client::OldItems& before,
                      const client::OldItems& after, Workspace* workspace, Deriver* deriver);

}  // namespace kvfs::fs::derive
