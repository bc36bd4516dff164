// InodeReserve: inode numbers that a machine has put by in its own store, for times when no
// majority can give it any. Borrows the store. Thread-safe.
#pragma once

#include <cstdint>

#include "kvcore/base/task.h"
#include "kvcore/env/async_mutex.h"
#include "kvcore/model/local_store.h"

namespace kvfs::client {

struct InodeBlock {
  uint64_t next = 0;
  uint64_t end = 0;

  uint64_t size() const { return end - next; }
};

class InodeReserve {
 public:
  InodeReserve(replication::LocalStore* store, env::Scheduler* scheduler)
      : store_(store), changing_(scheduler) {}

  // Cuts off up to `count` numbers; durable before they are given, so that nobody gets them twice.
  // An empty block: there are none. `random` chooses how many numbers to skip first, at most 1/64
  // of the reserve, so that a store that was rolled back does not repeat its blocks.
  Task<Result<InodeBlock>> Take(uint64_t count, uint64_t random);
  // These instead of what is left. Durable when it is done.
  Task<Status> PutBy(InodeBlock block);
  Result<uint64_t> Left();

 private:
  Result<InodeBlock> Load();
  Task<Status> Save(InodeBlock block);

  replication::LocalStore* const store_;
  env::AsyncMutex changing_;
};

}  // namespace kvfs::client
