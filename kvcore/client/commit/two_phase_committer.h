// TwoPhaseCommitter: commits transactions on several partition keys atomically, using only
// single-key transactions (doc/design/replication.md).
//
// 1. Prepare: in every key but the first, check the preconditions and write an intent, which holds
//    the pending writes and locks the key.
// 2. Decide: submit the transaction of the first key. Its recorded outcome is the commit point.
// 3. Apply: in the other keys, replace the intent by its writes. After an abort, remove it.
//
// Any client that finds an intent can look up the decision and do step 3, or abort a commit that
// stays undecided. A client that dies therefore blocks no key for long.
//
// Borrows its parts. Thread-safe.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <vector>

#include "kvcore/api/types.h"
#include "kvcore/client/cache/watcher.h"
#include "kvcore/client/commit/collision_backoff.h"
#include "kvcore/client/commit/group_committer.h"
#include "kvcore/client/commit/intent.h"
#include "kvcore/client/session/op_tracker.h"
#include "kvcore/client/session/single_key_client.h"
#include "kvcore/env/clock.h"
#include "kvcore/env/completion.h"
#include "kvcore/env/random.h"
#include "kvcore/env/task_set.h"
#include "kvcore/replication/coordinator/coordinator.h"

namespace kvfs::client {

// Appends to `request` a range that reads the intents of its key.
void AddIntentRange(replication::pb::ReadRequest* request);

class TwoPhaseCommitter {
 public:
  struct Options {
    int64_t abort_after_micros = 0;  // the wait for another client's undecided commit
    int64_t backoff_micros = 0;      // the mean pause before a retry; 1 or more
  };
  struct Parts {
    SingleKeyClient* keys = nullptr;
    // Only for aborting other clients' commits, which is no part of this client's session.
    replication::Coordinator* coordinator = nullptr;
    OpTracker* ops = nullptr;
    Watcher* watcher = nullptr;  // notified when another client's intent is applied here
    env::Clock* clock = nullptr;
    env::Scheduler* scheduler = nullptr;
    env::Random* random = nullptr;
  };
  TwoPhaseCommitter(const Options& options, const Parts& parts)
      : options_(options),
        parts_(parts),
        groups_(parts.scheduler, std::bind_front(&TwoPhaseCommitter::SubmitOnePhase, this)),
        tasks_(parts.scheduler) {}

  // Commits all of `txns` or none: one or more, on distinct keys. A single one takes one phase.
  // Without `sync`, step 3 may go on in the background, and the result then has no states and
  // versions for the keys after the first.
  Task<CommitResult> Submit(std::vector<Txn> txns, bool sync, env::Deadline deadline);

  // Waits until this client has no step 3 running in the background in `pk`. Call it before a read.
  Task<void> WaitForApply(Bytes pk);
  // Applies the committed ones among `intents`, a page that was read from `pk` with AddIntentRange.
  // Returns true if there was one; the read is then out of date and must be repeated.
  Task<Result<bool>> ApplyCommitted(Bytes pk, const replication::pb::Page* intents,
                                    env::Deadline deadline);

  // Waits for the background work. No call may follow.
  Task<void> Close() { return tasks_.Drain(); }

 private:
  enum class Decision : uint8_t {
    kPending,
    kPendingWithoutMajority,  // only the other side of a network partition can abort it
    kCommitted,
    kAborted,
    kInDoubt,  // overdue or aborted, but replicas that are out of reach may have committed it
  };
  // The intents of other commits that one call of Submit has run into.
  struct Blockers {
    std::map<Bytes, int64_t> first_seen;  // by clustering key
    // kAlways once an intent is overdue but cannot be aborted for want of a majority.
    SkipIntentCheck skip = SkipIntentCheck::kWhenBlocked;
    std::map<Bytes, OpId> in_doubt;  // by partition key
    CollisionBackoff backoff;

    // Has the AssertNoIntent() with which `txn` begins pass the intent that is in doubt, if any.
    void Pass(Txn* txn) const {
      if (const auto found = in_doubt.find(txn->pk); found != in_doubt.end()) {
        txn->asserts.front().version = {found->second.session, found->second.sequence};
      }
    }
  };
  struct BackgroundApplies {
    int count = 0;  // 1 or more
    std::vector<env::Completion<bool>> waiters;
  };

  // This client's commits.
  Task<CommitResult> SubmitOnePhase(Txn txn, bool sync, env::Deadline deadline);
  // Tries once. Returns nullopt after resolving another commit's intent; retry then.
  Task<std::optional<CommitResult>> TryTwoPhases(const std::vector<Txn>* txns, bool sync,
                                                 env::Deadline deadline, Blockers* blockers);
  // Step 1. Returns one result for each transaction after the first.
  Task<std::vector<CommitResult>> PrepareAll(const std::vector<Txn>* txns, OpId op,
                                             env::Deadline deadline, const Blockers* blockers,
                                             SingleKeyClient::FollowUp* follow_up);
  // Precedes step 2 without a majority. The other side of the network partition may abort the
  // commit and remove its intents; written again on this side, they return with the decision.
  Task<Status> RenewIntents(const std::vector<Txn>* txns, OpId op,
                            std::set<env::NodeId> deciding_nodes, env::Deadline deadline);
  // Step 3. Returns `result`, the result of step 2, extended by the other keys.
  Task<CommitResult> ApplyAll(const std::vector<Txn>* txns, OpId op, env::Deadline deadline,
                              CommitResult result);
  Task<void> ApplyInBackground(std::vector<Txn> txns, OpId op, env::Deadline deadline,
                               CommitResult result);
  // Undoes step 1, whose results are `prepared`.
  Task<void> RollBack(const std::vector<Txn>* txns, const std::vector<CommitResult>* prepared,
                      OpId op, env::Deadline deadline);

  // Intents that other commits have left.
  // Applies or removes the intents in `pk`. Waits for undecided ones, and aborts them when overdue.
  Task<Status> ResolveIntents(Bytes pk, Blockers* blockers, env::Deadline deadline);
  Task<Result<Decision>> ReadDecision(const Intent* intent, env::Deadline deadline);
  // Aborts the intent's commit, unless it is already decided. If `gives_up`, returns kPending
  // instead of waiting for a majority.
  Task<Result<Decision>> ForceDecision(const Intent* intent, bool gives_up, env::Deadline deadline);
  // Reads the decision again after the reachable branches, which override an abort, are merged.
  Task<Result<Decision>> ConfirmAbort(const Intent* intent, env::Deadline deadline);
  Task<Status> ApplyIntent(Bytes pk, const Intent* intent, env::Deadline deadline);

  // Pauses for a random time, drawn from a range of at least `window_micros`.
  Task<void> Backoff(int64_t window_micros = 0);
  int64_t Now() const { return parts_.clock->MonotonicMicros(); }

  const Options options_;
  const Parts parts_;
  GroupCommitter groups_;
  std::mutex mutex_;                             // guards applying_
  std::map<Bytes, BackgroundApplies> applying_;  // by partition key
  env::TaskSet tasks_;
};

}  // namespace kvfs::client
