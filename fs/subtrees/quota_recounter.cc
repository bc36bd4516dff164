#include "fs/subtrees/quota_recounter.h"

#include "fs/model/quota_item.h"

namespace kvfs::fs {

Task<FsResult<bool>> QuotaRecounter::Run(const std::vector<client::WorkItem>* jobs) {
  constexpr int64_t kMinPauseMicros = 10'000'000;
  constexpr int64_t kPausePerWalk = 20;
  for (const client::WorkItem& job : *jobs) {
    const auto ref = keys::ParseWorkId(job.key.id);
    const int64_t start = clock_->MonotonicMicros();
    if (job.key.kind != static_cast<uint8_t>(keys::WorkKind::kRecount) || !ref.has_value() ||
        start < next_micros_) {
      continue;
    }
    const Result<bool> is_whole = co_await client_->IsWhole(keys::DirectoryPk(ref->ino));
    if (!is_whole.ok() || !*is_whole) {
      break;
    }
    const Errno done = co_await Recount(ref->ino, &job);
    if (done.ok()) {
      co_return true;
    }
    next_micros_ = start + kMinPauseMicros + kPausePerWalk * (clock_->MonotonicMicros() - start);
    KVFS_CO_RETURN_IF_ERROR(done == kRetry ? Errno() : done);
  }
  co_return false;
}

Task<Errno> QuotaRecounter::Recount(Ino directory, const client::WorkItem* job) {
  pb::Quota requested;
  if (!requested.ParseFromString(job->value)) {
    co_return EIO;
  }
  Errno flushed = co_await quotas_->Flush();
  KVFS_CO_RETURN_IF_ERROR(flushed);
  const client::ItemKey key(keys::DirectoryPk(directory), keys::Quota());
  const auto found = co_await client_->Get(key);
  KVFS_CO_RETURN_IF_ERROR(ToErrno(found.status()));
  const client::Item item = found->value_or(client::Item());
  Result<pb::Quota> quota = MergedQuota(item);
  KVFS_CO_RETURN_IF_ERROR(ToErrno(quota.status()));
  // The item of a removed quota comes back if another side has added its usage.
  const bool has_quota =
      found->has_value() &&
      !(requested.is_removed() && requested.limits_set_at() > quota->limits_set_at());
  ChangeSet changes;
  const auto usage = co_await AssignQuota(client_, directory, has_quota, changes);
  if (!usage.ok() && usage.error() != ENOENT) {
    co_return usage.error();
  }
  flushed = co_await quotas_->Flush();
  KVFS_CO_RETURN_IF_ERROR(flushed);

  changes.AssertVersion(directory, keys::Quota(), item.version);
  changes.EraseWork(directory, job->key);
  if (has_quota && usage.ok()) {
    quota->set_used_bytes(usage->used_bytes);
    quota->set_used_files(usage->used_files);
    changes.Put(directory, keys::Quota(), quota->SerializeAsString());
  } else {
    changes.Erase(directory, keys::Quota());
  }
  co_return co_await changes.Commit(client_);
}

}  // namespace kvfs::fs
