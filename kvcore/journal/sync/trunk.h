// Trunk: the one interface between local-first machines and quorum replication
// (doc/design/local-first.md). No file's item passes through it. A majority still decides four
// kinds of key: the cluster's settings, inode numbers, locks, and the latest exact record. And the
// conversion reads here what the store held before its tree was derived.
//
// Owned by the Replicator; borrows its parts. Thread-safe.
#pragma once

#include <functional>
#include <memory>

#include "kvcore/client/cluster_client.h"
#include "kvcore/journal/sync/shared.h"
#include "kvcore/replication/coordinator/coordinator.h"
#include "kvcore/replication/replica/replica_store.h"

namespace kvfs::journal {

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

  // ---- Converting; the last three are as in old_key.h ----

  Task<void> CloseToFiles() { return parts_.close_to_files(); }
  Task<Result<OldKeys>> ListOldKeys();
  Task<Result<OldKey>> OpenOldKey(Bytes pk);
  Task<Result<bool>> EraseSomeOldItems(Bytes pk);

 private:
  // Waits until the local replica of the key has reached `state`, and has it repaired if it lags.
  Task<Status> AwaitState(Bytes pk, replication::PkState state, int64_t deadline);

  const Shared shared_;
  const Parts parts_;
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

  // Waits until the local replica has all that a majority has decided about the key.
  Task<Status> CatchUp(Bytes pk);
  // Has a majority decide a commit on one key. The local replica then shows it, or what it
  // conflicts with.
  Task<client::CommitResult> Submit(client::Commit commit);

 private:
  int64_t Deadline() const { return trunk_->shared_.Now() + timeout_micros_; }

  Trunk* trunk_ = nullptr;
  int64_t timeout_micros_ = 0;
  std::unique_ptr<replication::Peers> peers_;
  std::unique_ptr<client::ClusterClient> client_;
};

}  // namespace kvfs::journal
