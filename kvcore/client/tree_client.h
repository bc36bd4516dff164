// TreeClient: reads and commits through one member of a cluster whose tree is derived
// (doc/design/local-first.md). It prefers a member that has a majority. Each request names the
// records that the client has seen, so no member shows it an older tree.
//
// Borrows its parts. Thread-safe. Errors are as in Client.
#pragma once

#include <atomic>
#include <mutex>
#include <optional>
#include <vector>

#include "kvcore/api/types.h"
#include "kvcore/client/placement/guarded_peers.h"
#include "kvcore/client/session/op_tracker.h"
#include "kvcore/client/session/session_log.h"
#include "kvcore/model/branch_note.h"
#include "kvcore/proto/tree.pb.h"
#include "kvcore/replication/quorum/level.h"

namespace kvfs::client {

class TreeClient {
 public:
  // See the fields of the same names in ClusterClientOptions.
  struct Options {
    bool available = true;
    bool refuses_changes = false;
    replication::Level write_level = replication::Level::kQuorum;
    int64_t timeout_micros = 0;
  };
  struct Parts {
    GuardedPeers* peers = nullptr;
    OpTracker* ops = nullptr;
    env::Clock* clock = nullptr;
    env::Scheduler* scheduler = nullptr;
  };

  TreeClient(const Options& options, const Parts& parts) : options_(options), parts_(parts) {}

  // Restores what the previous process has seen without a majority, and goes on logging that.
  Status Start(SessionLog log);
  // Lets the members forget this session's operations. No call may follow.
  Task<void> Close();

  Task<Result<std::vector<std::optional<Item>>>> Get(std::vector<ItemKey> keys,
                                                     replication::Level level);
  Task<Result<ScanPage>> Scan(Bytes pk, Bytes begin, Bytes end, uint32_t limit,
                              replication::Level level);
  Task<Result<std::vector<WorkItem>>> DueWork(int64_t now_millis, uint32_t limit);
  Task<Result<bool>> IsWhole();
  Task<Result<Bytes>> AskHistory(env::NodeId node, Bytes question);
  Task<CommitResult> Submit(const Commit* commit);
  // Makes the log survive a power loss.
  Status Sync();

  replication::BranchCounts seen() const;
  void NoteSeen(const replication::BranchCounts& records);

 private:
  struct Demand {
    replication::Level level = replication::Level::kQuorum;
    bool may_degrade = false;
    int64_t timeout_micros = 0;
  };

  // The members, in the order in which they are asked.
  std::vector<env::NodeId> Members() const;
  // Asks the members in turn until one serves the request.
  template <typename Reply, typename Request>
  Task<Result<Reply>> Ask(replication::Method method, Request request, Demand demand);
  template <typename Reply, typename Request>
  Task<Result<Reply>> AskOne(env::NodeId member, replication::Method method, Request* request,
                             int64_t deadline);
  Task<Result<replication::pb::TreeReadReply>> Read(replication::pb::TreeReadRequest request,
                                                    replication::Level level);
  Task<Result<replication::pb::TreeCommitReply>> Send(replication::pb::TreeCommitRequest request,
                                                      const Commit* commit);
  Status Take(const replication::pb::TreeService& served);

  const Options options_;
  const Parts parts_;
  std::atomic<int> requests_{0};
  std::atomic<bool> has_committed_{false};
  // The latest one that took long to fail. It is asked last, or each request would wait for it.
  std::atomic<env::NodeId> slow_member_{0};

  mutable std::mutex mutex_;  // guards the rest
  replication::BranchCounts seen_;
  std::optional<SessionLog> log_;
};

}  // namespace kvfs::client
