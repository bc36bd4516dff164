// FileManager: taking bytes into the write buffers.

#include <algorithm>

#include "fs/files/appends.h"
#include "fs/files/file_manager_impl.h"
#include "fs/files/write_bases.h"

namespace kvfs::fs {
namespace {

// Returns the other bytes of a file of `size` bytes that lie in the chunks of a write.
uint64_t BytesAround(const Geometry& geometry, uint64_t offset, uint64_t length, uint64_t size) {
  const uint64_t end = offset + length;
  const uint64_t before = std::min(offset, size) - std::min(geometry.StartOf(geometry.ChunkOf(offset)), size);
  const uint64_t after = std::min(geometry.StartOf(geometry.ChunkCount(end)), size) - std::min(end, size);
  return before + after;
}

// A publish may have to assemble each chunk that is touched: this bounds what that takes.
constexpr uint64_t kMaxGenerationChunks = 256;

}  // namespace

Task<FsResult<uint64_t>> FileManagerImpl::Write(InodeRef ref, uint64_t offset, Bytes data,
                                                bool append, WriteSource source) {
  if (!append && (offset > kMaxFileBytes || data.size() > kMaxFileBytes - offset)) {
    co_return Errno(EFBIG);
  }
  auto pin = co_await AcquireLoaded(ref);
  if (!pin.ok()) {
    co_return pin.error();
  }
  uint64_t stored_bytes = data.size();
  if (options_.policy.has_other_writers) {
    const std::lock_guard lock((*pin)->mutex);
    const uint64_t size = (*pin)->content->size;
    stored_bytes += BytesAround(chunks_.geometry(), append ? size : offset, data.size(), size);
  }
  Errno fits = co_await space_.Take(stored_bytes);
  if (fits == Errno(ENOSPC)) {
    fits = co_await TakeFromOrphans(stored_bytes);
  }
  if (!fits.ok()) {
    co_return fits;
  }
  const Errno room = co_await MakeRoom(data.size());
  if (!room.ok()) {
    co_return room;
  }
  FileState* state = pin->get();
  auto ops = co_await state->ops.Lock();
  if (client::ContentCache* const cache = chunks_.disk_cache()) {
    const std::optional<uint64_t> begin = append ? std::nullopt : std::optional(offset);
    const Errno held = co_await HoldWriteBases(cache, &chunks_, state, begin, data.size());
    KVFS_CO_RETURN_IF_ERROR(held);
  }
  const uint64_t proposed = offset;
  Ino project = 0;
  uint64_t growth = 0;
  {
    std::lock_guard lock(state->mutex);
    const auto lost = state->LostBy(source.handle);
    if (state->gone || state->is_reclaimed || (lost != nullptr && !lost->takes_writes)) {
      co_return Errno(ESTALE);
    }
    if (append) {
      offset = state->EffectiveSize();
      if (data.size() > kMaxFileBytes - offset) {
        co_return Errno(EFBIG);
      }
    }
    project = state->inode.record.project();
    if (project != 0) {
      const uint64_t end = offset + data.size();
      growth = end - std::min(end, std::max(offset, state->EffectiveSize()));
    }
  }
  if (growth > 0 && quotas_ != nullptr) {
    // What is buffered is counted when it is published: as if all of it were for this quota, and
    // only where that does not fit exactly.
    const int64_t dirty = files_.dirty_bytes.load(std::memory_order_relaxed);
    const uint64_t buffered = dirty > 0 ? static_cast<uint64_t>(dirty) : 0;
    Errno admitted = co_await quotas_->Admit(project, growth + buffered, 0);
    if (admitted == Errno(EDQUOT) && buffered > 0) {
      (void)co_await PublishAll();
      admitted = co_await quotas_->Admit(project, growth, 0);
    }
    if (!admitted.ok()) {
      co_return admitted;
    }
  }
  if (!data.empty()) {
    offset = Buffer(*pin, append ? proposed : offset, data, append, source);
  }
  co_return offset + data.size();
}

uint64_t FileManagerImpl::Buffer(const Pin& pin, uint64_t offset, ByteView data, bool append,
                                 WriteSource source) {
  const int64_t now = env_.clock->MonotonicMicros();
  const TimeSpec mtime = Now();
  bool is_full = false;
  bool becomes_dirty = false;
  {
    std::lock_guard lock(pin->mutex);
    const auto lost = pin->LostBy(source.handle);
    const Step& step = StepScope::Current();
    if (!pin->dirty.empty() &&
        (pin->dirty.back()->lost != lost || pin->dirty.back()->step.id != step.id)) {
      pin->dirty.back()->sealed = true;
    }
    if (lost != nullptr) {
      ++pin->foreign_changes;  // the kernel has put the bytes into the winner's pages
      offset = append && !pin->dirty.empty() ? pin->dirty.back()->buffer.end() : offset;
    } else if (append && offset != pin->EffectiveSize()) {
      offset = pin->EffectiveSize();
      // The kernel has put the bytes into its pages at the offset that it proposed.
      pin->foreign_changes += options_.policy.has_other_writers ? 1 : 0;
    }
    if (!pin->dirty.empty() && !FitsGeneration(*pin->dirty.back(), offset, data.size(), append)) {
      pin->dirty.back()->sealed = true;
    }
    if (pin->dirty.empty() || pin->dirty.back()->sealed) {
      becomes_dirty = pin->dirty.empty();
      pin->dirty.push_back(std::make_shared<Generation>(chunks_.geometry().chunk_bytes));
      pin->dirty.back()->since_micros = now;
      pin->dirty.back()->lost = lost;
      pin->dirty.back()->step = step;
      pin->dirty.back()->number = pin->next_generation++;
    }
    Generation& generation = *pin->dirty.back();
    const int64_t before = static_cast<int64_t>(generation.buffer.memory_bytes());
    generation.buffer.Write(offset, data);
    const int64_t added = static_cast<int64_t>(generation.buffer.memory_bytes()) - before;
    generation.charged_bytes += added;
    files_.dirty_bytes.fetch_add(added, std::memory_order_relaxed);
    if (options_.policy.has_other_writers) {  // a standalone mount has overlay blocks instead
      const uint64_t stored = std::min(generation.buffer.chunk_count() * chunks_.geometry().chunk_bytes,
                                       std::max(pin->content->size, generation.buffer.end()));
      const int64_t rewritten = std::min(static_cast<int64_t>(stored) - generation.charged_bytes,
                                         static_cast<int64_t>(pin->content->size));
      const int64_t charged = std::max<int64_t>(rewritten, 0);
      files_.rewritten_bytes += charged - std::exchange(generation.rewritten_bytes, charged);
    }
    if (append && options_.policy.has_other_writers) {
      generation.appended_from = generation.appended_from.value_or(offset);
      generation.unfinished_by = source.may_continue ? source.handle : 0;
      generation.unfinished_since_micros = now;
    }
    generation.may_hold = source.may_hold;
    generation.mtime = mtime;
    generation.written_micros = now;
    if (lost == nullptr) {
      pin->last_write = mtime;
      pin->dirty_end = std::max(pin->dirty_end, offset + data.size());
    }
    // A generation may outgrow its size, within a bound, to keep an appended write in one commit.
    uint64_t limit = generation_bytes_ * (generation.unfinished_by != 0 ? 2 : 1);
    // The link to a majority is idle between two commits, so a backlog goes in few large ones.
    if (options_.policy.uses_remote_store && pin->dirty.size() > 1 && !append) {
      limit = options_.write_buffer_bytes / 2;
    }
    if (generation.buffer.memory_bytes() >= limit ||
        generation.buffer.chunk_count() >= kMaxGenerationChunks) {
      generation.sealed = true;
      is_full = !std::exchange(pin->background_publish, true);
    }
    if (becomes_dirty) {
      files_.SetDirty(pin.get(), now);
    }
  }
  holds_.NoteWrite(pin->ref.ino, data.size(), now);
  if (is_full) {
    PostPublish(pin);
  }
  if (becomes_dirty) {
    ArmAgeTimer();
  }
  if (options_.quiet_micros > 0) {
    written_micros_ = now;
    ArmQuietTimer(options_.quiet_micros);
  }
  return offset;
}

Task<bool> FileManagerImpl::DiscardWrites(InodeRef ref) {
  const Pin pin = files_.Acquire(ref);
  const auto ops = co_await pin->ops.Lock();
  const auto guard = co_await pin->publishing.Lock();
  bool synced = false;
  const Errno saved = co_await PublishDirtyLocked(pin.get(), Extent::kAll, false, &synced);
  DiscardDirty(pin.get());
  co_return !saved.ok();
}

Task<Errno> FileManagerImpl::TakeFromOrphans(uint64_t bytes) {
  Errno fits(ENOSPC);
  // With other writers a deleted file waits for its grace period, and for other machines.
  bool has_more = !options_.policy.has_other_writers;
  while (has_more && fits == Errno(ENOSPC)) {
    const FsResult<bool> more = co_await work_.Run({});
    has_more = more.ok() && *more;
    fits = co_await space_.Take(bytes);
  }
  co_return fits;
}

Task<Errno> FileManagerImpl::MakeRoom(uint64_t bytes) {
  const int64_t bound = static_cast<int64_t>(options_.write_buffer_bytes);
  const int64_t wanted = static_cast<int64_t>(bytes);
  if (files_.dirty_bytes.load(std::memory_order_relaxed) + wanted <= bound) {
    co_return Errno();
  }
  Errno last;
  for (Pin& pin : files_.Dirty(INT64_MAX)) {
    FileState* state = pin.get();
    // A generation at a time, so that the writer waits no longer than it must.
    while (true) {
      if (files_.dirty_bytes.load(std::memory_order_relaxed) + wanted <= bound) {
        co_return Errno();
      }
      bool is_dirty = false;
      {
        std::lock_guard lock(state->mutex);
        is_dirty = !state->dirty.empty();
      }
      if (!is_dirty) {
        break;
      }
      auto guard = co_await state->publishing.Lock();
      if (files_.dirty_bytes.load(std::memory_order_relaxed) + wanted <= bound) {
        co_return Errno();  // the commit that held the lock has made room
      }
      const Errno published =
          co_await PublishOldestLocked(state, /*sync=*/options_.policy.has_other_writers);
      if (!published.ok()) {
        last = published;
        break;
      }
    }
  }
  // Others may have filled the room again; the bound then holds to within their requests.
  co_return last;
}

}  // namespace kvfs::fs
