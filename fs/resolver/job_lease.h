// JobLease: lets one mount at a time run the resolver's jobs. Several would be safe, but each would
// make the others' commits fail. Borrows its arguments. Thread-safe.
#pragma once

#include <atomic>
#include "kvcore/api/client.h"
#include "kvcore/env/clock.h"

namespace kvfs::fs {

class JobLease {
 public:
  static constexpr int64_t kLeaseMillis = 4000;

  JobLease(client::Client* client, env::Clock* clock) : client_(client), clock_(clock) {}

  // Takes or extends the lease. Returns false only if another mount has it: the jobs' own keys may
  // have a majority where the lease's key has none.
  Task<bool> Hold();
  // Lets the lease run out, so that another mount can try the jobs that fail here.
  void StandBack();

 private:
  client::Client* const client_;
  env::Clock* const clock_;
  std::atomic<int64_t> renew_at_micros_{INT64_MIN};
  std::atomic<int64_t> stand_back_until_micros_{INT64_MIN};
};

}  // namespace kvfs::fs
