// BandwidthLimit: paces the background transfers between this node and others, which are journal
// records and chunks. Each direction has the whole rate. Requests of clients are not limited.
// Merges, listings and pages of keys are never refused, but the other transfers wait for their
// bytes.
//
// As Peers it delays calls before their time-outs begin. A reply cannot be delayed for long, so a
// node that is over its limit refuses, and the caller's BandwidthLimit asks again. A refused caller
// keeps its place in the queue. Thread-safe.
#pragma once

#include <array>
#include <atomic>
#include <functional>
#include <map>
#include <mutex>
#include <optional>

#include "kvcore/env/env.h"
#include "kvcore/env/stop_flag.h"
#include "kvcore/model/peers.h"

namespace kvfs::node {

class BandwidthLimit final : public replication::Peers {
 public:
  using Method = replication::Method;

  // A rate of 0 means no limit. Borrows `peers` and `stop`.
  BandwidthLimit(uint64_t bytes_per_second, replication::Peers* peers, const env::Env& env,
                 const env::StopFlag* stop)
      : rate_(bytes_per_second), peers_(peers), env_(env), stop_(stop) {}

  Task<Result<Bytes>> Call(env::NodeId to, Method method, Bytes body,
                           int64_t timeout_micros) override;
  void GiveUp(env::NodeId to) override { peers_->GiveUp(to); }

  // Transfers that are waiting already keep their turn.
  void SetRate(uint64_t bytes_per_second) { rate_ = bytes_per_second; }

  // Whether the replies to another node's requests of this method have to go through Serve.
  bool Limits(Method method) const;
  Task<Result<Bytes>> Serve(env::NodeId from, Method method,
                            std::function<Task<Result<Bytes>>()> answer);

 private:
  enum Direction : size_t { kIn, kOut };

  // Books `bytes` and returns the time to wait first.
  int64_t Reserve(Direction direction, int64_t bytes);
  // Books a reply to `from` and returns the time to hold it, or nullopt if its turn is too far off.
  std::optional<int64_t> ReserveReply(env::NodeId from, int64_t bytes);
  // Records how `to` answered a fetch that began at `began_micros`. Returns whether to repeat it.
  bool ShouldRepeat(env::NodeId to, const Status& status, int64_t began_micros);
  Task<bool> Wait(int64_t micros) const;

  std::atomic<uint64_t> rate_;
  replication::Peers* const peers_;
  const env::Env env_;
  const env::StopFlag* const stop_;
  std::mutex mutex_;
  // All under mutex_.
  std::array<int64_t, 2> free_at_micros_{};       // when all booked bytes have passed
  std::map<env::NodeId, int64_t> turn_micros_;    // of each caller that was last refused
  std::map<env::NodeId, int64_t> served_micros_;  // when each peer last answered a fetch
};

}  // namespace kvfs::node
