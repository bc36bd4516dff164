#include "kvcore/node/rpc/bandwidth_limit.h"

#include <algorithm>

#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"

namespace kvfs::node {
namespace {

using replication::Method;

// Well below the time-outs of the callers.
constexpr int64_t kMostHoldMicros = 1'000'000;
// A peer at its limit answers, so the caller's time-out does not apply. The retries end when the
// peer has served no fetch for this long.
constexpr int64_t kMaxThrottledMicros = 60'000'000;
constexpr int64_t kWorthWaitingMicros = 2'000;

bool IsChunkFetch(Method method) {
  return method == Method::kReadChunk || method == Method::kJournalChunk;
}

bool IsFetch(Method method) { return IsChunkFetch(method) || method == Method::kJournalFetch; }

bool IsListing(Method method) {
  return method == Method::kPage || method == Method::kList || method == Method::kListChunks ||
         method == Method::kSums || method == Method::kPlaces;
}

// Booked in advance, so that concurrent requests do not all pass at once.
int64_t ExpectedBytes(Method method) { return IsChunkFetch(method) ? 128 << 10 : 0; }

int64_t SizeOf(const Result<Bytes>& reply) {
  return reply.ok() ? static_cast<int64_t>(reply->size()) : 0;
}

}  // namespace

int64_t BandwidthLimit::Reserve(Direction direction, int64_t bytes) {
  const uint64_t rate = rate_;
  if (rate == 0) {
    return 0;
  }
  const int64_t now = env_.clock->MonotonicMicros();
  const std::lock_guard lock(mutex_);
  int64_t& free_at = free_at_micros_[direction];
  const int64_t wait = std::max<int64_t>(free_at - now, 0);
  free_at = now + wait + bytes * 1'000'000 / static_cast<int64_t>(rate);
  return wait;
}

std::optional<int64_t> BandwidthLimit::ReserveReply(env::NodeId from, int64_t bytes) {
  int64_t wait = 0;
  {
    const int64_t now = env_.clock->MonotonicMicros();
    const std::lock_guard lock(mutex_);
    const auto turn = turn_micros_.try_emplace(from, free_at_micros_[kOut]).first;
    wait = std::max<int64_t>(turn->second - now, 0);
    if (wait > kMostHoldMicros) {
      return std::nullopt;
    }
    turn_micros_.erase(turn);
  }
  Reserve(kOut, bytes);
  return wait;
}

bool BandwidthLimit::ShouldRepeat(env::NodeId to, const Status& status, int64_t began_micros) {
  const int64_t now = env_.clock->MonotonicMicros();
  const std::lock_guard lock(mutex_);
  int64_t& served = served_micros_[to];
  if (status.ok()) {
    served = now;
  }
  return status.reason() == Reason::kThrottled && !*stop_ &&
         now < std::max(began_micros, served) + kMaxThrottledMicros;
}

Task<bool> BandwidthLimit::Wait(int64_t micros) const {
  if (micros < kWorthWaitingMicros) {
    co_return true;
  }
  co_return co_await env::SleepUnless(env_.scheduler, micros, stop_);
}

Task<Result<Bytes>> BandwidthLimit::Call(env::NodeId to, Method method, Bytes body,
                                         int64_t timeout_micros) {
  const bool is_fetch = IsFetch(method);
  if (is_fetch || method == Method::kPutChunk) {
    const int64_t bytes = is_fetch ? ExpectedBytes(method) : static_cast<int64_t>(body.size());
    const bool goes_on = co_await Wait(Reserve(is_fetch ? kIn : kOut, bytes));
    if (!goes_on) {
      co_return Status::Unavailable("the node is stopping");
    }
  }
  if (!is_fetch) {
    Result<Bytes> reply = co_await peers_->Call(to, method, std::move(body), timeout_micros);
    Reserve(kIn, IsListing(method) ? SizeOf(reply) : 0);
    co_return reply;
  }
  for (const int64_t began = env_.clock->MonotonicMicros();;) {
    Bytes copy = body;
    Result<Bytes> reply = co_await peers_->Call(to, method, std::move(copy), timeout_micros);
    if (!ShouldRepeat(to, reply.status(), began)) {
      Reserve(kIn, SizeOf(reply) - ExpectedBytes(method));
      co_return reply;
    }
  }
}

bool BandwidthLimit::Limits(Method method) const {
  return rate_ != 0 && (IsFetch(method) || IsListing(method));
}

Task<Result<Bytes>> BandwidthLimit::Serve(env::NodeId from, Method method,
                                          std::function<Task<Result<Bytes>>()> answer) {
  const std::optional<int64_t> wait =
      IsFetch(method) ? ReserveReply(from, ExpectedBytes(method)) : 0;
  const bool goes_on = co_await Wait(wait.value_or(kMostHoldMicros / 2));
  if (!wait.has_value() || !goes_on) {
    co_return Status(Code::kBusy, "the node is at its bandwidth limit",
                     goes_on ? Reason::kThrottled : Reason::kNone);
  }
  Result<Bytes> reply = co_await answer();
  Reserve(kOut, SizeOf(reply) - ExpectedBytes(method));
  co_return reply;
}

}  // namespace kvfs::node
