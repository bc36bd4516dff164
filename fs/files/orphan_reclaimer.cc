#include "fs/files/orphan_reclaimer.h"

#include <algorithm>

#include "fs/model/keys.h"
#include "fs/model/posix.h"

namespace kvfs::fs {
namespace {

constexpr uint32_t kItemsPerCommit = 1000;
constexpr int64_t kNanosPerMilli = 1'000'000;

}  // namespace

// A crash anywhere leaves the record, perhaps with less content, and the line of the work index:
// it is done again from there.
Task<FsResult<bool>> OrphanReclaimer::TryReclaim(InodeRef ref) {
  FileTable::Pin pin = parts_.files->Acquire(ref);
  FileState* state = pin.get();
  auto ops = co_await state->ops.Lock();
  auto publishing = co_await state->publishing.Lock();
  const Errno loaded = co_await parts_.publisher->Reload(state);
  if (loaded == Errno(EINVAL)) {  // a symlink, FIFO, ...: no content here
    auto inode = co_await LoadInode(client_, ref);
    if (!inode.ok() && inode.error() != Errno(ENOENT)) {
      co_return inode.error();
    }
    if (!inode.ok() || S_ISREG(inode->record.mode()) || inode->record.nlink() != 0) {
      co_return false;
    }
    auto erased = co_await EraseItems(std::move(*inode), {}, {});
    co_return erased;
  }
  if (!loaded.ok()) {
    if (loaded != Errno(ESTALE)) {
      co_return loaded;
    }
    parts_.discard_writes(state);
    co_return false;  // done before
  }
  {
    std::lock_guard lock(state->mutex);
    if (!state->handles.empty()) {
      co_return Errno(EBUSY);
    }
    const pb::Inode& record = state->inode.record;
    const bool is_put_off = parts_.policy.has_other_writers &&
                            record.orphan_due_millis() > parts_.clock->WallNanos() / kNanosPerMilli;
    if (record.nlink() != 0 || is_put_off || IsRetained(record)) {
      co_return false;
    }
  }
  parts_.discard_writes(state);
  auto deleted = co_await DeleteOrphan(state);
  co_return deleted;
}

// REQUIRES: ops and publishing held.
Task<FsResult<bool>> OrphanReclaimer::DeleteOrphan(FileState* state) {
  ContentChange cut;
  cut.set_size = 0;
  while (true) {
    Snapshot base;
    LoadedInode inode;
    {
      std::lock_guard lock(state->mutex);
      base = state->TakeSnapshot();
      inode = state->inode;
    }
    ContentPlan plan;
    const bool is_released =
        base.content->overlay == 0 && IsReleased(inode.ref.ino, inode.record.orphan_due_millis());
    if (base.content->chunked && !is_released) {
      auto planned = co_await parts_.planner->Plan(state, base, &cut);
      // After ReleaseChunks the tree is gone. Garbage collection takes any reference that is left.
      if (planned.ok()) {
        plan = std::move(*planned);
      } else if (planned.error() != Errno(ENOENT) || !parts_.policy.has_other_writers) {
        co_return planned.error();
      }
    }
    if (plan.content.chunked) {
      // Too large for one commit: a piece is cut off first, as by a truncation.
      PublishOptions options;
      options.may_use_reserve = true;
      std::function<void()> no_action = [] {};
      const Errno published = co_await parts_.publisher->Publish(state, &cut, options, no_action);
      if (!published.ok()) {
        co_return published;
      }
      continue;
    }
    auto erased =
        co_await EraseItems(std::move(inode), std::move(plan.drops), std::move(plan.writes));
    if (erased.ok() && *erased) {
      std::lock_guard lock(state->mutex);
      state->gone = true;
    }
    co_return erased;
  }
}

// All items of an inode without links, the record with the last of them; and with the record what
// is left of its content: references to drop and overlay blocks to erase. (The items of links went
// with the links.)
Task<FsResult<bool>> OrphanReclaimer::EraseItems(LoadedInode inode,
                                                 std::vector<client::ChunkDrop> drops,
                                                 std::vector<client::Write> blocks) {
  const InodeRef ref = inode.ref;
  const Bytes pk = keys::DirectoryPk(ref.home);
  while (true) {
    client::Commit commit;
    commit.may_use_reserve = true;
    client::Txn txn;
    txn.pk = pk;
    bool is_last = true;
    if (inode.record.xattr_bits() != 0) {
      const Bytes prefix = keys::XattrPrefix(ref.ino);
      auto page = co_await client_->Scan(pk, prefix, keys::PrefixEnd(prefix), kItemsPerCommit);
      if (!page.ok()) {
        co_return ToErrno(page.error());
      }
      is_last = !page->more;
      for (client::Item& item : page->items) {
        txn.writes.push_back(
            {.kind = client::Write::Kind::kErase, .ck = std::move(item.ck), .value = {}});
      }
    }
    txn.asserts.push_back(AssertRecord(inode));
    if (is_last) {
      // Inline content, or the mark of what was in chunks.
      txn.writes.push_back(
          {.kind = client::Write::Kind::kErase, .ck = keys::Inline(ref.ino), .value = {}});
      if (parts_.policy.has_other_writers) {  // of a mount that has died
        txn.writes.push_back(
            {.kind = client::Write::Kind::kErase, .ck = keys::Lock(ref.ino), .value = {}});
      }
      txn.writes.insert(txn.writes.end(), blocks.begin(), blocks.end());
      txn.writes.push_back(EraseRecord(inode));
      txn.work_erases.push_back(OrphanWork(inode.record));
      commit.drops = drops;
    }
    commit.txns.push_back(std::move(txn));
    auto result = co_await client_->Submit(std::move(commit));
    if (result.status.code() == Code::kConflict) {
      auto again = co_await LoadInode(client_, ref);
      if (!again.ok()) {
        if (again.error() == Errno(ENOENT)) {
          co_return false;
        }
        co_return again.error();
      }
      if (again->record.nlink() != 0 ||
          again->record.orphan_due_millis() != inode.record.orphan_due_millis()) {
        co_return false;
      }
      inode = std::move(*again);
      continue;
    }
    if (!result.status.ok()) {
      co_return ToErrno(result.status);
    }
    if (is_last) {
      co_return true;
    }
  }
}

bool OrphanReclaimer::IsReleased(Ino ino, int64_t due_millis) {
  const std::lock_guard lock(mutex_);
  const auto known = released_.find(ino);
  return known != released_.end() && known->second == due_millis;
}

void OrphanReclaimer::ForgetReleased() {
  const std::lock_guard lock(mutex_);
  released_.clear();
}

Task<Errno> OrphanReclaimer::ReleaseChunks(InodeRef ref, client::WorkKey job) {
  if (IsReleased(ref.ino, job.due_millis)) {
    co_return Errno();
  }
  auto inode = co_await LoadInode(client_, ref);
  if (!inode.ok()) {
    co_return inode.error() == Errno(ENOENT) ? Errno() : inode.error();
  }
  // What history retains and the ancestors of conflicts are never due, and stay even on a full
  // disk.
  if (inode->in_conflict || inode->record.nlink() != 0 || !HasChunks(inode->record) ||
      OrphanWork(inode->record) != job || job.due_millis >= kRetainedDue) {
    co_return Errno();
  }
  const Errno dropped = co_await parts_.contents->DropReferences(std::move(*inode));
  if (!dropped.ok() && dropped != Errno(ENOENT)) {  // ENOENT: another mount was first
    co_return dropped;
  }
  constexpr size_t kMaxRemembered = 262'144;  // releasing again only costs a record
  const std::lock_guard lock(mutex_);
  if (released_.size() >= kMaxRemembered) {
    released_.clear();
  }
  released_[ref.ino] = job.due_millis;
  co_return Errno();
}

Task<FsResult<bool>> OrphanReclaimer::RunJob(InodeRef ref, client::WorkKey job) {
  const FsResult<bool> reclaimed = co_await TryReclaim(ref);
  if (!reclaimed.ok()) {
    co_return reclaimed.error() == Errno(EBUSY) ? FsResult<bool>(false) : reclaimed;
  }
  if (!*reclaimed) {
    const Errno erased = co_await EraseWork(ref, std::move(job));
    KVFS_CO_RETURN_IF_ERROR(erased);
  }
  co_return true;
}

// Erases a line of the work index unless it is still that of an orphan.
Task<Errno> OrphanReclaimer::EraseWork(InodeRef ref, client::WorkKey key) {
  auto inode = co_await LoadInode(client_, ref);
  if (!inode.ok() && inode.error() != Errno(ENOENT)) {
    co_return inode.error();
  }
  if (inode.ok() && inode->record.nlink() == 0 && OrphanWork(inode->record) == key) {
    co_return Errno();
  }
  client::Txn txn;
  txn.pk = keys::DirectoryPk(ref.home);
  txn.work_erases.push_back(std::move(key));
  client::Commit commit;
  commit.txns.push_back(std::move(txn));
  commit.may_use_reserve = true;
  auto result = co_await client_->Submit(std::move(commit));
  co_return ToErrno(result.status);
}

}  // namespace kvfs::fs
