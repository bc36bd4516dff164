// JobIndex: reads the stored jobs of a local-first mount from its replica. Any number of them may
// wait for an absent machine, so it reads those again only when something has changed for them.
// The functions are those of client::LocalReplica. Thread-safe.
#pragma once

#include <mutex>
#include <vector>
#include "kvcore/client/api/local_replica.h"
#include "kvcore/journal/sync/shared.h"

namespace kvfs::journal {

class JobIndex {
 public:
  explicit JobIndex(const Shared& shared)
      : shared_(shared), partitions_(shared.members->partition_count()) {}

  // `trusts_floor` says that all members raise their floors only to settled records.
  Result<std::vector<client::WorkItem>> Runnable(int64_t now_millis, uint32_t limit,
                                                 bool trusts_floor);
  bool SetAside(const client::WorkItem& job);
  // Call it when the trunk gains a job that is due already.
  void NoteDueJob(uint32_t partition);
  Result<std::vector<client::LocalReplica::UnmergedJob>> TakeUnmerged();

 private:
  struct Partition {
    Bytes last_set_aside;
    bool is_read = false;  // since it last changed
  };

  const Shared shared_;
  std::mutex mutex_;  // guards the next three
  std::vector<Partition> partitions_;
  // The state in which the jobs were set aside.
  uint64_t connectivity_ = 0;
  Frontier floor_;
  std::mutex taken_mutex_;  // guards the rest
  Frontier taken_;
  uint64_t taken_in_ = 0;  // connectivity
};

}  // namespace kvfs::journal
