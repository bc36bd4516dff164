// Trunk: the one interface between local-first machines and quorum replication
// (doc/design/local-first.md). No file's item passes through it. A majority still decides four
// kinds of key: the cluster's settings, inode numbers, locks, and the latest exact record. And the
// conversion reads here what the store held before its tree was derived.
//
// Owned by the Replicator; borrows its parts. Thread-safe.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <mutex>

#include "kvcore/client/cluster_client.h"
#include "kvcore/journal/state/shared.h"
#include "kvcore/model/cluster_items.h"
#include "kvcore/replication/coordinator/coordinator.h"
#include "kvcore/replication/store/replica_store.h"

namespace kvfs::journal {

// Returns the key of the trunk that holds the locks of a key of the tree.
inline Bytes LocksPkOf(ByteView pk) { return Bytes(replication::kLocksPk).append(pk); }

class Trunk {
 public:
  struct Parts {
    replication::ReplicaStore* replica = nullptr;
    replication::Coordinator* coordinator = nullptr;
    // Makes this node refuse transactions on the items of files. Returns when none is running.
    std::function<Task<void>()> close_to_files;
  };
  class Session;

  Trunk(const Shared& shared, Parts parts) : shared_(shared), parts_(std::move(parts)) {}

  // Reports each change of the local replica. Call it before the node serves requests.
  void SetListener(replication::ReplicaStore::Listener listener);
  // Waits until the local replica has the settings that a majority has decided.
  Task<Status> CatchUpSettings();
  // Returns whether a strong directory or a quorum mount has ever committed, as far as is known
  // here.
  Result<bool> HasExactRecords() const;
  // Returns a lock item as this node has last heard of it. `key` is the tree's. A member that does
  // not vote has no replica, and keeps a copy of the locks that it has looked at.
  Result<std::optional<client::Item>> LockItem(const client::ItemKey& key) const;

  // ---- Converting; the last three are as in old_key.h ----

  Task<void> CloseToFiles() { return parts_.close_to_files(); }
  Task<Result<OldKeys>> ListOldKeys();
  Task<Result<OldKey>> OpenOldKey(Bytes pk);
  Task<Result<bool>> EraseSomeOldItems(Bytes pk);

 private:
  // Waits until the local replica of the key has reached `state`, and has it repaired if it lags.
  Task<Status> AwaitState(Bytes pk, replication::PkState state, int64_t deadline);

  bool has_replica() const { return shared_.members->Get()->HasTrunk(shared_.self()); }

  const Shared shared_;
  const Parts parts_;
  env::AsyncMutex copying_{shared_.scheduler};  // so that no copy of locks replaces a later one
  mutable std::mutex mutex_;                    // guards the next
  std::map<Bytes, std::vector<client::Item>> copied_locks_;  // by key of the trunk; none is empty
};

// What one mount asks of the trunk. It must be closed before the node.
class Trunk::Session {
 public:
  using Options = client::ClusterClientOptions;
  using Parts = client::ClusterClient::Parts;

  // `parts.peers` must be the node's own. It needs no other node once this one has the settings.
  static Task<Result<std::unique_ptr<Session>>> Open(Trunk* trunk, Options options,
                                                     Bytes cluster_id, Parts parts);
  // Returns when nothing runs. No call may follow.
  Task<void> Close() { return client_->Close(); }

  // For the trunk's keys, and for the chunks that this node lacks.
  client::Client* client() { return client_.get(); }
  // For the files, while this node has no tree.
  client::TreeClient* server() { return client_->tree(); }

  // Waits until LockItem() shows all that a majority has decided about the key.
  Task<Status> CatchUp(Bytes pk);
  // Has a majority decide a commit on one key. The local replica then shows it, or what it
  // conflicts with.
  Task<client::CommitResult> Submit(client::Commit commit);

 private:
  int64_t Deadline() const { return trunk_->shared_.Now() + timeout_micros_; }
  Task<Status> CopyLocks(Bytes pk);

  Trunk* trunk_ = nullptr;
  int64_t timeout_micros_ = 0;
  std::unique_ptr<replication::Peers> peers_;
  std::unique_ptr<client::ClusterClient> client_;
};

}  // namespace kvfs::journal
