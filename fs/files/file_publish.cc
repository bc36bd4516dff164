// FileManager: from the write buffers to the store.

#include <algorithm>

#include "fs/model/keys.h"
#include "fs/files/file_manager_impl.h"
#include "kvcore/env/task_set.h"

namespace kvfs::fs {
namespace {

// A thread that syncs or closes a handle is not in the middle of a write through it.
void FinishAppends(FileState* state, FileHandle handle) {
  std::lock_guard lock(state->mutex);
  if (!state->dirty.empty() && state->dirty.back()->unfinished_by == handle) {
    state->dirty.back()->unfinished_by = 0;
  }
}

}  // namespace

// ESTALE: the file is not there.
Task<Errno> FileManagerImpl::TryPublish(FileState* state, const ContentChange* change,
                                        const PublishOptions* options,
                                        const std::function<void()>* published) {
  const Errno folded = co_await compactor_.FoldIfShared(state);
  if (!folded.ok()) {
    co_return folded;
  }
  Errno done = co_await publisher_.Publish(state, change, *options, *published);
  // write(2) has accepted these bytes, and the store may have grown since in ways that no estimate
  // foresees. The reserve comes second, so that garbage and history give way first.
  if (done == Errno(ENOSPC) && !options->may_use_reserve && !options_.policy.uses_remote_store) {
    space_.Expire();  // so that only what is buffered already follows them
    PublishOptions with_reserve = *options;
    with_reserve.may_use_reserve = true;
    done = co_await publisher_.Publish(state, change, with_reserve, *published);
  }
  if (done != Errno(ENOENT)) {
    co_return done;
  }
  // A chunk of the old content is missing: deleted with the file, or lost.
  const Errno reloaded = co_await publisher_.Reload(state);
  co_return reloaded == Errno(ESTALE) ? reloaded : Errno(EIO);
}

Task<Errno> FileManagerImpl::PublishOldestLocked(FileState* state, bool sync,
                                                 bool may_use_reserve, bool is_early) {
  // The kernel sends the rest of a split write at once, or there is none. Publishing only the first
  // part would let another mount append between the two.
  constexpr int64_t kRestOfWriteMicros = 250'000;
  constexpr int64_t kPollMicros = 200;
  std::shared_ptr<Generation> generation;
  while (true) {
    {
      std::lock_guard lock(state->mutex);
      if (state->dirty.empty()) {
        co_return Errno();
      }
      generation = state->dirty.front();
      generation->sealed =
          generation->sealed || generation->unfinished_by == 0 ||
          env_.clock->MonotonicMicros() - generation->unfinished_since_micros >= kRestOfWriteMicros;
      if (generation->sealed) {
        break;
      }
    }
    co_await env::SleepFor(env_.scheduler, kPollMicros);
  }
  if (is_early && publisher_.announces_writers()) {
    const Errno held = co_await HoldBuffer(state, generation.get());
    KVFS_CO_RETURN_IF_ERROR(held);
  }
  ContentChange change;
  change.data = &generation->buffer;
  change.data_extends = true;
  change.may_leave_blocks = !options_.policy.prepares_merges;
  change.patch_bytes = options_.policy.prepares_merges ? options_.patch_bytes : 0;
  PublishOptions options;
  options.mtime = generation->mtime;
  options.attributes = generation->attributes;
  options.sync = sync;
  options.may_use_reserve = may_use_reserve;
  options.of_writer = true;
  options.generation = generation.get();
  std::function<void()> pop = [this, state] {
    files_.dirty_bytes.fetch_sub(state->dirty.front()->charged_bytes, std::memory_order_relaxed);
    files_.rewritten_bytes -= state->dirty.front()->rewritten_bytes;
    state->dirty.pop_front();
    UpdateDirtyMark(state);
  };
  Errno published = co_await TryPublish(state, &change, &options, &pop);
  if (published == Errno(ESTALE) && generation->lost != nullptr) {  // there is no copy to go on in
    const std::lock_guard lock(state->mutex);
    generation->lost->takes_writes = false;
    generation->lost->has_dropped_writes = true;
    pop();
    co_return Errno();  // TakeError tells only the handles of that version
  }
  if (published == Errno(ESTALE)) {
    // Deleted, so that nobody can read it any more; or made where no majority answered, on a home
    // that cannot be reached now. Only what all homes say after they have merged tells which.
    const auto is_whole = co_await client_->IsWhole(keys::DirectoryPk(state->ref.home));
    if (!is_whole.ok() || !*is_whole) {
      published = kUnresolved;
    } else {
      published = co_await TryPublish(state, &change, &options, &pop);
      if (published == Errno(ESTALE)) {
        DiscardDirty(state);
        // Who has it open holds it (OrphanHolder): it may as well have gone with the nodes' power.
        published = options_.policy.has_other_writers ? published : Errno();
        // Refuses further writes, unless only an expired lock has stopped these.
        const Errno reloaded = co_await publisher_.Reload(state);
        const std::lock_guard lock(state->mutex);
        state->is_reclaimed = reloaded == Errno(ESTALE);
      }
    }
  }
  if (published.ok()) {
    ReviewHold(state);
    co_return published;
  }
  // What is still buffered is tried again; whoever has the file open is told.
  std::lock_guard lock(state->mutex);
  state->SetError(published);
  if (!state->dirty.empty()) {
    write_back_.NoteFailure(state->ref.ino, published, AgeCheckMicros());
  }
  co_return published;
}

Task<Errno> FileManagerImpl::PublishDirtyLocked(FileState* state, Extent extent, bool sync,
                                                bool* synced, bool may_use_reserve) {
  uint64_t last = 0;
  {
    std::lock_guard lock(state->mutex);
    for (const auto& generation : state->dirty) {
      if (extent != Extent::kSealed || generation->sealed) {
        last = generation->number;
      }
    }
  }
  while (true) {
    bool is_last = false;
    {
      std::lock_guard lock(state->mutex);
      if (state->dirty.empty() || state->dirty.front()->number > last) {
        break;
      }
      is_last = state->dirty.front()->number == last;
    }
    const Errno published = co_await PublishOldestLocked(state, sync && is_last, may_use_reserve,
                                                         extent == Extent::kEarly);
    if (!published.ok()) {
      co_return published;
    }
    *synced |= sync && is_last;
  }
  // A hold that stands in for the buffer ends with any commit that would have emptied that.
  if (extent != Extent::kEarly && HoldOf(state->ref.ino) == HoldKind::kBuffer) {
    holds_.End(state->ref.ino);
  }
  co_return Errno();
}

Task<Errno> FileManagerImpl::PublishDirty(FileState* state, Extent extent, bool sync) {
  bool synced = false;
  {
    auto guard = co_await state->publishing.Lock();
    const Errno published = co_await PublishDirtyLocked(state, extent, sync, &synced);
    if (!published.ok()) {
      co_return published;
    }
  }
  if (sync && !synced) {
    // All is in the store already, with the record's other changes; one sync covers them.
    const Status status = co_await client_->Sync();
    if (!status.ok()) {
      co_return ToErrno(status);
    }
    co_return co_await ConfirmPublished(state);
  }
  co_return Errno();
}

Task<Errno> FileManagerImpl::ConfirmPublished(FileState* state) {
  if (std::lock_guard lock(state->mutex); !state->may_be_lost) {
    co_return Errno();
  }
  auto guard = co_await state->publishing.Lock();
  const Errno reloaded = co_await publisher_.Reload(state);
  std::lock_guard lock(state->mutex);
  co_return reloaded.ok() && state->is_ahead ? kUnresolved : reloaded;
}

void FileManagerImpl::DiscardDirty(FileState* state) {
  std::lock_guard lock(state->mutex);
  DropDirty(state);
}

void FileManagerImpl::DropDirty(FileState* state) {
  for (const auto& generation : state->dirty) {
    files_.dirty_bytes.fetch_sub(generation->charged_bytes, std::memory_order_relaxed);
    files_.rewritten_bytes -= generation->rewritten_bytes;
  }
  state->dirty.clear();
  UpdateDirtyMark(state);
}

// REQUIRES: state->mutex held, and the state pinned by the caller.
void FileManagerImpl::UpdateDirtyMark(FileState* state) {
  write_back_.NoteProgress(state->ref.ino);
  if (state->dirty.empty()) {
    state->dirty_end = 0;
    state->background_publish = false;
    files_.SetDirty(state, std::nullopt);
  } else {
    files_.SetDirty(state, state->dirty.front()->since_micros);
  }
}

void FileManagerImpl::PostPublish(const Pin& pin) {
  auto shared_pin = std::make_shared<Pin>(pin.Again());
  background_.Post(env::Priority::kFlush, [this, shared_pin]() -> Task<void> {
    return PublishSealed(std::move(*shared_pin));
  });
}

Task<void> FileManagerImpl::PublishSealed(Pin pin) {
  {
    std::lock_guard lock(pin->mutex);
    pin->background_publish = false;
  }
  // A later fsync could not tell whether other machines have lost this commit with their power.
  auto guard = co_await pin->publishing.Lock();
  bool synced = false;
  const bool sync = options_.policy.uses_remote_store;
  const Errno published = co_await PublishDirtyLocked(pin.get(), Extent::kSealed, sync, &synced);
  (void)published;  // noted in the state for its handles
}

void FileManagerImpl::ArmAgeTimer() {
  // A buffer is published when it has reached half the bound, looked at every quarter.
  if (!timer_armed_.exchange(true)) {
    background_.PostAfter(AgeCheckMicros(), env::Priority::kFlush,
                          [this] { return PublishAged(); });
  }
}

Task<void> FileManagerImpl::PublishAged() {
  timer_armed_.store(false);
  co_await MakeDurable(env_.clock->MonotonicMicros() - options_.max_dirty_micros / 2, Extent::kAll);
  if (files_.HasDirty()) {
    ArmAgeTimer();
  }
}

void FileManagerImpl::ArmQuietTimer(int64_t micros) {
  if (!quiet_timer_armed_.exchange(true)) {
    background_.PostAfter(micros, env::Priority::kFlush, [this] { return PublishIfQuiet(); });
  }
}

// Linux does not pass sync(2) on to FUSE. What fails here is left to the age timer.
Task<void> FileManagerImpl::PublishIfQuiet() {
  quiet_timer_armed_.store(false);
  if (!files_.HasDirty()) {
    co_return;
  }
  const int64_t now = env_.clock->MonotonicMicros();
  if (const int64_t left = written_micros_ + options_.quiet_micros - now; left > 0) {
    ArmQuietTimer(left);
    co_return;
  }
  co_await MakeDurable(now, Extent::kEarly);
}

Task<void> FileManagerImpl::MakeDurable(int64_t until_micros, Extent extent) {
  bool any = false;
  for (Pin& pin : files_.Dirty(until_micros)) {
    const Errno published = co_await PublishDirty(pin.get(), extent, false);
    any = any || published.ok();  // else it is noted in the state for its handles
  }
  if (any) {  // the bytes are old already, and the store would sync them at its own time
    const Status synced = co_await client_->Sync();
    (void)synced;  // the store takes no more writes then, which says it to all
  }
}

// What a handle is to be told: the error of this very call, or one it has not heard of.
Errno FileManagerImpl::TakeError(FileState* state, FileHandle handle, Errno direct) {
  std::lock_guard lock(state->mutex);
  if (const auto lost = state->LostBy(handle); lost != nullptr && lost->has_dropped_writes) {
    return ESTALE;
  }
  auto it = state->handles.find(handle);
  if (it != state->handles.end()) {
    const bool is_news = std::exchange(it->second, state->error_sequence) != state->error_sequence;
    if (direct.ok() && is_news) {
      return state->last_error;
    }
  }
  return direct;
}

Task<Errno> FileManagerImpl::Flush(InodeRef ref, FileHandle handle, bool is_last) {
  Pin pin = files_.Find(ref.ino);
  if (!pin) {
    co_return Errno();
  }
  bool is_dirty = false;
  {
    std::lock_guard lock(pin->mutex);
    // A shell closes the file that it has just opened, and a duplicate for each `echo >&2`.
    const bool has_bytes = !pin->dirty.empty() || (pin->loaded && pin->content->size > 0);
    const std::optional<HoldKind> hold = HoldOf(ref.ino);
    is_last = is_last && has_bytes && hold != HoldKind::kOverwrite;
    is_dirty = !pin->dirty.empty() || hold == HoldKind::kBuffer ||
               (is_last && pin->stage != writers::Stage::kClosed);
  }
  Errno published;
  if (is_dirty) {
    FinishAppends(pin.get(), handle);
    auto publishing = is_last ? PublishAndClose(pin.get())
                              : PublishDirty(pin.get(), Extent::kAll, false);
    published = co_await publishing;
  }
  co_return TakeError(pin.get(), handle, published);
}

Task<Errno> FileManagerImpl::Fsync(InodeRef ref, FileHandle handle) {
  Pin pin = files_.Acquire(ref);
  FinishAppends(pin.get(), handle);
  Errno published;
  if (HoldOf(ref.ino).has_value()) {  // first, since the sync may wait for other machines
    published = co_await EndHold(ref, handle);
  }
  if (published.ok()) {
    published = co_await PublishDirty(pin.get(), Extent::kAll, true);
  }
  co_return TakeError(pin.get(), handle, published);
}

Task<Errno> FileManagerImpl::Publish(InodeRef ref, FileHandle handle) {
  Pin pin = files_.Find(ref.ino);
  if (!pin) {
    co_return Errno();
  }
  FinishAppends(pin.get(), handle);
  const Errno published = co_await PublishDirty(pin.get(), Extent::kAll, false);
  co_return published;
}

Task<Errno> FileManagerImpl::EndHold(InodeRef ref, FileHandle handle) {
  const Errno published = co_await Publish(ref, handle);
  if (published.ok()) {
    holds_.End(ref.ino);
  }
  co_return published;
}

Task<Errno> FileManagerImpl::PublishAll() {
  Errno first;
  for (Pin& pin : files_.Dirty(INT64_MAX)) {
    const Errno published = co_await PublishDirty(pin.get(), Extent::kAll, false);
    if (first.ok()) {
      first = published;
    }
  }
  co_return first;
}

Task<Errno> FileManagerImpl::Drain(bool sync) {
  co_await background_.Drain();
  timer_armed_.store(false);
  quiet_timer_armed_.store(false);
  hold_timer_armed_.store(false);
  const Errno finished = co_await EndHolds();
  const Errno published = co_await PublishAll();
  Errno first = finished.ok() ? published : finished;
  if (first.ok()) {
    first = co_await CloseAll();
  }
  if (sync) {
    const Status status = co_await client_->Sync();
    if (first.ok() && !status.ok()) {
      first = ToErrno(status);
    }
  }
  if (files_.HasDirty()) {
    ArmAgeTimer();
  }
  if (!holds_.empty()) {
    ArmHoldTimer();
  }
  co_return first;
}

}  // namespace kvfs::fs
