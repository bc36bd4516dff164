#include "kvcore/journal/state/job_index.h"

#include <algorithm>
#include "kvcore/journal/log/record_cursor.h"
#include "kvcore/model/pk_items.h"

namespace kvfs::journal {
namespace {

// For this long after it is due, a job is left to the process that has created it.
constexpr int64_t kHeadStartMillis = 30'000;

}  // namespace

// A job may forget things once its record is settled: no concurrent change can arrive any more.
Result<std::vector<client::WorkItem>> JobIndex::Due(
    int64_t now_millis, uint32_t limit, const std::optional<client::WorkKey>& after) const {
  Journal* const journal = shared_.journal;
  const bool awaits_bases = shared_.awaits_bases();
  const Frontier settled = shared_.progress->Own(Stage::kFloor);
  KVFS_ASSIGN_OR_RETURN(std::vector<client::WorkItem> jobs, journal->ReadTree([&] {
    return journal->tree()->DueWork(now_millis, limit, after);
  }));
  const Frontier applied = journal->extent().applied;
  for (client::WorkItem& job : jobs) {
    const bool is_of_base = CountOf(applied, job.dot.epoch) == 0;
    job.visits = !awaits_bases && (is_of_base || Has(settled, job.dot))
                     ? replication::Visits::kComplete
                     : replication::Visits::kAwaited;
  }
  return jobs;
}

Result<std::vector<client::WorkItem>> JobIndex::Runnable(int64_t now_millis, uint32_t limit) {
  Conditions now{.settled = shared_.progress->Own(Stage::kFloor),
                 .connectivity = shared_.progress->connectivity(),
                 .awaits_bases = shared_.awaits_bases(),
                 .is_any_disk_full = shared_.progress->IsAnyFull()};
  std::optional<client::WorkKey> after;
  {
    const std::lock_guard lock(mutex_);
    // Jobs that wait for an absent machine are read again only when something has changed for them,
    // so that an idle node does nothing.
    if (now != conditions_) {
      conditions_ = std::move(now);
      last_set_aside_.reset();
    }
    after = last_set_aside_;
    read_until_ = INT64_MAX;
  }
  KVFS_ASSIGN_OR_RETURN(std::vector<client::WorkItem> jobs, Due(now_millis, limit, after));
  // If all members ran a job at once, each would also have to apply the records of all the others.
  // A full disk cannot wait.
  if (shared_.progress->ReachesAll() && !shared_.progress->IsAnyFull()) {
    const auto is_left_to_author = [&](const client::WorkItem& job) {
      return job.dot.epoch != shared_.journal->actor() &&
             job.key.due_millis > now_millis - kHeadStartMillis;
    };
    jobs.erase(std::ranges::find_if(jobs, is_left_to_author),
               jobs.end());  // SetAside() needs no gaps
  }
  return jobs;
}

bool JobIndex::SetAside(const client::WorkItem& job) {
  const std::lock_guard lock(mutex_);
  const bool has_seen_earlier = job.key.due_millis < read_until_;
  if (has_seen_earlier) {
    last_set_aside_ = job.key;
  }
  return has_seen_earlier;
}

void JobIndex::NoteJob(int64_t due_millis) {
  const std::lock_guard lock(mutex_);
  read_until_ = std::min(read_until_, due_millis);
  if (last_set_aside_.has_value() && due_millis <= last_set_aside_->due_millis) {
    last_set_aside_ = client::WorkKey{.due_millis = due_millis};  // precedes all jobs of that time
  }
}

Result<std::vector<client::LocalReplica::UnmergedJob>> JobIndex::TakeUnmerged() {
  constexpr size_t kJobsPerCall = 4096;
  const std::lock_guard lock(taken_mutex_);
  if (const uint64_t now = shared_.progress->connectivity(); std::exchange(taken_in_, now) != now) {
    taken_ = {};
  }
  JoinInto(&taken_, shared_.progress->Own(Stage::kMerged));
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
