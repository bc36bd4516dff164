#include "fs/files/due_work.h"

#include "fs/model/keys.h"
#include "kvcore/env/task_set.h"

namespace kvfs::fs {
namespace {

using replication::Visits;

constexpr uint32_t kFirstPageJobs = 64;
constexpr uint32_t kMaxPageJobs = kFirstPageJobs << 12;
constexpr size_t kOrphansAtOnce = 32;

std::optional<InodeRef> InodeOfJob(const client::WorkKey& job, keys::WorkKind kind) {
  return job.kind == static_cast<uint8_t>(kind) ? keys::ParseWorkId(job.id) : std::nullopt;
}

std::optional<InodeRef> OrphanOfJob(const client::WorkKey& job) {
  return InodeOfJob(job, keys::WorkKind::kOrphan);
}

void KeepFirst(Errno* first, Errno outcome) { *first = first->ok() ? outcome : *first; }

}  // namespace

Task<FsResult<bool>> DueWork::Run(FileManager::OtherJobs others) {
  const int64_t now = parts_.clock->WallNanos() / 1'000'000;
  Pass pass;
  pass.first_error = co_await ReleaseUnmergedOrphans();
  // What cannot be done now stays at the head of the index, so each page reaches further.
  for (uint32_t limit = kFirstPageJobs; limit <= kMaxPageJobs && !is_interrupted_;) {
    auto reading = replica_ != nullptr ? replica_->RunnableJobs(now, limit)
                                       : parts_.client->DueWork(now, limit);
    const Result<Jobs> due = co_await reading;
    KVFS_CO_RETURN_IF_ERROR(ToErrno(due.status()));
    if (others != nullptr && pass.tried < due->size()) {
      Jobs untried(due->begin() + static_cast<ptrdiff_t>(pass.tried), due->end());
      const FsResult<bool> worked = co_await others(std::move(untried));
      if (worked.ok() && *worked) {
        co_return true;
      }
      KeepFirst(&pass.first_error, worked.ok() ? Errno() : worked.error());
    }
    const bool has_worked = co_await RunFileJobs(&*due, &pass);
    if (has_worked || is_interrupted_) {
      co_return due->size() == limit && !is_interrupted_;
    }
    const size_t set_aside = replica_ != nullptr ? SetAsideWaiting(*due) : 0;
    if (due->size() < limit) {
      break;
    }
    pass.tried = set_aside > 0 ? 0 : pass.tried;
    limit *= set_aside < 16 * size_t{kFirstPageJobs} ? 4 : 1;
  }
  KVFS_CO_RETURN_IF_ERROR(pass.first_error);
  co_return false;
}

Task<bool> DueWork::RunFileJobs(const Jobs* jobs, Pass* pass) {
  // Orphans that are reclaimed together share transactions. They only read `pass`.
  const auto is_ready = [pass](const client::WorkItem& job) {
    const auto ref = OrphanOfJob(job.key);
    return ref.has_value() &&
           (job.visits == Visits::kComplete ||
            (pass->is_in_sync.contains(ref->home) && pass->is_in_sync.at(ref->home)));
  };
  bool has_worked = false;
  while (pass->tried < jobs->size() && !is_interrupted_) {
    std::vector<Task<FsResult<bool>>> running;
    while (pass->tried < jobs->size() && running.size() < kOrphansAtOnce &&
           is_ready((*jobs)[pass->tried])) {
      running.push_back(RunFileJob(&(*jobs)[pass->tried++], pass));
    }
    if (running.empty()) {
      running.push_back(RunFileJob(&(*jobs)[pass->tried++], pass));
    }
    for (Task<FsResult<bool>>& job : running) {
      const FsResult<bool> worked = co_await job;
      has_worked |= worked.ok() && *worked;
      KeepFirst(&pass->first_error, worked.ok() ? Errno() : worked.error());
    }
  }
  co_return has_worked;
}

Task<FsResult<bool>> DueWork::RunFileJob(const client::WorkItem* job, Pass* pass) {
  if (const auto file = InodeOfJob(job->key, keys::WorkKind::kFold)) {
    const Errno compacted = co_await parts_.compact(*file, job->key);
    KVFS_CO_RETURN_IF_ERROR(compacted);
    co_return true;
  }
  const auto ref = OrphanOfJob(job->key);
  if (!ref.has_value() || parts_.is_held(ref->ino)) {
    co_return false;
  }
  bool is_in_sync = false;
  if (job->visits == Visits::kUnknown) {
    is_in_sync = co_await IsInSync(ref->home, pass);
  }
  if (!is_in_sync && replica_ != nullptr &&
      (replica_->isolation() != 0 || replica_->is_any_disk_full())) {
    const Errno released = co_await parts_.orphans->ReleaseChunks(*ref, job->key);
    KVFS_CO_RETURN_IF_ERROR(released);
  }
  if ((!is_in_sync && job->visits != Visits::kComplete) || parts_.is_held(ref->ino)) {
    co_return false;
  }
  co_return co_await parts_.orphans->RunJob(*ref, job->key);
}

// Another mount may change a file that it does not know to be deleted.
Task<bool> DueWork::IsInSync(Ino directory, Pass* pass) const {
  constexpr int kMaxOutOfSync = 3;  // each may cost a time-out
  if (!parts_.policy.prepares_merges) {
    co_return true;
  }
  if (const auto known = pass->is_in_sync.find(directory); known != pass->is_in_sync.end()) {
    co_return known->second;
  }
  if (pass->out_of_sync >= kMaxOutOfSync) {
    co_return false;
  }
  const Result<bool> answer = co_await parts_.client->IsWhole(keys::DirectoryPk(directory));
  const bool is_in_sync = answer.ok() && *answer;
  pass->out_of_sync += is_in_sync ? 0 : 1;
  pass->is_in_sync[directory] = is_in_sync;
  co_return is_in_sync;
}

size_t DueWork::SetAsideWaiting(const Jobs& jobs) {
  size_t count = 0;
  for (const client::WorkItem& job : jobs) {
    const auto orphan = OrphanOfJob(job.key);
    const bool is_waiting = job.visits == Visits::kAwaited &&
                            !InodeOfJob(job.key, keys::WorkKind::kFold).has_value() &&
                            !(orphan.has_value() && parts_.is_held(orphan->ino));
    if (!is_waiting || !replica_->SetAside(job)) {
      break;  // this job must be read again, and so must all later ones
    }
    ++count;
  }
  return count;
}

Task<void> DueWork::ReleaseUnsent(InodeRef ref, env::Scheduler* scheduler) const {
  constexpr int64_t kMaxPauseMicros = 100'000;  // the kernel forgets an inode after the reply
  for (int64_t pause = 500; parts_.is_held(ref.ino) || parts_.is_dirty(ref.ino); pause *= 2) {
    if (pause > kMaxPauseMicros) {
      co_return;
    }
    co_await env::SleepFor(scheduler, pause);
  }
  const auto inode = co_await LoadInode(parts_.client, ref);
  if (inode.ok()) {
    (void)co_await parts_.orphans->ReleaseChunks(ref, OrphanWork(inode->record));
  }
}

Task<Errno> DueWork::ReleaseUnmergedOrphans() {
  std::vector<client::LocalReplica::UnmergedJob> jobs;
  {
    const std::lock_guard lock(mutex_);
    jobs.swap(unreleased_);
  }
  if (replica_ == nullptr || (replica_->offline_micros() == 0 && !replica_->is_any_disk_full())) {
    if (replica_ != nullptr && replica_->isolation() == 0) {
      parts_.orphans->ForgetReleased();
    }
    co_return Errno();
  }
  Errno first;
  do {
    for (client::LocalReplica::UnmergedJob& job : jobs) {
      const FsResult<bool> is_done = co_await TryRelease(&job);
      KeepFirst(&first, is_done.ok() ? Errno() : is_done.error());
      if (is_done.ok() && !*is_done) {
        const std::lock_guard lock(mutex_);
        unreleased_.push_back(std::move(job));
      }
    }
    auto more = replica_->TakeUnmergedJobs();
    KVFS_CO_RETURN_IF_ERROR(ToErrno(more.status()));
    jobs = std::move(*more);
  } while (!jobs.empty() && !is_interrupted_);
  co_return first;
}

Task<FsResult<bool>> DueWork::TryRelease(const client::LocalReplica::UnmergedJob* job) {
  const auto ref = OrphanOfJob(job->key);
  if (!ref.has_value()) {
    co_return true;
  }
  if (parts_.is_held(ref->ino) || parts_.is_dirty(ref->ino)) {
    co_return false;
  }
  // The grace period is for machines that have the file open. None can if the file has never left
  // this one, and a full disk matters more than a reader.
  const int64_t now = parts_.clock->WallNanos() / 1'000'000;
  if (!replica_->is_any_disk_full() && !replica_->HasNeverLeft(ref->ino)) {
    co_return true;
  }
  if (!job->is_own && job->key.due_millis > now) {
    co_return false;
  }
  const Errno released = co_await parts_.orphans->ReleaseChunks(*ref, job->key);
  KVFS_CO_RETURN_IF_ERROR(released);
  co_return true;
}

}  // namespace kvfs::fs
