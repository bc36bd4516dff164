#include "fs/resolver/job_lease.h"

#include "fs/model/keys.h"
#include "fs/model/records.pb.h"

namespace kvfs::fs {

void JobLease::StandBack() {
  stand_back_until_micros_ = clock_->MonotonicMicros() + 3 * kLeaseMillis * 1000;
}

Task<bool> JobLease::Hold() {
  // A mount of a restricted subtree cannot read the lease.
  if (clock_->MonotonicMicros() < renew_at_micros_ || !client_->info().realm.is_everything()) {
    co_return true;
  }
  const client::ItemKey key = keys::JobLeaseItem();
  const uint64_t session = client_->info().storage_epoch;
  const auto item = co_await client_->Get(key);
  const int64_t now = clock_->WallNanos() / 1'000'000;
  pb::JobLease lease;
  if (item.ok() && item->has_value() && lease.ParseFromString((*item)->value())) {
    // A clock that is far ahead must not block the other mounts.
    const bool is_valid =
        now < lease.until_millis() && lease.until_millis() < now + 2 * kLeaseMillis;
    if (is_valid && lease.session() != session) {
      co_return false;
    }
  }
  if (item.ok() && clock_->MonotonicMicros() >= stand_back_until_micros_) {
    lease.set_session(session);
    lease.set_until_millis(now + kLeaseMillis);
    client::Commit commit;
    commit.needs_majority = true;
    commit.may_use_reserve = true;
    client::Txn& txn = commit.txns.emplace_back();
    txn.pk = key.pk;
    txn.asserts.push_back({client::Assert::Kind::kVersion, key.ck,
                           item->has_value() ? (*item)->version : client::VersionId()});
    txn.writes.push_back({client::Write::Kind::kPut, key.ck, lease.SerializeAsString()});
    const client::CommitResult result = co_await client_->Submit(std::move(commit));
    if (result.status.code() == Code::kConflict) {
      co_return false;
    }
  }
  renew_at_micros_ = clock_->MonotonicMicros() + kLeaseMillis * 1000 / 2;
  co_return true;
}

}  // namespace kvfs::fs
