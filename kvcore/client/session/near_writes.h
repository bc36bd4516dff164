// NearWrites: what a client that writes at local-quorum does after a majority has decided its
// transaction. That majority may stand in other datacentres; if the link to these fails, the homes
// of the own one go on by themselves, and have to show their client what he has written. So it
// waits until they hold it, and gives it to those that reach no majority, as it would have if the
// answer had been lost (doc/design/replication.md).
//
// Owned by the ClusterClient; borrowed parts. Thread-safe.
#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "kvcore/base/bytes.h"
#include "kvcore/base/task.h"
#include "kvcore/api/types.h"
#include "kvcore/client/placement/guarded_peers.h"
#include "kvcore/env/clock.h"
#include "kvcore/env/scheduler.h"
#include "kvcore/model/epoch.h"
#include "kvcore/proto/replication.pb.h"

namespace kvfs::client {

struct NearWritesOptions {
  uint32_t partition_bits = 8;
  std::string datacentre;  // the own one; empty: the only one there is
  // What homes get to come by a transaction the usual way, before it is offered. 1 ms .. 10 s
  int64_t offer_micros = 200'000;
  int64_t wait_micros = 8'000'000;  // for them, in all, with one transaction. 1 s .. 1 min
  // A home that was waited for in vain is not waited for again for so long. 0 .. 1 h
  int64_t excuse_micros = 60'000'000;
};

class NearWrites {
 public:
  NearWrites(NearWritesOptions options, GuardedPeers* peers, env::Clock* clock,
             env::Scheduler* scheduler)
      : options_(std::move(options)), peers_(peers), clock_(clock), scheduler_(scheduler) {}

  // Returns when each home in the own datacentre holds what was `decided`, does not answer, cannot
  // take it, or was waited for long enough; by `deadline` or soon after. `offer`: the transaction
  // as a second attempt, without a majority. The result is always ok, for it has happened; it is
  // degraded where a branch may hold it too. Sets `holder` to a replica that has accepted it, if
  // any.
  Task<CommitResult> Hold(replication::pb::SubmitRequest offer, CommitResult decided,
                          int64_t deadline, env::NodeId* holder);

 private:
  struct Standing {
    std::vector<env::NodeId> holding;
    std::vector<env::NodeId> lacking;
  };

  // Those to wait for. None where the own datacentre is a majority by itself.
  std::vector<env::NodeId> HomesOf(ByteView pk);
  // Who does not answer is in neither list.
  Task<Standing> Ask(std::vector<env::NodeId> homes, Bytes pk, replication::PkState state);
  // True: there is nothing more to be done for this home.
  Task<bool> Offer(env::NodeId home, const replication::pb::SubmitRequest* offer,
                   CommitResult* result, env::NodeId* holder);
  void Excuse(const std::vector<env::NodeId>& homes);

  const NearWritesOptions options_;
  GuardedPeers* const peers_;
  env::Clock* const clock_;
  env::Scheduler* const scheduler_;
  std::mutex mutex_;                        // guards the next
  std::map<env::NodeId, int64_t> excused_;  // until when
};

}  // namespace kvfs::client
