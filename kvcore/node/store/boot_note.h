// In which boot of its machine a node runs, as a note in its own keyspace: by it the next start
// knows whether the power has failed. Functions over a LocalStore; no state.
#pragma once

#include "kvcore/base/task.h"
#include "kvcore/model/local_store.h"

namespace kvfs::node {

// At the start; the caller has it synced before anything is acknowledged. Where another boot is
// noted, chunks may have been lost with it, and anti-entropy is told so.
Status NoteBoot(const Bytes& boot_id, replication::LocalStore* store);

// Everything is on the disk and nothing more is written: a loss of power from now on loses nothing,
// so the next boot need not ask the others what this one has written. Takes the marks of the
// partitions away too. Durable when it is done.
Task<Status> ForgetBoot(Bytes boot_id, replication::LocalStore* store);

}  // namespace kvfs::node
