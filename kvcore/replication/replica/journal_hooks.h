// JournalHooks: what a replica asks of its node's journal, which lies in a higher layer
// (doc/design/local-first.md). Implementations are thread-safe.
#pragma once

#include "kvcore/base/task.h"
#include "kvcore/model/messages.h"

namespace kvfs::replication {

class JournalHooks {
 public:
  virtual ~JournalHooks() = default;

  // Returns OK if the replica may accept a trunk state whose kJournalCk has the value `merged`.
  virtual Task<Status> AdmitTrunk(Bytes merged) = 0;

  // These two are called with the key's partition locked. `request` is null after a state transfer.
  virtual void OnTrunkChanged(const Bytes& pk, const pb::ApplyRequest* request) = 0;
  // Returns whether the journal has records for the key that the local trunk lacks.
  virtual Result<bool> HasUnmerged(const Bytes& pk) = 0;

  // Merges those records, and waits until the local trunk has them.
  virtual Task<Status> MergeNow(Bytes pk) = 0;
  // Whether unmerged records of this node refer to chunks that only other nodes have.
  virtual bool HoldsBackDrops() const = 0;
};

}  // namespace kvfs::replication
