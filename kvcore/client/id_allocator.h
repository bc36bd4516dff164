// IdAllocator: hands out numbers that are unique in the cluster: inode numbers, node ids and the
// inode ranges of restricted subtrees (realms). Each kind comes from a counter that is advanced by
// compare-and-swap, and only by a majority: otherwise both sides of a network partition would hand
// out the same numbers.
//
// Inode numbers are taken in blocks, so most allocations send no message. The next block is fetched
// in the background. When no majority answers, a client falls back on its InodeReserve, and on a
// random block if that is empty or absent. A client of a realm can do neither.
//
// Borrows its parts. Thread-safe. Errors: kUnavailable or kOutcomeUnknown without a majority,
// kNoSpace when a counter is exhausted, kCorruption when it is malformed.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <mutex>
#include <optional>

#include "kvcore/api/client.h"
#include "kvcore/api/types.h"
#include "kvcore/client/inode_reserve.h"
#include "kvcore/client/session/op_tracker.h"
#include "kvcore/env/async_mutex.h"
#include "kvcore/env/background_job.h"
#include "kvcore/env/clock.h"
#include "kvcore/env/random.h"
#include "kvcore/env/task_set.h"
#include "kvcore/replication/coordinator/coordinator.h"

namespace kvfs::client {

class IdAllocator {
 public:
  // See the fields of the same names in ClusterClientOptions.
  struct Options {
    Realm realm;
    uint64_t inode_block = 0;
    uint64_t inode_gap = 0;
    std::function<bool()> may_be_split{};
    int64_t timeout_micros = 0;
    env::JobBoard* jobs = nullptr;  // may be null
  };
  struct Parts {
    replication::Coordinator* coordinator = nullptr;
    OpTracker* ops = nullptr;
    Client* items = nullptr;          // for the counter of a realm, where the tree is derived
    InodeReserve* reserve = nullptr;  // may be null
    env::Clock* clock = nullptr;
    env::Scheduler* scheduler = nullptr;
    env::Random* random = nullptr;
  };
  IdAllocator(const Options& options, const Parts& parts);

  // Starts the background job that keeps the reserve filled, if there is a reserve.
  void Start();
  // Waits for the background jobs. No call may follow.
  Task<void> Close();

  // Returns an unused inode number, from the realm's range if the client is limited to one.
  Task<Result<uint64_t>> AllocateInode();
  // Returns an unused node id greater than `above`.
  Task<Result<uint64_t>> AllocateNode(uint64_t above);
  // Returns the realm `number` with its inode range, which the first call assigns.
  Task<Result<Realm>> AllocateRealm(uint64_t number);

 private:
  // An item that holds the next free number of [first, end). Absent until its first use.
  struct Counter {
    ItemKey key;
    uint64_t first = 0;
    uint64_t end = 0;
  };

  static Counter ClusterInodeCounter();

  // Returns a number from the blocks in memory, or nullopt if they are used up.
  std::optional<uint64_t> TakeCachedInode();
  Task<void> PrefetchBlock();
  // Takes a block from the cluster or, if no majority answers soon, from the reserve.
  Task<Result<InodeBlock>> FetchBlockOrUseReserve();
  Task<Result<InodeBlock>> FetchBlock(uint64_t count, int64_t timeout_micros);
  InodeBlock DrawBlock(uint64_t count) const;
  bool AvoidsCounter() const {
    return parts_.reserve != nullptr && options_.may_be_split && options_.may_be_split();
  }
  env::BackgroundJob::Spec JobSpec();
  Task<env::PassResult> FillReserve();

  // Advances the counter by `count` and returns the first of the numbers taken.
  Task<Result<uint64_t>> FetchAdd(Counter counter, uint64_t count, int64_t timeout_micros);
  Task<Result<std::optional<Item>>> Read(ItemKey key, env::Deadline deadline);
  // Durably stores `number` in the item that `precondition` names. kConflict if that does not hold.
  Task<Status> WriteIf(Bytes pk, Assert precondition, uint64_t number, env::Deadline deadline);
  int64_t Now() const { return parts_.clock->MonotonicMicros(); }

  const Options options_;
  const Parts parts_;
  env::AsyncMutex fetch_mutex_;  // held while current_ or spare_ is fetched; taken before mutex_
  std::mutex mutex_;             // guards the two blocks
  InodeBlock current_;
  InodeBlock spare_;  // fetched when half of current_ is used
  std::atomic<bool> prefetching_{false};
  env::TaskSet tasks_;
  env::BackgroundJob job_{parts_.scheduler, options_.jobs, JobSpec()};
};

}  // namespace kvfs::client
