#include "fs/files/orphan_holder.h"

#include <utility>

#include "fs/model/change_set.h"
#include "fs/model/keys.h"

namespace kvfs::fs {
namespace {

constexpr size_t kFilesPerRead = 1000;

bool IsDueBefore(const pb::Inode& record, int64_t millis) {
  return record.nlink() == 0 && record.orphan_due_millis() < millis;
}

// A local-first machine may sleep with the file open, and must not commit while it is idle. So it
// holds for a multiple of the time for which the file has been unchanged.
int64_t LongHoldMillis(const pb::Inode& record, int64_t now_millis) {
  constexpr int64_t kFactor = 64;
  constexpr int64_t kMaxMillis = int64_t{7} * 86'400'000;
  return kFactor * std::clamp<int64_t>(now_millis - client::MillisOf(record.ctime().set_at()), 0,
                                       kMaxMillis / kFactor);
}

// Moves the orphan's job to `due_millis` if that is later, or with `is_closed` if it is earlier.
Task<Errno> TryPutOff(client::Client* client, InodeRef ref, int64_t due_millis,
                      bool is_closed = false) {
  auto inode = co_await LoadInode(client, ref);
  if (!inode.ok() || inode->record.nlink() != 0 ||
      IsDueBefore(inode->record, due_millis) == is_closed) {
    co_return inode.ok() || (is_closed && inode.error() == Errno(ENOENT)) ? Errno() : inode.error();
  }
  ChangeSet changes;
  changes.AllowReserve();
  changes.AllowFrozen();
  changes.EraseWork(ref.home, OrphanWork(inode->record));
  inode->record.set_orphan_due_millis(due_millis);
  changes.PutWork(ref.home, OrphanWork(inode->record));
  changes.Update(*inode);
  const Errno done = co_await changes.Commit(client);
  co_return done;
}

}  // namespace

Task<Errno> OrphanHolder::HoldOrphans(int64_t grace_micros) {
  grace_micros_ = grace_micros;
  // All at once: a directory that is out of reach must not hold up the others.
  std::vector<Task<Errno>> holding;
  std::map<Ino, std::vector<InodeRef>> by_home;
  for (const InodeRef& ref : parts_.files->All()) {
    if (!parts_.is_open(ref.ino)) {
      continue;
    }
    std::vector<InodeRef>& open = by_home[ref.home];
    if (open.size() == kFilesPerRead) {
      holding.push_back(HoldOrphansAmong(std::exchange(open, {}), grace_micros / 1000));
    }
    open.push_back(ref);
  }
  for (auto& [home, open] : by_home) {
    holding.push_back(HoldOrphansAmong(std::move(open), grace_micros / 1000));
  }
  std::vector<InodeRef> closed;
  {
    const std::lock_guard lock(held_mutex_);
    for (const auto& [ino, ref] : std::exchange(held_long_, {})) {
      if (parts_.is_open(ino)) {
        held_long_[ino] = ref;
      } else {
        closed.push_back(ref);
      }
    }
  }
  for (const InodeRef ref : closed) {  // another machine that has it open holds it again
    const int64_t due = parts_.clock->WallNanos() / 1'000'000 + grace_micros / 1000;
    holding.push_back(TryPutOff(parts_.client, ref, due, /*is_closed=*/true));
  }
  Errno first;
  for (Task<Errno>& one : holding) {
    const Errno held = co_await one;
    first = first.ok() ? held : first;
  }
  co_return first;
}

Task<void> OrphanHolder::HoldNow(InodeRef ref) {
  if (grace_micros_ > 0 && parts_.is_open(ref.ino)) {
    // HoldOrphans() tries again, and reports the error.
    (void)(co_await HoldOrphansAmong({ref}, grace_micros_ / 1000)).ok();
  }
}

Task<Errno> OrphanHolder::HoldOrphansAmong(std::vector<InodeRef> open, int64_t grace_millis) {
  const auto inodes = co_await LoadInodes(parts_.client, open);
  if (!inodes.ok()) {
    co_return inodes.error();
  }
  Errno first;
  for (const std::optional<LoadedInode>& inode : *inodes) {
    const int64_t now = parts_.clock->WallNanos() / 1'000'000;
    int64_t due = now + grace_millis;
    if (!inode.has_value() || inode->in_conflict ||
        !IsDueBefore(inode->record, due - grace_millis / kHoldsPerGrace)) {
      continue;
    }
    if (parts_.policy.holds_orphans_long) {
      due += LongHoldMillis(inode->record, now);
      const std::lock_guard lock(held_mutex_);
      held_long_[inode->ref.ino] = inode->ref;
    }
    // Whoever writes all the time would else win each race for the record.
    const FileTable::Pin pin = parts_.files->Acquire(inode->ref);
    const auto guard = co_await pin->publishing.Lock();
    const Errno held =
        co_await RetryOnConflict([&] { return TryPutOff(parts_.client, inode->ref, due); });
    if (held == ETIMEDOUT) {
      co_return held;  // so would the others, one after the other
    }
    first = first.ok() ? held : first;
  }
  for (size_t i = 0; i < open.size(); ++i) {
    if (!(*inodes)[i].has_value()) {
      co_await CheckReclaimed(open[i]);
    }
  }
  co_return first;
}

Task<void> OrphanHolder::CheckReclaimed(InodeRef ref) {
  const FileTable::Pin pin = parts_.files->Acquire(ref);
  if (const std::lock_guard lock(pin->mutex); pin->is_reclaimed || pin->handles.empty()) {
    co_return;
  }
  // The record may also be on a branch that is out of reach.
  const auto is_whole = co_await parts_.client->IsWhole(keys::DirectoryPk(ref.home));
  if (is_whole.ok() && *is_whole) {
    const auto guard = co_await pin->publishing.Lock();
    const Errno reloaded = co_await parts_.publisher->Reload(pin.get());
    const std::lock_guard lock(pin->mutex);
    pin->is_reclaimed = reloaded == Errno(ESTALE);
  }
}

}  // namespace kvfs::fs
