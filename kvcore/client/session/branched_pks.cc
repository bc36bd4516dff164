#include "kvcore/client/session/branched_pks.h"

#include <algorithm>
#include <utility>

namespace kvfs::client {
namespace {

// One write would do, except that those in flight when the majority was lost may be in the trunk
// as well and then say nothing about the branch.
constexpr size_t kWritesPerPin = 8;
constexpr size_t kLogSlackRecords = 4096;

}  // namespace

Result<std::vector<SessionRecord>> BranchedPks::Load(uint32_t cluster) {
  std::vector<SessionRecord> others;
  if (options_.directory.empty()) {
    return others;
  }
  SessionLog log(files_, options_.directory, cluster);
  KVFS_ASSIGN_OR_RETURN(auto records, log.Load());
  std::lock_guard lock(mutex_);
  log_.emplace(std::move(log));
  for (SessionRecord& record : records) {
    if (record.written != replication::PkState()) {
      others.push_back(std::move(record));
    } else if (record.holder == 0) {
      pks_.erase(record.pk);
    } else {
      Apply(record);
    }
  }
  if (pks_.empty()) {
    overflow_holder_ = 0;
  }
  return others;
}

void BranchedPks::Close(std::vector<SessionRecord> others) {
  std::lock_guard lock(mutex_);
  CompactLog(std::move(others));
  log_.reset();
}

void BranchedPks::Apply(const SessionRecord& record) {
  last_holder_ = record.holder;
  if (record.pk.empty()) {
    overflow_holder_ = record.holder;
    return;
  }
  Pin& pin = pks_[record.pk].pin;
  pin.holder = record.holder;
  pin.generation = ++generation_;
  if (record.write.session != 0) {
    if (pin.writes.size() == kWritesPerPin) {
      pin.writes.erase(pin.writes.begin());
    }
    pin.writes.push_back(record.write);
  }
}

void BranchedPks::Note(const Bytes& pk, env::NodeId holder, replication::OpId write) {
  std::lock_guard lock(mutex_);
  const bool fits = pks_.size() < options_.max_pks || pks_.contains(pk);
  env::NodeId before = overflow_holder_;
  if (fits) {
    Pin& pin = pks_[pk].pin;
    pin.generation = ++generation_;
    before = pin.holder;
  }
  const SessionRecord record = fits ? SessionRecord{pk, holder == 0 ? before : holder, write}
                                    : SessionRecord{{}, holder, {}};
  if (record.holder == 0 || (record.holder == before && record.write.session == 0)) {
    return;
  }
  holder_changes_ += record.holder != before ? 1 : 0;
  Apply(record);
  Log(record);
}

bool BranchedPks::Keep(const Bytes& pk, uint64_t sequence) {
  std::lock_guard lock(mutex_);
  const auto found = pks_.find(pk);
  if (found == pks_.end() || ops_ >= options_.max_ops) {
    return false;
  }
  found->second.kept.push_back(sequence);
  ++ops_;
  return true;
}

std::optional<BranchedPks::Pin> BranchedPks::Find(const Bytes& pk) const {
  std::lock_guard lock(mutex_);
  if (const auto found = pks_.find(pk); found != pks_.end()) {
    return found->second.pin;
  }
  if (overflow_holder_ != 0) {
    return Pin{.holder = overflow_holder_, .writes = {}, .generation = 0};
  }
  return std::nullopt;
}

std::optional<Bytes> BranchedPks::Next(const Bytes& pk) const {
  std::lock_guard lock(mutex_);
  if (pks_.empty()) {
    return std::nullopt;
  }
  const auto next = pks_.upper_bound(pk);
  return (next == pks_.end() ? pks_.begin() : next)->first;
}

env::NodeId BranchedPks::LastHolder() const {
  std::lock_guard lock(mutex_);
  return last_holder_;
}

void BranchedPks::Unpin(const Bytes& pk, uint64_t generation) {
  std::lock_guard lock(mutex_);
  const auto found = pks_.find(pk);
  if (found == pks_.end() || found->second.pin.generation != generation ||
      found->second.pin.holder == 0) {
    return;
  }
  found->second.pin.holder = 0;
  found->second.pin.writes.clear();
  Log({pk, 0, {}});
}

std::vector<uint64_t> BranchedPks::Remove(const Bytes& pk, uint64_t generation) {
  std::lock_guard lock(mutex_);
  const auto found = pks_.find(pk);
  if (found == pks_.end() || found->second.pin.generation != generation) {
    return {};
  }
  const bool was_pinned = found->second.pin.holder != 0;
  std::vector<uint64_t> ops = std::move(found->second.kept);
  pks_.erase(found);
  ops_ -= ops.size();
  if (pks_.empty()) {
    overflow_holder_ = 0;
    CompactLog();
  } else if (was_pinned) {
    Log({pk, 0, {}});
  }
  return ops;
}

// A log that cannot be written fails no operation: files must stay deletable on a full disk, and
// the pins in memory still protect this process.
void BranchedPks::Log(const SessionRecord& record) {
  if (!log_.has_value()) {
    return;
  }
  if (log_is_incomplete_ || log_->records() > 2 * kWritesPerPin * pks_.size() + kLogSlackRecords) {
    CompactLog();
  } else {
    log_is_incomplete_ = !log_->Append(record).ok();
  }
}

void BranchedPks::CompactLog(std::vector<SessionRecord> records) {
  if (!log_.has_value()) {
    return;
  }
  for (const auto& [pk, entry] : pks_) {
    if (entry.pin.holder != 0 && entry.pin.writes.empty()) {
      records.push_back({pk, entry.pin.holder, {}});
    }
    for (const replication::OpId& write : entry.pin.writes) {
      records.push_back({pk, entry.pin.holder, write});
    }
  }
  if (overflow_holder_ != 0) {
    records.push_back({{}, overflow_holder_, {}});
  }
  log_is_incomplete_ = !log_->Rewrite(records).ok();
}

bool BranchedPks::NeedsSync() const {
  std::lock_guard lock(mutex_);
  return log_.has_value() && synced_changes_ < holder_changes_;
}

Status BranchedPks::Sync() {
  std::unique_lock lock(mutex_);
  if (!log_.has_value()) {
    return Status::Ok();
  }
  const uint64_t changes = holder_changes_;
  const SessionLog::SyncJob job = log_->PrepareSync();
  lock.unlock();
  Status synced = job.Run();
  lock.lock();
  log_is_incomplete_ |= !synced.ok();
  synced_changes_ = std::max(synced_changes_, changes);
  return synced;
}

}  // namespace kvfs::client
