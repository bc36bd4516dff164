// Replica: the parts with which a node stores its copies of partition keys, wired together.
// Callers use the parts directly. Borrows its constructor arguments. Thread-safe.
#pragma once

#include "kvcore/replication/branches/branch_store.h"
#include "kvcore/replication/replica/home.h"
#include "kvcore/replication/replica/state_transfer.h"
#include "kvcore/replication/store/replica_store.h"

namespace kvfs::replication {

struct Replica {
  Replica(const HomeOptions& options, LocalStore* local, Peers* peers, env::Scheduler* scheduler);

  // Runs the periodic upkeep: syncs idle partitions and cleans up after abandoned transfers.
  Task<Status> Tidy();

  ReplicaStore store;      // Locks, promises and the state of each key.
  BranchStore branches;    // Writes accepted without a quorum.
  Home home;               // Writes and reads of the quorum protocol.
  StateTransfer transfer;  // Catching up with another replica.
};

}  // namespace kvfs::replication
