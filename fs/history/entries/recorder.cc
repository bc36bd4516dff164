#include "fs/history/entries/recorder.h"

#include <algorithm>
#include <utility>
#include "fs/model/posix.h"
#include "fs/model/quota_meter.h"

namespace kvfs::fs::history {
namespace {

// A batch expires as a whole.
constexpr uint64_t kMaxBatchBytes = 16U << 20;
constexpr uint64_t kMaxDirectoryXattrBytes = 48U << 10;

uint64_t SpaceOf(const pb::Inode& file) {
  constexpr uint64_t kRecordBytes = 200;
  return kRecordBytes + std::min<uint64_t>(file.size(), ChargeOf(AttrOf(file)));
}

}  // namespace

Task<FsResult<std::optional<pb::HistorySetting>>> Recorder::LoadSetting() {
  std::optional<pb::HistorySetting> setting;
  if (!client_->info().realm.is_everything()) {
    co_return setting;  // a restricted key reaches neither the root nor the index
  }
  const auto item = co_await client_->Get(SettingItem());
  KVFS_CO_RETURN_IF_ERROR(ToErrno(item.status()));
  if (item->has_value() && !setting.emplace().ParseFromString((*item)->value())) {
    co_return Errno(EIO);
  }
  const bool has_history = setting.has_value() && setting->keep_micros() > 0;
  is_on_ = has_history && !setting->uses_moments();
  uses_moments_ = has_history && setting->uses_moments();
  co_return setting;
}

int64_t Recorder::Now() {
  const std::lock_guard lock(mutex_);
  const int64_t now = WallMicros(clock_);
  const bool was_set_back = now + kSecond < last_time_;
  // The time is part of an entry's key, so two calls must not get the same.
  last_time_ = was_set_back ? now : std::max(now, last_time_ + 1);
  return last_time_;
}

bool Recorder::Admit(const Change& change, Entry* entry) {
  const bool is_of_name = !change.name.empty();
  const std::lock_guard lock(mutex_);
  if (change.is_forced || HasRested(*entry)) {
    if (is_of_name) {
      replacements_.NoteRecorded(change.directory, *entry);
    }
    return true;
  }
  if (is_of_name && replacements_.IsEndedBy(change.directory, *entry)) {
    entry->set_cause(Entry::NAMED);  // which keeps no version
    return true;
  }
  return false;
}

std::optional<Entry> Recorder::Draft(const Change& change) {
  const pb::Inode& record = change.inode->record;
  if (!is_on_ || record.is_frozen()) {
    return std::nullopt;
  }
  Entry entry;
  entry.set_cause(change.cause);
  entry.set_until(Now());
  entry.set_born(BornAt(record));
  entry.set_since(ChangedAt(record));
  entry.set_name(Bytes(change.name));
  entry.set_size(record.size());
  entry.set_ino(record.ino());
  if (!Admit(change, &entry)) {
    return std::nullopt;
  }
  entry.set_machine(machine_);
  entry.set_home(record.home());
  entry.set_mode(record.mode());
  return entry;
}

Task<int64_t> Recorder::RecordName(Change change, ChangeSet* changes) {
  const pb::Inode& record = change.inode->record;
  change.is_forced |= record.has_conflict() || record.has_former_link();  // a conflict copy
  std::optional<Entry> entry = Draft(change);
  if (!entry.has_value()) {
    co_return 0;
  }
  int64_t due = 0;
  const bool is_removed = entry->cause() == Entry::DELETED || entry->cause() == Entry::REPLACED;
  if (is_removed && S_ISDIR(record.mode())) {
    co_await RecordDirectory(*entry, change.inode, changes);
  } else if (is_removed && record.nlink() == 1) {
    const client::LocalReplica* const replica = client_->local_replica();
    // While a machine's disk is full, a deletion must really free the space.
    const bool makes_room = HasChunks(record) && replica != nullptr && replica->is_any_disk_full();
    if (change.is_forced || !makes_room) {
      entry->set_retained_bytes(SpaceOf(record));
      due = RetainedDueOf(*entry);
    }
  }
  co_await Put(change.directory, NamePrefix(*client_, change.name), std::move(*entry), changes);
  co_return due;
}

Task<void> Recorder::RecordDirectory(Entry entry, const LoadedInode* directory,
                                     ChangeSet* changes) {
  entry.clear_name();
  *entry.mutable_directory() = directory->record;
  // The record tells a rewind that attributes are missing, and the rewind reports that.
  const FsResult<Xattrs> xattrs = co_await ReadXattrs(client_, directory);
  uint64_t bytes = 0;
  for (const auto& [name, value] : xattrs.ok() ? *xattrs : Xattrs()) {
    bytes += name.size() + value.size();
    if (bytes <= kMaxDirectoryXattrBytes) {
      Entry::Xattr* const xattr = entry.add_xattrs();
      xattr->set_name(name);
      xattr->set_value(value);
    }
  }
  co_await Put(directory->ref.ino, InodePrefix(directory->ref.ino), std::move(entry), changes);
}

Task<void> Recorder::RecordCopy(Entry entry, InodeRef file, LoadedInode copy, ChangeSet* changes) {
  assert(copy.record.nlink() == 0 && copy.ref.home == file.home);
  entry.set_ino(copy.ref.ino);
  entry.set_size(copy.record.size());
  entry.set_retained_bytes(SpaceOf(copy.record));
  copy.record.set_orphan_due_millis(RetainedDueOf(entry));
  changes->Update(copy);
  co_await Put(file.home, InodePrefix(file.ino), std::move(entry), changes);
}

bool Recorder::TryJoinBatch(Ino directory, Entry* entry) {
  const std::lock_guard lock(mutex_);
  const auto found = open_.find(directory);
  if (found == open_.end()) {
    return false;
  }
  auto& [batch, parent_mtime] = found->second;
  if (entry->until() - batch.last() >= kSecond || batch.bytes() >= kMaxBatchBytes) {
    unwritten_.push_back(PutBatch(batch));
    open_.erase(found);
    return false;
  }
  entry->set_batch(batch.first());
  if (parent_mtime.has_value()) {
    SetTime(entry->mutable_parent_mtime(), *parent_mtime, 0);
  }
  batch.set_last(entry->until());
  batch.set_entries(batch.entries() + 1);
  batch.set_bytes(batch.bytes() + BytesOf(*entry));
  return true;
}

// The batch is listed first, so that no crash leaves entries that never expire.
Task<void> Recorder::OpenBatch(Ino directory, Entry* entry) {
  const InodeRef ref{.ino = directory, .home = directory};
  const auto parent = co_await LoadInode(client_, ref, Freshness::kRecent);
  std::optional<TimeSpec> parent_mtime;
  if (parent.ok()) {
    parent_mtime = GetTime(parent->record.mtime());
    SetTime(entry->mutable_parent_mtime(), *parent_mtime, 0);
  }
  entry->set_batch(entry->until());
  pb::HistoryBatch batch;
  batch.set_first(entry->until());
  batch.set_last(entry->until());
  batch.set_directory(directory);
  batch.set_entries(1);
  batch.set_bytes(BytesOf(*entry));
  const bool is_in_reach = co_await client_->IsInReach(IndexPk());
  if (is_in_reach) {
    std::vector<client::Write> writes(1, PutBatch(batch));
    // Flush() repeats it, and reports errors.
    (void)co_await WriteIndex(client_, std::move(writes));
  }
  const std::lock_guard lock(mutex_);
  if (!open_.emplace(directory, Batch{batch, parent_mtime}).second) {
    unwritten_.push_back(PutBatch(batch));
  }
}

Task<void> Recorder::Put(Ino directory, Bytes prefix, Entry entry, ChangeSet* changes) {
  if (!TryJoinBatch(directory, &entry)) {
    co_await OpenBatch(directory, &entry);
  }
  changes->Put(directory, EntryKey(std::move(prefix), entry), entry.SerializeAsString());
}

Task<Errno> Recorder::Flush() {
  std::vector<client::Write> writes;
  {
    const std::lock_guard lock(mutex_);
    writes.swap(unwritten_);
    for (const auto& [directory, batch] : std::exchange(open_, {})) {
      writes.push_back(PutBatch(batch.listed));
    }
  }
  const Errno written = co_await WriteIndex(client_, writes);
  if (!written.ok()) {
    const std::lock_guard lock(mutex_);
    unwritten_.insert(unwritten_.end(), writes.begin(), writes.end());
  }
  co_return written;
}

}  // namespace kvfs::fs::history
