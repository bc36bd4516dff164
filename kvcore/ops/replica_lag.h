// Decides what a replica lacks, from what all replicas of a partition list. A write that is on its
// way is no lag, so a difference counts only if later listings still show it. Pure.
#pragma once

#include <map>
#include <set>
#include <utility>
#include <vector>

#include "kvcore/base/bytes.h"
#include "kvcore/env/message_bus.h"
#include "kvcore/model/epoch.h"
#include "kvcore/model/types.h"

namespace kvfs::ops {

// A partition key with an empty reference, or a chunk's id with one of its references.
using EntryName = std::pair<Bytes, replication::ChunkRef>;

struct ListedEntry {
  uint16_t place = 0;
  std::map<env::NodeId, replication::PkState> states;  // on the replicas that have it; not empty
};

struct ReplicaGroup {
  std::vector<env::NodeId> answering;
  size_t total = 0;                 // with those that do not answer
  std::set<env::NodeId> refilling;  // nodes that may have lost chunks
};

struct ReplicaLag {
  using Replica = std::pair<uint32_t, env::NodeId>;  // of a partition

  std::map<Replica, uint64_t> missing_chunks;
  std::set<Replica> behind;      // has an older state than another replica, or none
  std::set<env::NodeId> silent;  // nodes whose answer is missing
};

replication::PkState NewestState(const ListedEntry& entry);

// Returns the replicas that have not reached `awaited`, the newest state of an earlier listing. The
// entry may have changed again since, which a busy key does all the time.
std::vector<env::NodeId> FindBehind(const ListedEntry& entry, const replication::PkState& awaited,
                                    const ReplicaGroup& group);

// Returns whether `node` lacks a chunk reference that may have been acknowledged. A reference that
// only a minority can have is left over from a deleted file, and nothing repairs it.
bool LacksReference(const ListedEntry& entry, env::NodeId node, const ReplicaGroup& group);

}  // namespace kvfs::ops
