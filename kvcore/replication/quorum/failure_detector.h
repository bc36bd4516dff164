// FailureDetector: tells a peer that is unreachable from one that is slow, which a time-out alone
// cannot do (doc/design/transport.md).
//
// It wraps a Peers. While a peer owes an answer, the detector pings it. A peer that answers nothing
// for `silence_micros` is unreachable: its pending calls end, new ones fail at once, and the pings
// go on until it answers. The verdict is about this process's link only and is never gossiped.
//
// Thread-safe. Borrows what it is built from.
#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <optional>

#include "kvcore/env/clock.h"
#include "kvcore/env/job_board.h"
#include "kvcore/env/task_set.h"
#include "kvcore/model/peers.h"

namespace kvfs::replication {

struct FailureDetectorOptions {
  int64_t ping_interval_micros = 250'000;  // at most a quarter of silence_micros
  int64_t silence_micros = 1'000'000;
  // An unreachable peer that nobody has called for this long is no longer pinged.
  int64_t forget_micros = 60'000'000;
  env::JobBoard* jobs = nullptr;  // while it is idle, that takes only `silence_micros`; may be null
};

struct PeerHealth {
  bool is_unreachable = false;
  // Since when the peer has owed an answer and sent none. Empty if it owes none.
  std::optional<int64_t> silent_since;
  std::optional<int64_t> last_answer;
  // Consecutive calls that timed out or were refused as unavailable. Pings do not reset it.
  int failed_calls = 0;
};

class FailureDetector final : public Peers {
 public:
  FailureDetector(const FailureDetectorOptions& options, Peers* peers, env::Clock* clock,
                  env::Scheduler* scheduler)
      : options_(options), peers_(peers), clock_(clock), tasks_(scheduler) {}

  // Returns kUnavailable at once if `to` is unreachable, and kOutcomeUnknown when it becomes so.
  Task<Result<Bytes>> Call(env::NodeId to, Method method, Bytes body,
                           int64_t timeout_micros) override;

  PeerHealth HealthOf(env::NodeId node) const;
  // Whether `node` has answered within the last `silence_micros`.
  bool HasAnsweredLately(env::NodeId node) const;

  // Stops pinging, and ends the pending calls to peers that are being pinged. Must be awaited
  // before destruction.
  Task<void> Close();

 private:
  struct Peer {
    PeerHealth health;
    int pending_calls = 0;
    int pending_pings = 0;
    int pings_since_answer = 0;
    int64_t last_call = 0;
    bool is_ticking = false;  // exactly one Tick is scheduled
  };

  // Checks the peer once per ping interval, for as long as it owes an answer.
  Task<void> Tick(env::NodeId node);
  // Both require mutex_. `alive_at` is the latest time at which the peer is known to have been up.
  void ScheduleTick(env::NodeId node);
  void RecordAnswer(Peer* peer, int64_t alive_at);

  const FailureDetectorOptions options_;
  Peers* const peers_;
  env::Clock* const clock_;
  mutable std::mutex mutex_;  // guards the next two
  bool is_closed_ = false;
  std::map<env::NodeId, Peer> known_;
  env::TaskSet tasks_;
};

}  // namespace kvfs::replication
