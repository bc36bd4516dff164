#include "kvcore/ops/admin_call.h"

#include <memory>
#include <mutex>
#include <optional>
#include <utility>

#include "kvcore/env/completion.h"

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

// An empty request. A refusal is an answer too.
Task<Status> Ping(Peers* peers, env::NodeId node, int64_t micros) {
  const auto answer = co_await peers->Call(node, Method::kAdmin, {}, micros);
  co_return answer.status().code() == Code::kOutcomeUnknown ? answer.status() : Status::Ok();
}

// The first message may go into a connection that a broken network has left behind, or only find
// out that the node has started anew: that is to befall a ping, and not the request.
Task<Status> Reach(Peers* peers, env::NodeId node) {
  Status reached;
  for (int64_t micros = kSecond; micros < kSilenceMicros; micros *= 2) {
    reached = co_await Ping(peers, node, micros);
    if (reached.ok()) {
      break;
    }
  }
  co_return reached;
}

// An answer that one waits for a while at a time.
class Awaited {
 public:
  explicit Awaited(env::Scheduler* scheduler) : scheduler_(scheduler), woken_(scheduler) {}

  static Task<void> Bring(Task<Result<Bytes>> call, std::shared_ptr<Awaited> to) {
    Result<Bytes> answer = co_await call;
    const std::lock_guard lock(to->mutex_);
    to->answer_ = std::move(answer);
    to->woken_.Set(true);
  }

  // Nothing: it has not come within so long.
  Task<std::optional<Result<Bytes>>> Take(int64_t micros) {
    const env::Completion<bool> woken(scheduler_);
    {
      const std::lock_guard lock(mutex_);
      if (answer_.has_value()) {
        co_return std::move(answer_);
      }
      woken_ = woken;
    }
    const auto timer =
        scheduler_->PostAfter(micros, env::Priority::kForeground, [woken] { woken.Set(false); });
    (void)co_await woken.Get();
    scheduler_->Cancel(timer);
    const std::lock_guard lock(mutex_);
    co_return std::move(answer_);
  }

 private:
  env::Scheduler* const scheduler_;
  std::mutex mutex_;  // guards the rest
  std::optional<Result<Bytes>> answer_;
  env::Completion<bool> woken_;
};

Task<Result<Bytes>> CallWhileThere(Peers* peers, env::Scheduler* scheduler, env::NodeId node,
                                   Bytes body, int64_t micros) {
  const auto awaited = std::make_shared<Awaited>(scheduler);
  Awaited::Bring(peers->Call(node, Method::kAdmin, std::move(body), micros), awaited).Detach();
  Status there;
  while (true) {
    auto answer = co_await awaited->Take(there.ok() ? kPingPauseMicros : 0);
    if (answer.has_value()) {
      co_return std::move(*answer);
    }
    KVFS_CO_RETURN_IF_ERROR(there);
    there = co_await Ping(peers, node, kSilenceMicros);
  }
}

}  // namespace

Task<Result<Bytes>> CallAdmin(Peers* peers, env::Scheduler* scheduler, env::NodeId node,
                              AdminRequest request) {
  const Patience patience = PatienceFor(request);
  for (int attempt = 1;; ++attempt) {
    const Status reached = co_await Reach(peers, node);
    KVFS_CO_RETURN_IF_ERROR(reached);
    auto answer = co_await CallWhileThere(peers, scheduler, node, request.SerializeAsString(),
                                          patience.answer_micros);
    if (answer.status().code() != Code::kOutcomeUnknown || attempt == patience.attempts) {
      co_return answer;
    }
  }
}

}  // namespace kvfs::ops
