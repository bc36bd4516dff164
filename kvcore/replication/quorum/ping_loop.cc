#include "kvcore/replication/quorum/ping_loop.h"

#include "kvcore/model/ping.h"

namespace kvfs::replication {

Task<void> PingUntilOver(Peers* detector, env::Scheduler* scheduler,
                         std::vector<env::NodeId> replicas,
                         std::shared_ptr<const env::StopFlag> is_over) {
  constexpr int64_t kIntervalMicros = 250'000;
  constexpr int64_t kPingMicros = 2'000'000;
  while (true) {
    const bool is_running = co_await env::SleepUnless(scheduler, kIntervalMicros, is_over.get());
    if (!is_running) {
      co_return;
    }
    std::vector<Task<Status>> pings;
    for (const env::NodeId replica : replicas) {
      pings.push_back(Ping(detector, replica, kPingMicros));
    }
    for (Task<Status>& ping : pings) {
      (void)(co_await ping).ok();  // the caller's own requests report an unreachable replica
    }
  }
}

}  // namespace kvfs::replication
