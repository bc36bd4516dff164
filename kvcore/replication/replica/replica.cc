#include "kvcore/replication/replica/replica.h"

namespace kvfs::replication {

Replica::Replica(const HomeOptions& options, LocalStore* local, Peers* peers,
                 env::Scheduler* scheduler)
    : store({.partition_bits = options.partition_bits,
             .change_log_bytes = options.change_log_bytes,
             .boot_id = options.boot_id},
            local, scheduler),
      branches({.slice_bytes = options.branch_slice_bytes,
                .page_bytes = options.page_bytes,
                .page_timeout_micros = options.page_timeout_micros},
               &store, peers),
      home(options, &store, &branches),
      transfer(
          {.page_bytes = options.page_bytes, .page_timeout_micros = options.page_timeout_micros},
          &store, &branches, peers, scheduler) {}

Task<Status> Replica::Tidy() {
  const Status synced = co_await store.SyncIdlePartitions();
  KVFS_CO_RETURN_IF_ERROR(synced);
  transfer.ForgetIdle();
  co_return co_await transfer.FinishInterrupted();
}

}  // namespace kvfs::replication
