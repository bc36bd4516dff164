#include "fs/mount/open/lock_fence.h"

#include <algorithm>
#include <cassert>
#include <utility>

#include "fs/files/file_state.h"
#include "fs/locks/lmdb_locks.h"
#include "fs/model/lineage.h"

namespace kvfs::fs {
namespace {

constexpr int64_t kFencePollMicros = 2'000;

// A commit of this mount whose reply was lost does not count, nor does compacting an overlay.
bool IsForeignWrite(const FileState& state, const pb::Inode& next, uint32_t own_writer) {
  const pb::Inode& before = state.inode.record;
  const bool is_compaction =
      state.content->overlay != 0 && GetTime(before.mtime()) == GetTime(next.mtime());
  return RevisionOf(next) != RevisionOf(before) &&
         static_cast<uint32_t>(RevisionOf(next)) != own_writer && !is_compaction;
}

}  // namespace

std::vector<InodeRef> LockFence::Watched::Members() const {
  std::vector<InodeRef> members{ref};
  for (const auto& [kind, companion] : companions) {
    members.push_back(companion);
  }
  return members;
}

LockFence::LockFence(Parts parts) : parts_(std::move(parts)), tasks_(parts_.scheduler) {}

// ---- Watching ----

LockFence::Watched* LockFence::FindLocked(Ino ino) {
  const auto database = databases_.find(ino);
  const auto found = watched_.find(database == databases_.end() ? ino : database->second);
  return found == watched_.end() ? nullptr : &found->second;
}

std::optional<LockFence::Watched> LockFence::Find(Ino ino) {
  const std::lock_guard lock(mutex_);
  const Watched* const watched = FindLocked(ino);
  return watched == nullptr ? std::nullopt : std::optional(*watched);
}

void LockFence::EraseLocked(Ino ino) {
  const auto found = watched_.find(ino);
  assert(found != watched_.end());
  for (const auto& [kind, companion] : found->second.companions) {
    databases_.erase(companion.ino);
  }
  watched_.erase(found);
}

void LockFence::Watch(InodeRef ref) {
  assert(parts_.locks != nullptr);
  const std::lock_guard lock(mutex_);
  if (FindLocked(ref.ino) == nullptr) {
    watched_[ref.ino].ref = ref;
  }
}

bool LockFence::AddCompanion(Ino database, FileRole kind, InodeRef companion) {
  const std::lock_guard lock(mutex_);
  const auto found = watched_.find(database);
  const auto is_in_use = kind == FileRole::kLmdbData ? lmdb_locks::IsInUse : sqlite_locks::IsInUse;
  if (found == watched_.end() || found->second.is_fencing ||
      !is_in_use(parts_.locks->HoldingOf(database).locks)) {
    return false;
  }
  if (const Watched* const known = FindLocked(companion.ino)) {
    return known == &found->second && companion.ino != database;
  }
  const auto index = found->second.companions.find(FileRole::kWalIndex);
  if (kind == FileRole::kWalIndex && index != found->second.companions.end() &&
      parts_.locks->HoldsAny(index->second.ino)) {
    FenceLocked(&found->second);  // connections with different indexes would overwrite each other
    return false;
  }
  databases_.erase(std::exchange(found->second.companions[kind], companion).ino);
  databases_[companion.ino] = database;
  return true;
}

Task<void> LockFence::PublishCompanions(Ino database) {
  const std::optional<Watched> watched = Find(database);
  if (!watched.has_value() || watched->ref.ino != database) {
    co_return;
  }
  for (const auto& entry : watched->companions) {
    const Errno published = co_await parts_.files->Publish(entry.second);
    if (!published.ok()) {
      NoteUnpublished(database);
    }
  }
}

void LockFence::NoteUnpublished(Ino ino) {
  const std::lock_guard lock(mutex_);
  if (Watched* const watched = FindLocked(ino); watched != nullptr && !watched->is_fencing) {
    watched->has_unpublished = true;
  }
}

void LockFence::Prune(Ino ino) {
  const std::optional<Watched> before = Find(ino);
  if (!before.has_value()) {
    return;
  }
  const bool is_published =
      before->has_unpublished && std::ranges::none_of(before->Members(), [this](InodeRef member) {
        return parts_.files->DirtyBytes(member.ino) > 0;
      });
  const std::lock_guard lock(mutex_);
  Watched* const watched = FindLocked(ino);
  if (watched == nullptr || watched->is_fencing) {
    return;
  }
  watched->has_unpublished = watched->has_unpublished && !is_published;
  if (!watched->has_unpublished && parts_.locks->HoldingOf(watched->ref.ino).locks.empty()) {
    EraseLocked(watched->ref.ino);
  }
}

void LockFence::PruneAll() {
  std::vector<Ino> all;
  {
    const std::lock_guard lock(mutex_);
    std::erase_if(stale_, [](const auto& entry) { return entry.second.expired(); });
    all.reserve(watched_.size());
    for (const auto& [ino, watched] : watched_) {
      all.push_back(ino);
    }
  }
  for (const Ino ino : all) {
    Prune(ino);
  }
}

// ---- Deciding ----

void LockFence::NoteReload(const FileState& state, const pb::Inode& next) {
  const std::lock_guard lock(mutex_);
  Watched* const watched = FindLocked(state.ref.ino);
  const bool is_lmdb = watched != nullptr && watched->companions.contains(FileRole::kLmdbData);
  // The resolver removes the WAL index or lock file of the winner too.
  if (watched != nullptr && (is_lmdb || watched->companions.contains(FileRole::kWalIndex)) &&
      next.content_conflicts() > state.inode.record.content_conflicts()) {
    FenceLocked(watched);
  }
  if (watched == nullptr || watched->is_fencing ||
      !IsForeignWrite(state, next, static_cast<uint32_t>(parts_.client->info().storage_epoch))) {
    return;
  }
  const auto journal = watched->companions.find(FileRole::kJournal);
  if (journal != watched->companions.end() && journal->second == state.ref && state.dirty.empty()) {
    return;  // a writer fills its journal while readers still hold their locks
  }
  const Holding holding = parts_.locks->HoldingOf(watched->ref.ino);
  const ForeignWrite verdict = is_lmdb && lmdb_locks::IsInUse(holding.locks)
                                   ? ForeignWrite::kViolation
                                   : JudgeForeignWrite(holding);
  const bool outlive_lock =
      holding.locks.empty() && watched->has_unpublished && !state.dirty.empty();
  if (verdict == ForeignWrite::kViolation || outlive_lock) {
    FenceLocked(watched);
  } else if (verdict == ForeignWrite::kUndecided) {
    watched->has_undecided_write = true;
  }
}

Task<Errno> LockFence::Admit(Ino ino) {
  const std::optional<Watched> before = Find(ino);
  if (!before.has_value() || before->is_fencing) {
    co_return Errno(before.has_value() ? ESTALE : 0);
  }
  const InodeRef locked = before->ref;
  const Errno confirmed =
      co_await parts_.locks->ConfirmLease(locked.ino, !before->has_undecided_write);
  if (!confirmed.ok()) {
    co_return confirmed;
  }
  bool has_successor = false;
  if (before->has_unpublished && parts_.locks->HoldingOf(locked.ino).locks.empty() &&
      parts_.files->DirtyBytes(ino) > 0) {
    const FsResult<bool> is_taken = co_await parts_.locks->IsLockedElsewhere(locked);
    if (!is_taken.ok()) {
      co_return is_taken.error();
    }
    has_successor = *is_taken;
  }
  const std::lock_guard lock(mutex_);
  Watched* const watched = FindLocked(ino);
  if (watched == nullptr) {
    co_return Errno();
  }
  if (watched->has_undecided_write && !watched->is_fencing) {
    const ForeignWrite verdict = JudgeForeignWrite(parts_.locks->HoldingOf(locked.ino));
    watched->has_undecided_write = verdict == ForeignWrite::kUndecided;
    has_successor = has_successor || verdict == ForeignWrite::kViolation;
  }
  if (has_successor) {
    FenceLocked(watched);
  }
  co_return Errno(watched->is_fencing ? ESTALE : 0);
}

Task<Errno> LockFence::Check(const OpenFile* file) {
  Errno admitted;
  if (!file->is_stale) {
    admitted = co_await Admit(file->ref.ino);
  }
  co_return file->is_stale ? Errno(ESTALE) : admitted;
}

// ---- Fencing ----

void LockFence::Fence(Ino ino) {
  const std::lock_guard lock(mutex_);
  if (Watched* const watched = FindLocked(ino)) {
    FenceLocked(watched);
  }
}

void LockFence::FenceLocked(Watched* watched) {
  if (std::exchange(watched->is_fencing, true)) {
    return;
  }
  Handles handles;
  for (const InodeRef& member : watched->Members()) {
    for (const std::shared_ptr<OpenFile>& handle : parts_.handles->AllOf(member.ino)) {
      if (!handle->is_stale.exchange(true)) {
        stale_.emplace(member.ino, handle);
      }
      handles.push_back(handle);
    }
  }
  tasks_.Post(env::Priority::kForeground,
              [this, fenced = *watched, handles] { return Discard(fenced, handles); });
}

Task<void> LockFence::Discard(Watched watched, Handles handles) {
  while (std::ranges::any_of(handles, [](const auto& handle) { return handle->writes > 0; })) {
    co_await env::SleepFor(parts_.scheduler, kFencePollMicros);
  }
  bool had_writes = false;
  const std::vector<InodeRef> members = watched.Members();
  for (const InodeRef& member : members) {
    const bool discarded = co_await parts_.files->DiscardWrites(member);
    had_writes = had_writes || discarded;
    co_await parts_.drop_pages(member.ino);
  }
  const bool had_locks = co_await parts_.locks->Forfeit(watched.ref.ino);
  const std::string file = "inode " + std::to_string(watched.ref.ino);
  if (parts_.warn && had_locks) {
    parts_.warn("the locks on " + file +
                " are lost: another mount wrote in spite of them; close and reopen the file");
  }
  if (parts_.warn && had_writes) {
    parts_.warn("discarded buffered writes that were made under the lost locks on " + file);
  }
  const std::lock_guard lock(mutex_);
  EraseLocked(watched.ref.ino);
}

Task<void> LockFence::AwaitFenced(Ino ino) {
  for (auto watched = Find(ino); watched.has_value() && watched->is_fencing; watched = Find(ino)) {
    co_await env::SleepFor(parts_.scheduler, kFencePollMicros);
  }
}

bool LockFence::HasStaleHandles(Ino ino) {
  const std::lock_guard lock(mutex_);
  const auto [begin, end] = stale_.equal_range(ino);
  return std::any_of(begin, end, [](const auto& entry) { return !entry.second.expired(); });
}

}  // namespace kvfs::fs
