#include "fs/model/quota_item.h"

namespace kvfs::fs {

Result<pb::Quota> MergedQuota(const client::Item& item) {
  const auto order = [](const pb::Quota& quota) {
    return std::pair(quota.limits_set_at(), quota.used_bytes());
  };
  pb::Quota merged;
  for (const client::Sibling& sibling : item.siblings) {
    pb::Quota quota;
    if (!quota.ParseFromString(sibling.value)) {
      return Status::Corruption("malformed filesystem record: quota");
    }
    if (order(quota) >= order(merged)) {
      merged = std::move(quota);
    }
  }
  return merged;
}

void PutRecountJob(Ino project, int64_t now_millis, ChangeSet* changes) {
  constexpr int64_t kPeriodMillis = 10'000;  // the requests of one period share a job
  if (project != 0) {
    changes->PutWork(project,
                     keys::Work(keys::WorkKind::kRecount, {.ino = project, .home = project},
                                (now_millis / kPeriodMillis + 2) * kPeriodMillis));
  }
}

}  // namespace kvfs::fs
