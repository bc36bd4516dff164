// PendingItem: what the unmerged records of a store that is not converted yet have done to one
// item, and how that looks on top of the trunk (doc/design/converting.md). Values and pure
// functions.
#pragma once

#include <vector>

#include "kvcore/journal/log/record.h"
#include "kvcore/model/epoch.h"

namespace kvfs::journal {

struct PendingItem {
  // The concurrent latest writes, with tombstones. Empty if no record has written the item.
  versioning::VersionedValue value;
  // The latest trunk state that an author saw. Every value of that state, or of an earlier one, is
  // replaced. The context alone cannot say so, because the trunk keeps no tombstones.
  replication::PkState seen;
};

Bytes EncodePending(const PendingItem& item);
// Fails with kCorruption.
Result<PendingItem> DecodePending(ByteView stored);

// Returns the values that users see, ordered by dot. `trunk` is the item in the local copy of the
// trunk, which is in `state` and has merged the records `merged`.
std::vector<versioning::Sibling> VisibleSiblings(versioning::VersionedValue trunk,
                                                 const replication::PkState& state,
                                                 const Frontier& merged, PendingItem pending);

}  // namespace kvfs::journal
