#include "kvcore/node/rpc/client_gate.h"

#include <algorithm>

#include "kvcore/env/task_set.h"

namespace kvfs::node {
namespace {

constexpr uint64_t kLeastBytes = 4096;       // charged for a request, and for an answer
constexpr int64_t kBurstMicros = 1'000'000;  // so much may be had at once
constexpr double kMicrosPerSecond = 1e6;
constexpr size_t kManyClients = 1024;

Status Refused() {
  return Status::Unavailable(
      "the client exceeds the node's limits (--client-requests, --client-bytes, --client-rate)");
}
Status NotAccepted() { return Status::Unavailable("the node is stopping"); }

}  // namespace

ClientGate::ClientGate(const ClientLimits& limits, env::Clock* clock, env::Scheduler* scheduler)
    : limits_(limits), clock_(clock), scheduler_(scheduler) {}

bool ClientGate::Fits(const Client& client, uint64_t bytes) const {
  return client.requests == 0 ||
         (client.requests < limits_.requests && client.bytes + bytes <= limits_.bytes);
}

int64_t ClientGate::Charge(Client* client, uint64_t bytes, int64_t now) const {
  const uint64_t rate = bytes_per_second_;
  if (rate == 0) {
    return 0;
  }
  const double seconds = static_cast<double>(std::max(bytes, kLeastBytes)) /
                         static_cast<double>(rate);
  const int64_t pause = client->paid_micros - now - kBurstMicros;
  client->paid_micros =
      std::max(client->paid_micros, now) + static_cast<int64_t>(seconds * kMicrosPerSecond);
  return std::max<int64_t>(pause, 0);
}

void ClientGate::ForgetIdle(int64_t now) {
  std::erase_if(clients_, [now](const auto& entry) {
    const Client& client = entry.second;
    return client.requests == 0 && client.waiting.empty() && client.paid_micros <= now;
  });
}

Task<Status> ClientGate::Enter(env::NodeId from, uint64_t bytes) {
  int64_t pause = 0;
  {
    std::lock_guard lock(mutex_);
    const int64_t now = clock_->MonotonicMicros();
    if (clients_.size() >= kManyClients && !clients_.contains(from)) {
      ForgetIdle(now);
    }
    pause = Charge(&clients_[from], bytes, now);
  }
  if (pause > 0) {
    ++held_back_;
    if (pause > limits_.patience_micros) {
      co_return Refused();
    }
    (void)co_await env::SleepUnless(scheduler_, pause, &closed_);
  }
  env::Completion<Status> turn(scheduler_);
  {
    std::lock_guard lock(mutex_);
    if (closed_) {
      co_return NotAccepted();
    }
    Client& client = clients_[from];
    if (client.waiting.empty() && Fits(client, bytes)) {
      ++client.requests;
      client.bytes += bytes;
      co_return Status::Ok();
    }
    ++held_back_;
    if (client.waiting.size() >= limits_.waiting) {
      co_return Refused();
    }
    client.waiting.push_back({bytes, clock_->MonotonicMicros(), turn});
  }
  Status may = co_await turn.Get();
  co_return may;
}

void ClientGate::Leave(env::NodeId from, uint64_t bytes, uint64_t answer_bytes) {
  std::lock_guard lock(mutex_);
  const int64_t now = clock_->MonotonicMicros();
  Client& client = clients_[from];
  --client.requests;
  client.bytes -= bytes;
  (void)Charge(&client, answer_bytes, now);
  while (!client.waiting.empty()) {
    const Waiting& next = client.waiting.front();
    if (now - next.since_micros > limits_.patience_micros) {
      next.turn.Set(Refused());
    } else if (Fits(client, next.bytes)) {
      ++client.requests;
      client.bytes += next.bytes;
      next.turn.Set(Status::Ok());
    } else {
      break;
    }
    client.waiting.pop_front();
  }
}

void ClientGate::Close() {
  std::lock_guard lock(mutex_);
  closed_.Set();
  for (auto& [from, client] : clients_) {
    for (const Waiting& waiting : client.waiting) {
      waiting.turn.Set(NotAccepted());
    }
    client.waiting.clear();
  }
}

}  // namespace kvfs::node
