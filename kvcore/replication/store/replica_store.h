// ReplicaStore: the local store as all parts of a replica share it. For each partition it keeps a
// lock, the promised epoch and the unsynced marker; for each partition key, its state.
//
// The unsynced marker names the boot in which a partition got writes that may not be on disk. A
// marker from another boot means that a power failure may have lost writes. The partition is then
// *recovering*: it serves nothing until the Rebuilder has restored it (doc/design/repair.md).
//
// A caller takes Lock(), checks the promise, writes once, unlocks and then awaits
// AwaitSafeToReply(). No lock is held over a wait for the disk or a peer.
//
// Borrows the store. Thread-safe.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "kvcore/base/status.h"
#include "kvcore/base/task.h"
#include "kvcore/env/async_mutex.h"
#include "kvcore/env/message_bus.h"
#include "kvcore/model/epoch.h"
#include "kvcore/model/local_store.h"
#include "kvcore/model/messages.h"
#include "kvcore/proto/replication.pb.h"
#include "kvcore/replication/store/change_log.h"

namespace kvfs::replication {

class ReplicaStore {
 public:
  struct Options {
    uint32_t partition_bits = 0;
    uint64_t change_log_bytes = 0;
    Bytes boot_id;  // Empty: no markers are kept, and no partition is ever recovering.
  };
  ReplicaStore(Options options, LocalStore* store, env::Scheduler* scheduler);
  ReplicaStore(const ReplicaStore&) = delete;
  ReplicaStore& operator=(const ReplicaStore&) = delete;

  // For reads. Writes to a partition must go through Write() or Advance(), which set its marker.
  LocalStore* local() const { return store_; }
  const ChangeLog& change_log() const { return change_log_; }
  uint32_t partition_bits() const { return options_.partition_bits; }
  size_t partition_count() const { return partitions_.size(); }
  uint32_t PartitionOfKey(ByteView pk) const;

  // Is told of each change of a key, with its partition locked. `request` is null after a state
  // transfer.
  using Listener = std::function<void(const Bytes& pk, const pb::ApplyRequest* request)>;
  // Must be called before the first request.
  void set_listener(Listener listener) { listener_ = std::move(listener); }
  void NotifyListener(const Bytes& pk, const pb::ApplyRequest* request);

  // Returns TransferInProgress() while a state transfer is replacing the key's entries.
  Result<PkState> StateOf(ByteView pk);
  // Returns the highest epoch promised in the partition, or kUnavailable while it is recovering.
  Task<Result<Epoch>> Promised(uint32_t partition);

  auto Lock(uint32_t partition) { return At(partition).mutex.Lock(); }

  // ---- With the partition locked ----

  // Returns the promised epoch. The first call reads it and the marker from the store, so one of
  // these two, or CheckEpoch(), must precede the rest of this section.
  Result<Epoch> LoadPromise(uint32_t partition);
  // Like LoadPromise(), but fails with kUnavailable while the partition is recovering.
  Result<Epoch> LoadPromiseIfServing(uint32_t partition);
  // Like LoadPromise(), but fails with kUnavailable while a new store has yet to get the partition.
  // A replica that only lost power passes: it has an earlier state, like any replica that lags.
  Status CheckHasData(uint32_t partition);
  // Grants `epoch` in `reply` unless a higher one is promised. If `epoch` is new, appends the write
  // that promises it. Fails like LoadPromiseIfServing().
  Status CheckEpoch(uint32_t partition, const Epoch& epoch, std::vector<StoreWrite>* writes,
                    pb::HomeReply* reply);
  // May also be called without the lock, for a result that can be out of date.
  bool IsRecovering(uint32_t partition) { return At(partition).recovering; }
  bool IsPromiseDurable(uint32_t partition, const Epoch& epoch) {
    return epoch <= At(partition).durable;
  }
  // Applies one batch, which must include the promise of `epoch` if that is new. Works on a full
  // disk: new data is refused earlier, and deletions must still get through.
  Result<Position> Write(uint32_t partition, const Epoch& epoch, std::vector<StoreWrite> writes,
                         bool will_sync);
  // Like Write(), and moves the key with this prefix from state `previous` to `next`.
  Result<Position> Advance(uint32_t partition, ByteView prefix, const Epoch& epoch,
                           const PkState& previous, const PkState& next,
                           std::vector<StoreWrite> writes, bool will_sync);

  // ---- With the partition unlocked ----

  // Waits until a reply may reveal the writes up to `position`: the marker is durable, so that
  // their loss would be noticed. With `sync`, the writes themselves are durable too.
  Task<Status> AwaitSafeToReply(uint32_t partition, Position position, bool sync);
  // Waits until the promise of `epoch`, written at or before `position`, is durable.
  Task<Status> SyncPromise(uint32_t partition, const Epoch& epoch, Position position);
  // Syncs the partitions without writes since the last call and removes their markers, so that a
  // power failure does not send idle partitions into recovery.
  Task<Status> SyncIdlePartitions();

  Result<std::vector<uint32_t>> RecoveringPartitions();
  // Durably promises and returns a new epoch of node `self`, numbered higher than `above` and than
  // every epoch known here. No epoch is returned twice, even after a crash.
  Task<Result<Epoch>> BeginRecovery(uint32_t partition, env::NodeId self, uint64_t above);
  // Takes the partition out of service, as after a power loss, until a recovery by the layouts of
  // `version` or later ones has ended. `is_new`: this node has not held it. Does not sync.
  Task<Status> RequireRecovery(uint32_t partition, bool is_new, uint64_t version);
  // Durably returns the partition to service, with at least `promised` as its promise. `version` is
  // that of the layouts by which it was recovered.
  Task<Status> EndRecovery(uint32_t partition, Epoch promised, uint64_t version = 0);

 private:
  struct Partition {
    explicit Partition(env::Scheduler* scheduler) : mutex(scheduler) {}
    env::AsyncMutex mutex;                // Guards the rest.
    std::optional<Epoch> promised;        // Empty until LoadPromise() has run.
    Epoch durable;                        // The highest promise known to be on disk.
    std::atomic<bool> recovering{false};  // Error messages read it without the lock.
    bool is_new = false;                  // The store started out empty, rather than lost power.
    bool marked = false;                  // The store has a marker of this boot.
    uint64_t required_version = 0;        // See RequireRecovery().
    Position mark_position = 0;
    Position last_write = 0;     // By this process.
    Position checked_write = 0;  // last_write at the previous SyncIdlePartitions().
    // The marker may not be on disk yet. Written with the mutex held, read without it.
    std::atomic<bool> mark_is_pending{false};
  };

  Partition& At(uint32_t partition) { return *partitions_[partition]; }

  const Options options_;
  LocalStore* const store_;
  Listener listener_;
  ChangeLog change_log_;
  std::vector<std::unique_ptr<Partition>> partitions_;
};

// Returns the write that sets the state of the key with this prefix.
StoreWrite StateWrite(ByteView prefix, const PkState& state);
StoreWrite PromiseWrite(uint32_t partition, const Epoch& epoch);
// Returns the write that marks a partition as recovering. A new store needs it, because the store
// may replace a lost disk.
StoreWrite RecoveringWrite(uint32_t partition);
// The same for a store that has the partition, but perhaps not its latest state.
StoreWrite OutdatedWrite(uint32_t partition);
// Returns the key of the partition's unsynced marker.
Bytes UnsyncedKey(uint32_t partition);
// Returns the key of the record that exists while staged changes are being moved into `pk`.
Bytes SwitchKey(ByteView pk);

inline Status TransferInProgress() {
  return Status::Unavailable(
      "this replica is still fetching the partition key from another replica");
}

}  // namespace kvfs::replication
