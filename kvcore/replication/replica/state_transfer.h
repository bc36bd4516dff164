// StateTransfer: brings a lagging partition key up to date from another replica, and serves the
// other end of that exchange (doc/design/repair.md).
//
// The receiver compares its copy with the source's page by page and collects the changes beside the
// key: in memory, or *staged* in the store if they are large. Then it *switches* to the new
// content. The old content stays readable until the switch; a staged switch takes several batches,
// hides the key meanwhile, and is completed after a crash.
//
// Owned by the Replica; borrows its constructor arguments. Thread-safe.
#pragma once

#include <functional>

#include "kvcore/base/status.h"
#include "kvcore/base/task.h"
#include "kvcore/model/peers.h"
#include "kvcore/replication/branches/branch_store.h"
#include "kvcore/replication/store/difference.h"
#include "kvcore/replication/store/replica_store.h"

namespace kvfs::replication {

class StateTransfer {
 public:
  struct Options {
    uint64_t page_bytes = 0;
    int64_t page_timeout_micros = 0;
  };
  StateTransfer(const Options& options, ReplicaStore* replica, const BranchStore* branches,
                Peers* peers, env::Scheduler* scheduler);
  StateTransfer(const StateTransfer&) = delete;
  StateTransfer& operator=(const StateTransfer&) = delete;

  // Answers one page request of another replica's Pull(). Also works during recovery.
  Task<Result<pb::PageReply>> ServePage(pb::PageRequest request);

  // Copies the key as `source` has it in state `from`, and gives the copy state `to`. If `source`
  // has advanced under `epoch` or a higher one, copies that later state instead. Also works during
  // recovery. After kUnavailable, the next call resumes where this one stopped.
  Task<Status> Pull(Bytes pk, Epoch epoch, env::NodeId source, PkState from, PkState to);
  // Runs Pull() for the primary of `epoch`, and replies as Home::Apply() does. With `sync`, the
  // copy is durable before the reply.
  Task<Result<pb::HomeReply>> Install(Bytes pk, Epoch epoch, env::NodeId source, PkState from,
                                      PkState to, bool sync);
  // Returns whether a transfer of more than one page is running for the key.
  bool IsBusy(const Bytes& pk) const { return differences_.IsBusy(pk); }

  // Deletes a key of a partition that has moved to other nodes. `is_foreign` is called with the
  // partition locked to confirm that. Returns false and keeps the key if it denies, if the key has
  // an unmerged branch, or if a transfer is running.
  Task<Result<bool>> Discard(Bytes pk, std::function<bool()> is_foreign);

  // Completes the switches that a crash or an error interrupted, and deletes staged changes that
  // belong to no transfer.
  Task<Status> FinishInterrupted();
  // Forgets the failed transfers that were not resumed since the last call.
  void ForgetIdle() { differences_.ForgetIdle(); }

 private:
  // Adds the entries that changed, up to `state`, in the pages that the receiver already has.
  // Returns false if they are unknown or too many. Requires the partition lock.
  Result<bool> AddRecentChanges(const pb::PageRequest& request, const PkState& state,
                                pb::PageReply* reply);
  // Fetches pages until `difference` is complete. `from` is the last known state of `source`.
  Task<Status> Fetch(Difference* difference, env::NodeId source, PkState from);
  // Commits the key to the complete `difference` and to state `to`, in one batch. Requires the
  // partition lock.
  Status BeginSwitch(Difference* difference, const Epoch& epoch, const PkState& to);
  // Moves the staged changes, if any, into the key. The caller has borrowed the key's Difference.
  Task<Status> FinishSwitch(Bytes pk);
  // Adds the change that makes the key's LatestNote describe state `to` instead of `from`.
  Status RelabelLatest(ByteView pk, const PkState& from, const PkState& to, Changes* changes);

  const Options options_;
  ReplicaStore* const replica_;
  LocalStore* const store_;
  const BranchStore* const branches_;
  Peers* const peers_;
  env::Scheduler* const scheduler_;
  Differences differences_;
};

}  // namespace kvfs::replication
