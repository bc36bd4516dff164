// SessionGuard: keeps a client from going back behind its own writes while the network breaks and
// heals (doc/design/replication.md, "A client never goes back"). It routes each request:
//
// - A key that the client used in a branch is served by that branch until the trunk contains it.
// - Without a majority, a replica is read only if it has the client's writes to the trunk. The
//   client replays the latest ones at a replica that lacks them. Merged writes also count while
//   the replica has them only in its branch.
// - Nor is one read that lacks the changes of others that RequireState has named.
//
// A request that no reachable replica can serve under these rules is kUnavailable. Keys that were
// never used without a majority cost no message.
//
// Owned by the ClusterClient; borrows its parts. Thread-safe.
#pragma once

#include <atomic>
#include <optional>
#include <vector>

#include "kvcore/client/session/branched_pks.h"
#include "kvcore/client/session/op_tracker.h"
#include "kvcore/client/session/own_writes.h"
#include "kvcore/client/session/seen_states.h"
#include "kvcore/env/stop_flag.h"
#include "kvcore/env/task_set.h"
#include "kvcore/replication/coordinator/coordinator.h"

namespace kvfs::client {

class SessionGuard {
 public:
  enum class Access : uint8_t {
    kWrite,
    kRead,          // whose result the user sees
    kInternalRead,  // a step of a write; like the write, it may use a replica that lags
  };

  // The routing of one request. Lives as long as the request.
  class Route final : public replication::Router {
   public:
    Route(SessionGuard* guard, Bytes pk, Access access)
        : guard_(guard), pk_(std::move(pk)), access_(access) {}

    Task<Result<env::NodeId>> Holder(int64_t timeout_micros) override;
    Task<Result<env::NodeId>> Choose(std::vector<env::NodeId> candidates) override;

    // The replica that was last told to serve the request without a majority, or 0.
    env::NodeId replica() const { return replica_; }

   private:
    SessionGuard* const guard_;
    const Bytes pk_;
    const Access access_;
    env::NodeId replica_ = 0;
    int attempts_ = 0;  // calls of Holder
  };

  struct Parts {
    BranchedPks* pins = nullptr;
    replication::Coordinator* coordinator = nullptr;
    env::Clock* clock = nullptr;
    env::Scheduler* scheduler = nullptr;
    OpTracker* ops = nullptr;
  };
  // Remembers the writes to `written_pks` keys. `merge_micros`: time-out of one merge.
  SessionGuard(size_t written_pks, int64_t merge_micros, Parts parts);

  // Restores what the previous process knew of `cluster`. Call it first.
  Status Start(uint32_t cluster);
  // Returns when nothing runs. The states of the writes to the trunk are saved only here.
  Task<void> Close();

  void WroteToTrunk(OwnWrites::Decided write) { written_.Add(std::move(write)); }
  // Keeps later reads from replicas whose trunk is behind `state`. No replay can make up for that.
  void RequireState(const Bytes& pk, const replication::PkState& state) {
    required_.Saw(pk, state);
  }
  // `holder` has acknowledged `write` in its branch; without a write, it has shown its branch.
  void UsedBranch(const Bytes& pk, env::NodeId holder, replication::OpId write = {});
  // Whether a trunk in `state` lacks a write of this client.
  bool LacksWrites(const Bytes& pk, const replication::PkState& state) const {
    return written_.AreLacking(pk, state);
  }
  // Returns the state after this client's last write to the trunk.
  replication::PkState LastWritten(const Bytes& pk) const { return written_.states().Latest(pk); }
  // When a merge that requests must wait for last advanced; see env::Deadline.
  const std::atomic<int64_t>* merge_progress() const { return &merge_progress_; }
  // Makes the pins survive a power loss. Free unless a key was pinned since the last call.
  Task<void> Sync();

 private:
  using Pin = BranchedPks::Pin;
  using Merged = replication::Coordinator::Merged;

  // Router::Holder, for the request's `attempt` (from 0).
  Task<Result<env::NodeId>> Locate(Bytes pk, Access access, int attempt, int64_t timeout_micros);
  // Finds the pinned writes at a replica other than the holder, or (0) in the trunk.
  Task<std::optional<env::NodeId>> FindElsewhere(Bytes pk, Pin pin, Access access, Merged merged);
  // Whether `replica`, without a majority, shows `writes` and is recent enough for `access`.
  Task<bool> CanServe(env::NodeId replica, Bytes pk, std::vector<replication::OpId> writes,
                      Access access);
  // Returns whether `replica`, whose trunk is in `state`, has the writes to the trunk afterwards.
  Task<bool> CatchUp(env::NodeId replica, Bytes pk, replication::PkState state);
  void Release(const Bytes& pk, const Pin& pin, const Merged& merged);
  void ReleaseInBackground();
  Task<void> ReleaseAll();

  const int64_t merge_micros_;
  const Parts parts_;
  OwnWrites written_;
  SeenStates required_;
  std::atomic<bool> is_releasing_{false};
  std::atomic<int64_t> merge_progress_{INT64_MIN};
  env::StopFlag closing_;
  env::TaskSet tasks_;
};

}  // namespace kvfs::client
