#include "kvcore/replication/quorum/failure_detector.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "kvcore/model/ping.h"

namespace kvfs::replication {
namespace {

// Elapsed time alone is no evidence: this process may have been stopped or suspended.
constexpr int kMinUnansweredPings = 3;
// The first ping takes two round trips, and must measure a slow link too.
constexpr int64_t kMinPingMicros = 3'000'000;

}  // namespace

Task<Result<Bytes>> FailureDetector::Call(env::NodeId to, Method method, Bytes body,
                                          int64_t timeout_micros) {
  const int64_t began = clock_->MonotonicMicros();
  {
    const std::lock_guard lock(mutex_);
    Peer& peer = known_[to];
    peer.last_call = began;
    if (peer.health.is_unreachable) {
      co_return Status::Unavailable("node " + std::to_string(to) + " does not answer");
    }
    ++peer.pending_calls;
    peer.health.silent_since = peer.health.silent_since.value_or(began);
    if (!std::exchange(peer.is_ticking, true)) {
      ScheduleTick(to);
    }
  }
  const bool is_ping = IsPing(method, body);  // says nothing about how the peer does its work
  auto answer = co_await peers_->Call(to, method, std::move(body), timeout_micros);
  const Code code = answer.status().code();
  const int64_t now = clock_->MonotonicMicros();
  const std::lock_guard lock(mutex_);
  Peer& peer = known_[to];
  --peer.pending_calls;
  const bool timed_out = code == Code::kOutcomeUnknown && now - began >= timeout_micros;
  if (timed_out || code == Code::kUnavailable) {
    peer.health.failed_calls += is_ping ? 0 : 1;
  } else if (code != Code::kOutcomeUnknown || !peer.health.is_unreachable) {
    // An early kOutcomeUnknown that Tick did not cause is the peer's report of its restart.
    if (!is_ping) {
      peer.health.failed_calls = 0;
    }
    RecordAnswer(&peer, now);
  }
  co_return answer;
}

void FailureDetector::RecordAnswer(Peer* peer, int64_t alive_at) {
  PeerHealth& health = peer->health;
  if (peer->pending_calls > 0) {
    health.silent_since = std::max(health.silent_since.value_or(alive_at), alive_at);
  } else {
    health.silent_since.reset();
  }
  health.is_unreachable = false;
  health.last_answer = clock_->MonotonicMicros();
  peer->pings_since_answer = 0;
}

void FailureDetector::ScheduleTick(env::NodeId node) {
  if (!is_closed_) {
    tasks_.PostAfter(options_.ping_interval_micros, env::Priority::kForeground,
                     [this, node] { return Tick(node); });
  }
}

Task<void> FailureDetector::Tick(env::NodeId node) {
  const int64_t now = clock_->MonotonicMicros();
  const int64_t forget_micros =
      env::IsIdle(options_.jobs) ? options_.silence_micros : options_.forget_micros;
  const int64_t round_trip = peers_->RoundTripTo(node);
  bool gives_up = false;
  {
    const std::lock_guard lock(mutex_);
    Peer& peer = known_[node];
    PeerHealth& health = peer.health;
    if (is_closed_ || !health.silent_since.has_value() ||
        (health.is_unreachable && now - peer.last_call >= forget_micros)) {
      health.is_unreachable = false;
      health.silent_since.reset();
      peer.pings_since_answer = 0;
      peer.is_ticking = false;
      co_return;
    }
    ScheduleTick(node);
    const int64_t silence = now - *health.silent_since;
    if (silence < options_.ping_interval_micros) {
      co_return;
    }
    gives_up = !health.is_unreachable && silence >= options_.silence_micros + round_trip &&
               peer.pings_since_answer >= kMinUnansweredPings;
    health.is_unreachable = health.is_unreachable || gives_up;
    ++peer.pings_since_answer;
    ++peer.pending_pings;
  }
  if (gives_up) {
    peers_->GiveUp(node);
  }
  // Pings overlap, so a link whose round trip is longer than the interval still counts as up.
  const int64_t timeout_micros = std::max(options_.silence_micros, kMinPingMicros);
  const Status pinged = co_await Ping(peers_, node, timeout_micros);
  bool is_late = false;
  if (pinged.ok()) {
    const std::lock_guard lock(mutex_);
    RecordAnswer(&known_[node], now);
    is_late =
        !is_closed_ && clock_->MonotonicMicros() - now >= options_.silence_micros / 2 + round_trip;
  }
  if (is_late) {
    // The ping may have waited out an outage. RPC would take that time for the link's round trip,
    // and add it to every time-out, until another ping corrects it.
    (void)(co_await Ping(peers_, node, timeout_micros)).ok();
  }
  const std::lock_guard lock(mutex_);
  --known_[node].pending_pings;
}

PeerHealth FailureDetector::HealthOf(env::NodeId node) const {
  const std::lock_guard lock(mutex_);
  const auto found = known_.find(node);
  return found == known_.end() ? PeerHealth() : found->second.health;
}

bool FailureDetector::HasAnsweredLately(env::NodeId node) const {
  const std::optional<int64_t> last = HealthOf(node).last_answer;
  return last.has_value() && clock_->MonotonicMicros() - *last < options_.silence_micros;
}

Task<void> FailureDetector::Close() {
  std::vector<env::NodeId> pinged;
  {
    const std::lock_guard lock(mutex_);
    is_closed_ = true;
    for (const auto& [node, peer] : known_) {
      if (peer.pending_pings > 0) {
        pinged.push_back(node);
      }
    }
  }
  for (const env::NodeId node : pinged) {
    peers_->GiveUp(node);
  }
  co_await tasks_.Drain();
}

}  // namespace kvfs::replication
