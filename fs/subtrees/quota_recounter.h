// QuotaRecounter: runs the jobs that count a quota's usage again after a merge. Borrows its
// arguments. Thread-safe.
#pragma once

#include <atomic>
#include "fs/subtrees/quotas.h"

namespace kvfs::fs {

class QuotaRecounter {
 public:
  QuotaRecounter(client::Client* client, Quotas* quotas, env::Clock* clock)
      : client_(client), quotas_(quotas), clock_(clock) {}

  // Runs those of the jobs that are its own and whose directory is merged. Returns whether any did.
  Task<FsResult<bool>> Run(const std::vector<client::WorkItem>* jobs);

 private:
  // Fails with kRetry if the usage has changed meanwhile.
  Task<Errno> Recount(Ino directory, const client::WorkItem* job);

  client::Client* const client_;
  Quotas* const quotas_;
  env::Clock* const clock_;
  std::atomic<int64_t> next_micros_{0};  // a tree that is in use is not walked without pause
};

}  // namespace kvfs::fs
