// KvStore: coordinates the reads and writes of `kvfs-admin kv` on a node. It uses the replication
// that the filesystem uses, never makes a branch, and counts the replicas for R and W.
//
// Borrows the node and the placement. Thread-safe.
#pragma once

#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>

#include "kvcore/client/session/op_tracker.h"
#include "kvcore/env/task_set.h"
#include "kvcore/node/cluster_node.h"
#include "kvcore/ops/kv_context.h"
#include "kvcore/ops/kv_quorum.h"
#include "kvcore/replication/coordinator/coordinator.h"

namespace kvfs::ops {

class KvStore {
 public:
  // The node has a layout.
  KvStore(node::ClusterNode* node, const replication::Placement* placement);

  // Parses R or W for the replicas of `pk`. kInvalidArgument.
  Result<KvQuorum> QuorumOf(ByteView pk, std::string_view level, KvQuorum::Use use) const;

  // Returns OK if enough replicas answer. kUnavailable says how many did.
  Task<Status> Reach(Bytes pk, KvQuorum quorum);

  // Returns the stored values: those that a majority has decided or, if R is less, the newest among
  // the replicas that answered first. kUnavailable says how many answered.
  Task<Result<replication::pb::ReadReply>> Read(replication::pb::ReadRequest request,
                                                KvQuorum quorum);

  // Makes the change durably, and returns the dot of the write. Every error says whether the change
  // is stored; with kOutcomeUnknown it is or may be, and with any other code it is not.
  Task<Result<versioning::Dot>> Write(KvChange change, KvQuorum quorum);

  // Waits until W replicas hold a write that a majority has committed. `state` is the one that it
  // left, or zero if that is not known. kOutcomeUnknown says that it is stored all the same.
  Task<Status> ConfirmCopies(Bytes pk, replication::PkState state, KvQuorum quorum);

  // Returns when nothing runs. No call may come afterwards.
  Task<void> Close();

 private:
  struct Poll;
  struct Answers {
    std::set<env::NodeId> nodes;
    replication::pb::ReadReply newest;
  };

  // Made at its first use, because the node has no peers before it has started.
  replication::Coordinator& coordinator();
  // Asks all replicas until enough of them answer with a state of at least `least`, or for 2 s.
  Task<Answers> Gather(replication::pb::ReadRequest request, KvQuorum quorum,
                       replication::PkState least);
  Task<void> AskReplica(env::NodeId replica, std::shared_ptr<Poll> poll);
  Task<Result<versioning::VersionedValue>> ReadDecided(replication::ItemKey key,
                                                       env::Deadline deadline);
  Task<replication::CommitResult> Commit(KvChange change);
  Task<Status> AwaitCopies(Bytes pk, replication::PkState state, KvQuorum quorum);

  node::ClusterNode* const node_;
  const replication::Placement* const placement_;
  const env::Env env_;
  const replication::CoordinatorOptions options_;
  client::OpTracker ops_;
  std::once_flag has_coordinator_;
  std::optional<replication::Coordinator> coordinator_;
  env::TaskSet tasks_;
};

}  // namespace kvfs::ops
