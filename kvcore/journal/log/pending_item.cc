#include "kvcore/journal/log/pending_item.h"

#include <algorithm>

#include "kvcore/base/coding.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/versioning/merge.h"

namespace kvfs::journal {

using versioning::Sibling;

Bytes EncodePending(const PendingItem& item) {
  Bytes state;
  replication::EncodePkState(item.seen, &state);
  Bytes stored;
  PutLengthPrefixed(&stored, state);
  versioning::Encode(item.value, &stored);
  return stored;
}

Result<PendingItem> DecodePending(ByteView stored) {
  ByteView state;
  if (!GetLengthPrefixed(&stored, &state)) {
    return Status::Corruption("malformed pending item in the journal");
  }
  PendingItem item;
  KVFS_ASSIGN_OR_RETURN(item.seen, replication::DecodePkState(state));
  KVFS_ASSIGN_OR_RETURN(item.value, versioning::Decode(stored));
  return item;
}

std::vector<Sibling> VisibleSiblings(versioning::VersionedValue trunk,
                                     const replication::PkState& state, const Frontier& merged,
                                     PendingItem pending) {
  std::vector<Sibling>& own = pending.value.siblings;
  std::vector<Sibling> visible = std::move(trunk.siblings);
  std::erase_if(visible, [&](const Sibling& one) {
    if (one.tombstone || own.empty()) {
      return one.tombstone;
    }
    if (std::ranges::contains(own, one.dot, &Sibling::dot)) {
      return !Has(merged, one.dot);  // it is added below
    }
    return state <= pending.seen || Covers(pending.value.context, one.dot);
  });
  for (Sibling& one : own) {
    // For a merged write the trunk decides: a quorum mount may have replaced it since.
    if (!one.tombstone && !Has(merged, one.dot)) {
      visible.push_back(std::move(one));
    }
  }
  std::ranges::sort(visible, {}, &Sibling::dot);
  return visible;
}

}  // namespace kvfs::journal
