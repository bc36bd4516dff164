// FileManager: when other machines hear that a writer has finished.

#include <algorithm>

#include "fs/files/file_manager_impl.h"
#include "fs/model/item_pages.h"
#include "fs/model/keys.h"

namespace kvfs::fs {

using writers::Stage;

Task<Errno> FileManagerImpl::PublishUpTo(FileState* state, Stage stage, bool sync) {
  bool is_beyond = false;
  if (publisher_.announces_writers()) {
    const std::lock_guard lock(state->mutex);
    is_beyond = state->dirty.empty() && state->stage > stage;
    if (!state->dirty.empty()) {  // so that it takes no commit of its own
      state->dirty.back()->ends_in = stage;
    }
  }
  Errno done;
  if (!is_beyond) {
    done = co_await PublishDirty(state, Extent::kAll, sync);
    const std::lock_guard lock(state->mutex);
    is_beyond = done.ok() && state->stage > stage;
  }
  if (is_beyond) {
    {
      const auto guard = co_await state->publishing.Lock();
      done = co_await publisher_.Retreat(state, stage);
    }
    if (done.ok() && sync) {
      done = co_await PublishDirty(state, Extent::kAll, sync);
    }
  }
  co_return done;
}

bool FileManagerImpl::IsDraft(Ino ino) const {
  const Pin pin = publisher_.announces_writers() ? files_.Find(ino) : Pin();
  if (!pin) {
    return false;
  }
  const std::lock_guard lock(pin->mutex);
  return pin->stage == Stage::kDraft;
}

Task<Errno> FileManagerImpl::RetreatAll(Stage stage, int64_t changed_before) {
  Errno first;
  for (const InodeRef ref :
       publisher_.announces_writers() ? files_.All() : std::vector<InodeRef>()) {
    const Pin pin = files_.Find(ref.ino);
    if (!pin) {
      continue;
    }
    int64_t changed = 0;
    if (const std::lock_guard lock(pin->mutex); pin->stage > stage) {
      // A draft that stands in for the buffer shows when that would have been committed for its
      // age.
      changed = pin->early_since_micros.has_value()
                    ? *pin->early_since_micros - options_.max_dirty_micros / 2
                    : pin->changed_micros;
    } else {
      continue;
    }
    Errno done;
    if (changed < changed_before) {
      done = co_await PublishUpTo(pin.get(), stage, false);
    }
    if (changed >= changed_before || !done.ok()) {
      ArmDraftTimer();
    }
    first = first.ok() ? done : first;
  }
  co_return first;
}

void FileManagerImpl::ArmDraftTimer() {
  if (!draft_timer_armed_.exchange(true)) {
    background_.PostAfter(options_.max_dirty_micros / 5, env::Priority::kFlush,
                          [this] { return FinishPausedDrafts(); });
  }
}

Task<void> FileManagerImpl::FinishPausedDrafts() {
  draft_timer_armed_ = false;
  const int64_t paused_since = env_.clock->MonotonicMicros() - options_.max_dirty_micros;
  // It is tried again, and the next close or fsync reports the error.
  (void)(co_await RetreatAll(Stage::kOpen, paused_since + 1)).ok();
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
