#include "kvcore/ops/admin_call.h"

#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "kvcore/env/completion.h"
#include "kvcore/model/ping.h"
#include "kvcore/replication/quorum/failure_detector.h"

namespace kvfs::ops {
namespace {

using replication::Method;
using replication::Peers;

constexpr int64_t kSecond = 1'000'000;
// Together less than the ten seconds of silence after which the transport gives a connection up,
// with what is in it: so no such loss goes unnoticed.
constexpr int64_t kPingPauseMicros = kSecond;
constexpr int64_t kSilenceMicros = 8 * kSecond;

struct Patience {
  int64_t answer_micros = 0;  // of each attempt, with a node that is there
  int attempts = 1;
};
constexpr Patience kForQuestion{10 * kSecond, 3};  // changes nothing, and is answered at once
constexpr Patience kForChange{60 * kSecond, 1};
constexpr Patience kForWholeStore{600 * kSecond, 1};

Patience PatienceAtItsNode(const AdminRequest& request) {
  switch (request.command_case()) {
    case AdminCommand::kStatus:
    case AdminCommand::kMembers:
    case AdminCommand::kRing:
    case AdminCommand::kExplainKey:
    case AdminCommand::kEngineStats:
    case AdminCommand::kKvGet:
    case AdminCommand::kKvScan:
    case AdminCommand::kHints:
    case AdminCommand::kTransfers:
    case AdminCommand::kMetrics:
    case AdminCommand::kOkToStop:
    case AdminCommand::kClients:
      return kForQuestion;
    case AdminCommand::kRepair:
      return request.repair().only_progress() ? kForQuestion : kForWholeStore;
    case AdminCommand::kVerify:
    case AdminCommand::kCheck:
    case AdminCommand::kCompact:
      return kForWholeStore;
    default:
      return kForChange;
  }
}

// Whoever passes a request on is given the time to say that it has had no answer.
Patience PatienceFor(const AdminRequest& request) {
  AdminRequest inner;
  if (!request.has_relay() || !inner.ParseFromString(request.relay().request())) {
    return PatienceAtItsNode(request);
  }
  const Patience there = PatienceAtItsNode(inner);
  return {there.attempts * (kSilenceMicros + there.answer_micros), there.attempts};
}

// The first message may go into a connection that a broken network has left behind, or only find
// out that the node has started anew: that is to befall a ping, and not the request.
Task<Status> Reach(Peers* peers, env::NodeId node) {
  Status reached;
  for (int64_t micros = kSecond; micros < kSilenceMicros; micros *= 2) {
    reached = co_await replication::Ping(peers, node, micros);
    if (reached.code() != Code::kOutcomeUnknown) {
      break;
    }
  }
  co_return reached;
}

// A Peers whose GiveUp ends only the calls made through it. A node that relays a request shares its
// Peers with replication, whose calls must go on.
class IsolatedPeers final : public Peers {
 public:
  IsolatedPeers(Peers* peers, env::Scheduler* scheduler) : peers_(peers), scheduler_(scheduler) {}

  Task<Result<Bytes>> Call(env::NodeId to, Method method, Bytes body,
                           int64_t timeout_micros) override {
    const Answer answer(scheduler_);
    {
      const std::lock_guard lock(mutex_);
      pending_.push_back(answer);
    }
    Deliver(peers_->Call(to, method, std::move(body), timeout_micros), answer).Detach();
    Result<Bytes> result = co_await answer.Get();
    const std::lock_guard lock(mutex_);
    std::erase(pending_, answer);
    co_return result;
  }

  void GiveUp(env::NodeId to) override {
    const std::lock_guard lock(mutex_);
    for (const Answer& answer : pending_) {
      answer.Set(
          Status(Code::kOutcomeUnknown, "node " + std::to_string(to) + " did not answer in time"));
    }
  }

 private:
  using Answer = env::Completion<Result<Bytes>>;

  static Task<void> Deliver(Task<Result<Bytes>> call, Answer answer) {
    Result<Bytes> result = co_await call;
    answer.Set(std::move(result));
  }

  Peers* const peers_;
  env::Scheduler* const scheduler_;
  std::mutex mutex_;  // guards pending_
  std::vector<Answer> pending_;
};

Task<Result<Bytes>> CallWhileThere(Peers* peers, env::Env env, env::NodeId node, Bytes body,
                                   int64_t micros) {
  IsolatedPeers isolated(peers, env.scheduler);
  replication::FailureDetector detector({.ping_interval_micros = kPingPauseMicros,
                                         .silence_micros = kPingPauseMicros + kSilenceMicros},
                                        &isolated, env.clock, env.scheduler);
  Result<Bytes> answer = co_await detector.Call(node, Method::kAdmin, std::move(body), micros);
  co_await detector.Close();
  co_return answer;
}

}  // namespace

Task<Result<Bytes>> CallAdmin(Peers* peers, env::Env env, env::NodeId node, AdminRequest request) {
  const Patience patience = PatienceFor(request);
  for (int attempt = 1;; ++attempt) {
    const Status reached = co_await Reach(peers, node);
    KVFS_CO_RETURN_IF_ERROR(reached);
    auto answer = co_await CallWhileThere(peers, env, node, request.SerializeAsString(),
                                          patience.answer_micros);
    if (answer.status().code() != Code::kOutcomeUnknown || attempt == patience.attempts) {
      co_return answer;
    }
  }
}

}  // namespace kvfs::ops
