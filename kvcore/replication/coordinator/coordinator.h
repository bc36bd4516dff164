// Coordinator: carries the requests of clients to the homes of their partition: a
// transaction to the first that can decide it, a read to all of them at once. Any node can
// be one, home or not.
//
// Owned by the node; what it is built from is borrowed. Thread-safe, no locks.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "kvcore/env/clock.h"
#include "kvcore/env/deadline.h"
#include "kvcore/env/scheduler.h"
#include "kvcore/env/task_set.h"
#include "kvcore/model/peers.h"
#include "kvcore/model/types.h"
#include "kvcore/proto/replication.pb.h"
#include "kvcore/replication/coordinator/quorum_reader.h"
#include "kvcore/replication/coordinator/replica_round.h"
#include "kvcore/replication/coordinator/stall_watch.h"
#include "kvcore/replication/branches/merge_wait.h"
#include "kvcore/replication/quorum/placement.h"

namespace kvfs::replication {

// Decides for one request which replica may serve it without a majority. A client uses this to
// read its own writes.
class Router {
 public:
  virtual ~Router() = default;

  // Returns the replica that must serve the request because the trunk lacks its branch, or 0 if
  // a majority may serve it. An error means that nobody can now. Called again after each failure.
  virtual Task<Result<env::NodeId>> Holder(int64_t timeout_micros) = 0;
  // Picks one of the replicas that reach no majority, or fails if none is fit.
  virtual Task<Result<env::NodeId>> Choose(std::vector<env::NodeId> candidates) = 0;
};

// The first attempt of a transaction, sent on by the primary of an earlier transaction as soon as
// that has committed. Pass it to the Submit of the earlier one, then to its own.
struct FollowUp {
  pb::SubmitRequest request;
  env::NodeId node = 0;                 // that it was addressed to
  std::optional<Result<Bytes>> answer;  // empty: it has not run, and never will
};

// What may be done where no majority answers.
struct Without {
  bool available = false;     // have it done by a home that reaches no majority
  bool gives_up = false;      // else: as soon as all that answer say so, not at the time-out
  bool refuses = false;       // else: once they have said so for as long as for a strong key
  uint32_t skip_asserts = 0;  // so many of the first need not hold then
  // The same once a replica has refused a retry for CoordinatorOptions::blocked_micros. Such a
  // refusal is not final, so the client cannot clear the obstacle and start a new operation.
  uint32_t skip_asserts_when_blocked = 0;
  Router* router = nullptr;  // borrowed; null: any replica may serve the request
  // Awaited before each attempt to write without a majority, which is left out if this fails.
  std::function<Task<Status>(env::NodeId replica)> before_write;
  PkState seen;  // the latest that the client was told of; who does it may be behind that
};

// The request that a home take a transaction in without a majority. `attempt` counts from 1; the
// rest is as for Coordinator::Submit.
pb::SubmitRequest DegradedRequest(const Txn& txn, const OpId& op, uint32_t attempt, bool sync,
                                  uint64_t settled, const Without& without);

class Coordinator {
 public:
  Coordinator(const CoordinatorOptions& options, const Placement* placement, Peers* peers,
              env::Clock* clock, env::Scheduler* scheduler);

  // `op` names the transaction: whoever submits it again with the same name learns what became of
  // it. `first_attempt` false: it may have been submitted before. kOutcomeUnknown after
  // the deadline: submit it again; kUnavailable: it certainly did not and will not happen.
  // `settled`: operations of the session with lower sequences are, and may be forgotten.
  Task<CommitResult> Submit(Txn txn, OpId op, bool first_attempt, bool sync, env::Deadline deadline,
                            uint64_t settled = 0, Without without = {},
                            FollowUp* follow_up = nullptr);
  // As Submit, for a caller that needs the transaction afterwards. `txn` must outlive the task.
  Task<CommitResult> SubmitBorrowed(const Txn* txn, OpId op, bool first_attempt, bool sync,
                                    env::Deadline deadline, uint64_t settled, Without without,
                                    FollowUp* follow_up = nullptr);

  // The items of some keys of one pk as they are at one moment, in the order of `cks`:
  // linearizable, unless `level` is a weak one.
  Task<Result<std::vector<std::optional<Item>>>> Read(Bytes pk, std::vector<Bytes> cks,
                                                      env::Deadline deadline,
                                                      Level level = Level::kQuorum,
                                                      Without without = {});
  // The same for items, outcomes and ranges, as they are stored. The reply is ok(). If no majority
  // answers, and where that is available, what one home and its branch have; then it is
  // degraded().
  // With `request.settled()`, a read at a majority goes straight to the primary.
  Task<Result<pb::ReadReply>> Query(pb::ReadRequest request, env::Deadline deadline,
                                    Level level = Level::kQuorum, Without without = {});

  // Asks the first replica to become primary and recover `pk`, without waiting for it.
  void WarmUp(Bytes pk) { tasks_.Start(AskToRecover(std::move(pk))); }

  // Has a primary settle the pk and give it to the homes that lag: the first home, and the next
  // only where that one cannot. Each gets `timeout_micros`. True: all homes that answer agree.
  Task<bool> Repair(Bytes pk, int64_t timeout_micros);
  // The same, but asks only these replicas, in this order.
  Task<bool> RepairBy(std::vector<env::NodeId> replicas, Bytes pk, int64_t timeout_micros);

  struct Merged {
    struct Answer {
      bool holds_branch = false;
      bool has_advanced = false;     // it has merged a slice of the branch
      std::optional<PkState> state;  // of the replica's trunk, if it reported one
    };
    bool merged = false;  // none of those that answer holds one any more
    bool all = false;     // and all homes have answered
    std::map<env::NodeId, Answer> answers;
    std::set<env::NodeId> in_doubt;  // the replicas that hold a branch or have not answered
  };
  // Has the homes that can be reached merge what they took into branches of the pk. `also`, unless
  // 0, is asked even if it is no replica any more.
  Task<Merged> MergeNow(Bytes pk, int64_t timeout_micros, env::NodeId also = 0,
                        MergeWait wait = MergeWait::kWhole);

  // Reads one replica's trunk with its branch on top. Fails if the replica reaches a majority.
  Task<Result<pb::ReadReply>> ReadDegraded(env::NodeId home, pb::ReadRequest request,
                                           int64_t timeout_micros);

  // Has a replica without a majority copy decided writes into its branch, durably, as operation
  // `op`.
  Task<Status> Replay(env::NodeId home, OpId op, std::vector<pb::DecidedWrite> writes);

  // Returns when nothing runs. No call may come afterwards.
  Task<void> Close() { return tasks_.Drain(); }

 private:
  struct Submission;
  struct Lookup;
  using Answer = std::optional<Result<pb::ReadReply>>;

  Task<void> AskToRecover(Bytes pk);
  // Returns the answer to a request for `pk` that needs a majority.
  Task<Result<Bytes>> Await(Task<Result<Bytes>> answer, const Bytes& pk, const Without& without);
  // Sends `request` to `home`, with the follow-up if that shortens its way.
  Task<Result<Bytes>> SendWith(FollowUp* follow_up, env::NodeId home, pb::SubmitRequest request,
                               int64_t timeout_micros);

  // The steps of Submit(). They return false, or no setback, when it is over.
  Task<bool> SubmitToHolder(Submission* call);
  Task<bool> SubmitToNext(Submission* call, uint32_t partition, FollowUp* follow_up);
  Task<bool> ConcludeRound(Submission* call, uint32_t partition);
  Task<std::optional<Setback>> SubmitDegraded(Submission* call, env::NodeId replica);

  // Query() and its steps. Those return nullopt unless it is over.
  Task<Result<pb::ReadReply>> QueryTrunk(Lookup* call);
  Task<Answer> QueryHolder(Lookup* call);
  Task<Answer> QueryNext(Lookup* call);
  Task<Answer> ConcludeRound(Lookup* call, uint32_t partition, Status* unfit);

  // Whether a strong key has lacked its majority for long enough.
  bool IsRefusedForGood(const Status& status, int64_t began) const;
  bool HasWaitedForMajority(const Submission& call) const;
  // `heard`: when a replica of the partition last answered, or the request began.
  Task<bool> IsOutOfReach(uint32_t partition, int64_t heard);
  Task<Result<pb::MergeReply>> MergeAt(env::NodeId home, Bytes pk, int64_t timeout_micros,
                                       MergeWait wait);
  Task<pb::RepairReply::Outcome> RepairAt(env::NodeId home, Bytes pk, int64_t timeout_micros);

  const CoordinatorOptions options_;
  const Placement* const placement_;
  Peers* const peers_;
  env::Clock* const clock_;
  env::Scheduler* const scheduler_;
  env::TaskSet tasks_;
  QuorumReader reader_;
  StallWatch stalls_;
};

}  // namespace kvfs::replication
