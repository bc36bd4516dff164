// The marks that keep the copies of a stopped node from being rebuilt (doc/design/ring.md).
//
// A majority of the members stores each change of a mark, and the highest version wins. A rebuild
// needs a majority too, so its proposer meets every mark when it asks the members that are alive.
#pragma once

#include <set>

#include "kvcore/base/task.h"
#include "kvcore/model/local_store.h"
#include "kvcore/model/peers.h"
#include "kvcore/proto/admin.pb.h"

namespace kvfs::node {

// Keeps the newer mark of each node. Pure.
void MergeMarks(const admin::MaintenanceMarks& from, admin::MaintenanceMarks* into);
std::set<env::NodeId> MarkedNodes(const admin::MaintenanceMarks& marks);

// Returns the marks in this store. kCorruption: they cannot be read.
Result<admin::MaintenanceMarks> LoadMarks(replication::LocalStore* store);
// Merges `marks` into the store, durably. REQUIRES: no other call runs on this store.
Task<Status> StoreMarks(admin::MaintenanceMarks marks, replication::LocalStore* store);

struct MarkExchange {
  admin::MaintenanceMarks marks;  // of all that answered, merged
  std::set<env::NodeId> answered;
  size_t unreachable = 0;  // the others have refused
};
// Has `nodes` store `news`, which may be empty, and collects their marks. Borrows `peers`.
Task<MarkExchange> ExchangeMarks(replication::Peers* peers, std::set<env::NodeId> nodes,
                                 admin::MaintenanceMarks news);

}  // namespace kvfs::node
