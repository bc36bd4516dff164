// ClientGate: lets each client have a part of a node at a time, so that none can take all of it: so
// many requests carried out at once, so many bytes of them, and so many bytes in a second. What
// goes beyond that waits its turn, in order; no client waits for another one.
//
// Owned by the node. Thread-safe.
#pragma once

#include <atomic>
#include <cstdint>
#include <deque>
#include <map>
#include <mutex>

#include "kvcore/base/status.h"
#include "kvcore/base/task.h"
#include "kvcore/env/completion.h"
#include "kvcore/env/env.h"
#include "kvcore/env/message_bus.h"
#include "kvcore/env/stop_flag.h"

namespace kvfs::node {

// Of each client.
struct ClientLimits {
  uint32_t requests = 256;        // carried out at once; 1 .. 65,536
  uint64_t bytes = 64u << 20;     // of these; a larger one is let in alone
  uint64_t bytes_per_second = 0;  // of requests and answers, each as 4 KiB at least; 0: no bound
  size_t waiting = 4096;          // more are refused
  // Whoever has waited longer is refused: nobody waits for the answer any more.
  int64_t patience_micros = 10'000'000;
};

class ClientGate {
 public:
  ClientGate(const ClientLimits& limits, env::Clock* clock, env::Scheduler* scheduler);

  // Returns when a request of so many bytes may be carried out; Leave must follow. kUnavailable: it
  // may not, and nothing follows.
  Task<Status> Enter(env::NodeId client, uint64_t bytes);
  // The same request, and the bytes of its answer.
  void Leave(env::NodeId client, uint64_t bytes, uint64_t answer_bytes);
  // Everybody who waits is refused, and who comes.
  void Close();

  void set_bytes_per_second(uint64_t bytes) { bytes_per_second_ = bytes; }

  // Requests that had to wait, or were refused.
  uint64_t held_back() const { return held_back_; }

 private:
  struct Waiting {
    uint64_t bytes = 0;
    int64_t since_micros = 0;
    env::Completion<Status> turn;
  };
  struct Client {
    uint32_t requests = 0;
    uint64_t bytes = 0;
    int64_t paid_micros = 0;  // when it has paid, by waiting, for the bytes it has had
    std::deque<Waiting> waiting;
  };

  bool Fits(const Client& client, uint64_t bytes) const;
  // How long the client has to wait until it has paid. Counts the bytes.
  int64_t Charge(Client* client, uint64_t bytes, int64_t now) const;
  void ForgetIdle(int64_t now);

  const ClientLimits limits_;
  std::atomic<uint64_t> bytes_per_second_{limits_.bytes_per_second};
  env::Clock* const clock_;
  env::Scheduler* const scheduler_;
  env::StopFlag closed_;
  std::atomic<uint64_t> held_back_{0};
  std::mutex mutex_;  // guards the rest
  std::map<env::NodeId, Client> clients_;
};

}  // namespace kvfs::node
