// DropGuard: whether a client that is limited to a realm may drop references of chunks. A chunk may
// lie on any node, and the partition keys that its references name on others; so they are asked of
// which realm those are, once.
//
// Nobody is asked before references are put: one too many takes room, and no more.
//
// Owned by the node; the coordinator is borrowed. Thread-safe. Memory: some 60 bytes for each home,
// at most 65,536 of them.
#pragma once

#include <map>
#include <mutex>

#include "kvcore/base/task.h"
#include "kvcore/model/realm.h"
#include "kvcore/replication/coordinator/coordinator.h"

namespace kvfs::node {

class DropGuard {
 public:
  DropGuard(replication::Coordinator* coordinator, env::Clock* clock)
      : coordinator_(coordinator), clock_(clock) {}

  // Of a DropChunkRequest. kReadOnly: it names something outside. kUnavailable: nobody tells.
  Task<Status> Check(Bytes request, replication::Realm realm);

 private:
  Task<Result<bool>> IsOfRealm(uint64_t home, replication::Realm realm);

  replication::Coordinator* const coordinator_;
  env::Clock* const clock_;
  std::mutex mutex_;                    // guards the next
  std::map<uint64_t, uint64_t> known_;  // numbers of realms by home
};

}  // namespace kvfs::node
