// FileManager: when other machines show a file, and hear that its writer has finished.

#include <algorithm>

#include "fs/files/file_manager_impl.h"
#include "fs/model/item_pages.h"
#include "fs/model/keys.h"
#include "kvcore/api/local_replica.h"

namespace kvfs::fs {

Task<Errno> FileManagerImpl::PublishAndClose(FileState* state) {
  if (const std::lock_guard lock(state->mutex); !state->dirty.empty()) {
    state->dirty.back()->is_last = true;  // so that it takes no commit of its own
  }
  const auto guard = co_await state->publishing.Lock();
  bool synced = false;
  const Errno published = co_await PublishDirtyLocked(state, Extent::kAll, false, &synced);
  KVFS_CO_RETURN_IF_ERROR(published);
  co_return co_await publisher_.CloseWriter(state);
}

Task<Errno> FileManagerImpl::CloseAll() {
  Errno first;
  for (const InodeRef ref :
       publisher_.announces_writers() ? files_.All() : std::vector<InodeRef>()) {
    if (const Pin pin = files_.Find(ref.ino)) {
      const Errno closed = co_await PublishAndClose(pin.get());
      first = first.ok() ? closed : first;
    }
  }
  co_return first;
}

// ---- Holds ----

Task<Errno> FileManagerImpl::BeginHold(InodeRef ref, FileHold hold,
                                       std::optional<client::ItemKey> entry) {
  const Errno begun = co_await holds_.Begin(ref, hold, std::move(entry));
  ArmHoldTimer();
  co_return begun;
}

Task<Errno> FileManagerImpl::HoldNewFile(InodeRef ref, client::ItemKey entry) {
  const FileHold hold{.kind = HoldKind::kNewFile, .active_micros = env_.clock->MonotonicMicros()};
  return BeginHold(ref, hold, std::move(entry));
}

Task<Errno> FileManagerImpl::HoldEmptied(FileState* state) {
  FileHold hold{.active_micros = env_.clock->MonotonicMicros()};
  {
    const std::lock_guard lock(state->mutex);
    if (state->handles.empty() || state->inode.record.has_family()) {
      co_return Errno();
    }
    const bool hides_content =
        state->content->size > 0 || HoldOf(state->ref.ino) == HoldKind::kOverwrite;
    hold.kind = hides_content ? HoldKind::kOverwrite : HoldKind::kNewFile;
  }
  similar_.NoteOverwritten(state->inode.record);
  co_return co_await BeginHold(state->ref, hold);
}

Task<Errno> FileManagerImpl::HoldBuffer(FileState* state, const Generation* generation) {
  if (const std::lock_guard lock(state->mutex);
      // Appended writes are whole, and logs are joined only when they show.
      !generation->may_hold || generation->appended_from.has_value() ||
      generation->lost != nullptr || state->handles.empty() || state->inode.record.has_family() ||
      HoldOf(state->ref.ino).has_value()) {
    co_return Errno();
  }
  // It has rested when the buffer would have been committed for its age.
  const FileHold hold{.kind = HoldKind::kBuffer,
                      .active_micros = generation->since_micros - options_.max_dirty_micros / 2};
  co_return co_await BeginHold(state->ref, hold);
}

void FileManagerImpl::ReviewHold(FileState* state) {
  if (!HoldOf(state->ref.ino).has_value()) {
    return;
  }
  const client::ContentCache* const cache = client_->local_replica()->cache();
  const std::lock_guard lock(state->mutex);
  const pb::Inode& record = state->inode.record;
  // A database flows as a family. A thin machine can evict no chunk of a held file.
  if (record.has_family() || (cache->is_on() && record.size() > cache->limit_bytes() / 2)) {
    holds_.End(state->ref.ino);
  }
}

Task<Errno> FileManagerImpl::EndHoldsRestingSince(int64_t micros) {
  Errno first;
  for (const Ino ino : holds_.RestingSince(micros)) {
    Errno published;
    if (const Pin pin = files_.Find(ino)) {
      published = co_await PublishDirty(pin.get(), Extent::kAll, false);
    }
    if (published.ok()) {
      holds_.End(ino);
    }
    first = first.ok() ? published : first;
  }
  co_return first;
}

void FileManagerImpl::ArmHoldTimer() {
  if (!hold_timer_armed_.exchange(true)) {
    background_.PostAfter(options_.max_dirty_micros / 5, env::Priority::kFlush,
                          [this] { return EndRestedHolds(); });
  }
}

Task<void> FileManagerImpl::EndRestedHolds() {
  hold_timer_armed_ = false;
  const int64_t since = env_.clock->MonotonicMicros() - options_.max_dirty_micros;
  // It is tried again, and the next close or fsync reports the error.
  (void)(co_await EndHoldsRestingSince(since)).ok();
  if (!holds_.empty()) {
    ArmHoldTimer();
  }
}

Task<Errno> FileManagerImpl::CloseAbandoned() {
  constexpr uint32_t kWritersPerCommit = 64;
  const client::LocalReplica* const replica = client_->local_replica();
  ItemPages pages(client_, writers::Pk(), writers::Prefix(), keys::PrefixEnd(writers::Prefix()),
                  kWritersPerCommit);
  while (replica != nullptr && pages.HasMore()) {
    KVFS_CO_ASSIGN_OR_RETURN(const std::vector<client::Item> items, co_await pages.Next());
    client::Commit commit;
    commit.may_use_reserve = true;
    client::Txn& txn = commit.txns.emplace_back();
    txn.pk = writers::Pk();
    for (const client::Item& item : items) {
      const std::optional<writers::Writer> writer = writers::Parse(item.ck, std::nullopt);
      if (writer.has_value() && writer->node == replica->node_id() && !IsOpen(writer->file.ino)) {
        txn.writes.push_back(writers::WriteOf(*writer));
      }
    }
    if (!txn.writes.empty()) {
      const client::CommitResult result = co_await client_->Submit(std::move(commit));
      KVFS_CO_RETURN_IF_ERROR(ToErrno(result.status));
    }
  }
  co_return Errno();
}

}  // namespace kvfs::fs
