#include "kvcore/journal/sync/job_index.h"

#include <algorithm>
#include "kvcore/journal/log/record_cursor.h"
#include "kvcore/model/pk_items.h"

namespace kvfs::journal {
namespace {

replication::Visits VisitsOf(const Dot& write, const Journal::Extent& extent) {
  if (CountOf(extent.applied, write.epoch) == 0) {
    return replication::Visits::kUncounted;
  }
  return Has(extent.floor, write) ? replication::Visits::kComplete : replication::Visits::kAwaited;
}

}  // namespace

Result<std::vector<client::WorkItem>> JobIndex::Runnable(int64_t now_millis, uint32_t limit,
                                                         bool trusts_floor) {
  const uint64_t connectivity = shared_.progress->connectivity();
  const Journal::Extent extent = shared_.journal->extent();
  if (const std::lock_guard lock(mutex_); connectivity != connectivity_ || extent.floor != floor_) {
    std::ranges::fill(partitions_, Partition());
    connectivity_ = connectivity;
    floor_ = extent.floor;
  }
  std::vector<client::WorkItem> due;
  for (uint32_t partition = 0; partition < partitions_.size() && due.size() < limit; ++partition) {
    Bytes after;
    {
      const std::lock_guard lock(mutex_);
      after = partitions_[partition].last_set_aside;
      partitions_[partition].is_read = true;
    }
    KVFS_ASSIGN_OR_RETURN(
        auto jobs, replication::DueLines(shared_.journal->store(), partition,
                                         shared_.replica->partition_bits(), now_millis,
                                         limit - static_cast<uint32_t>(due.size()), {}, after));
    std::ranges::move(jobs, std::back_inserter(due));
  }
  if (!shared_.progress->ReachesAll()) {
    for (client::WorkItem& job : due) {
      job.visits = trusts_floor ? VisitsOf(job.dot, extent) : replication::Visits::kAwaited;
    }
  }
  return due;
}

bool JobIndex::SetAside(const client::WorkItem& job) {
  const std::lock_guard lock(mutex_);
  Partition& partition = partitions_[job.partition];
  if (partition.is_read) {
    partition.last_set_aside = replication::WorkCk(job.key);
  }
  return partition.is_read;
}

void JobIndex::NoteDueJob(uint32_t partition) {
  const std::lock_guard lock(mutex_);
  partitions_[partition] = {};
}

Result<std::vector<client::LocalReplica::UnmergedJob>> JobIndex::TakeUnmerged() {
  constexpr size_t kJobsPerCall = 4096;
  const std::lock_guard lock(taken_mutex_);
  if (const uint64_t now = shared_.progress->connectivity(); std::exchange(taken_in_, now) != now) {
    taken_ = {};
  }
  const bool is_derived = shared_.journal->tree() != nullptr;
  JoinInto(&taken_, shared_.progress->Own(is_derived ? Stage::kMerged : Stage::kPruned));
  JoinInto(&taken_, shared_.progress->Own(Stage::kFloor));
  RecordCursor cursor(shared_.journal->store(), taken_, shared_.journal->extent().applied);
  std::vector<client::LocalReplica::UnmergedJob> jobs;
  while (jobs.size() < kJobsPerCall) {
    KVFS_ASSIGN_OR_RETURN(const std::optional<pb::Record> record, cursor.Next());
    if (!record.has_value()) {
      break;
    }
    Raise(&taken_, record->actor(), record->counter());
    for (const pb::KeyChange& key : record->keys()) {
      for (const pb::ItemChange& item : key.items()) {
        if (!item.erase() && item.ck().starts_with(replication::kPkWorkCk)) {
          KVFS_ASSIGN_OR_RETURN(auto job, replication::DecodePkWorkCk(item.ck()));
          jobs.push_back({std::move(job), record->actor() == shared_.journal->actor()});
        }
      }
    }
  }
  return jobs;
}

}  // namespace kvfs::journal
