// The stored orders to purge a path. Those of other machines are held for a period, unless this
// machine repeats them (doc/design/history.md). Functions; no state.
#pragma once

#include <vector>

#include "fs/history/moments/rows.h"

namespace kvfs::fs::moments {

struct PurgeOrder {
  Bytes key;
  pb::MomentPath path;
  bool is_due = false;
};

// `now` is by the store's steady clock.
Result<std::vector<PurgeOrder>> ReadPurgeOrders(replication::LocalStore* store, int64_t now);
// Returns "/a/b".
Bytes PathText(const pb::MomentPath& path);

}  // namespace kvfs::fs::moments
