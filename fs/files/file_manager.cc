#include "fs/files/file_manager.h"

#include <algorithm>

#include "fs/files/file_manager_impl.h"
#include "kvcore/base/hash.h"

namespace kvfs::fs {
namespace {

constexpr uint64_t kMaxGenerationBytes = 8u << 20;

}  // namespace

std::unique_ptr<FileManager> FileManager::Create(const FileManagerOptions& options,
                                                 client::Client* client, env::Env env) {
  return std::make_unique<FileManagerImpl>(options, client, env);
}

FileManagerImpl::FileManagerImpl(const FileManagerOptions& options, client::Client* client,
                                 env::Env env)
    : options_(options),
      client_(client),
      env_(env),
      generation_bytes_(std::min(kMaxGenerationBytes, options.write_buffer_bytes / 4)),
      chunks_(client, env, GeometryOf(client->info()), options.chunk_cache_bytes),
      reader_(client, &chunks_, !options.policy.uses_remote_store),
      planner_(client, env.random, env.scheduler, &chunks_, &reader_, options.fold_blocks,
               options.unfolded_bytes),
      keeper_(client, &chunks_, &planner_),
      publisher_(client, env.clock, env.scheduler, &planner_, &chunks_, &keeper_, &files_,
                 options.fold_after_micros, options.policy, options.machine),
      files_(env.scheduler),
      space_(client, env.clock, &files_.dirty_bytes, &files_.rewritten_bytes),
      orphans_({.client = client,
                .clock = env.clock,
                .files = &files_,
                .planner = &planner_,
                .publisher = &publisher_,
                .contents = &keeper_,
                .discard_writes = [this](FileState* state) { DiscardDirty(state); },
                .policy = options.policy}),
      work_({.client = client,
             .clock = env.clock,
             .orphans = &orphans_,
             .is_held = [this](Ino ino) { return IsHeld(ino); },
             .is_dirty = [this](Ino ino) { return DirtyBytes(ino) > 0; },
             .compact = std::bind_front(&OverlayCompactor::FoldIdle, &compactor_),
             .policy = options.policy}),
      background_(env.scheduler) {}

TimeSpec FileManagerImpl::Now() const {
  constexpr int64_t kNanosPerSecond = 1'000'000'000;
  const int64_t nanos = env_.clock->WallNanos();
  return {nanos / kNanosPerSecond, static_cast<uint32_t>(nanos % kNanosPerSecond)};
}

Task<FsResult<FileTable::Pin>> FileManagerImpl::AcquireLoaded(InodeRef ref) {
  Pin pin = files_.Acquire(ref);
  const Errno loaded = co_await publisher_.Load(pin.get());
  if (!loaded.ok()) {
    co_return loaded;
  }
  co_return std::move(pin);
}

// The handle is counted before anything is read, so that nobody reclaims the inode meanwhile.
Task<FsResult<FileHandle>> FileManagerImpl::Open(InodeRef ref) {
  Pin pin = files_.Acquire(ref);
  const FileHandle handle = next_handle_.fetch_add(1, std::memory_order_relaxed);
  std::lock_guard lock(pin->mutex);
  if (pin->gone) {
    co_return Errno(ESTALE);
  }
  if (pin->handles.empty() && pin->dirty.empty()) {
    pin->ForgetWriting();
  }
  pin->handles.emplace(handle, pin->error_sequence);
  pin.Again().Leave();
  open_handles_.fetch_add(1, std::memory_order_relaxed);
  co_return handle;
}

Task<Errno> FileManagerImpl::Release(InodeRef ref, FileHandle handle, bool is_writer) {
  Pin pin = files_.Find(ref.ino);
  if (!pin) {
    co_return Errno(EBADF);
  }
  bool closes = false;
  {
    std::lock_guard lock(pin->mutex);
    closes = (is_writer || pin->handles.size() == 1) &&
             (pin->stage != writers::Stage::kClosed || (!pin->dirty.empty() && HoldOf(ref.ino)));
  }
  Errno closed;
  if (closes) {
    closed = co_await PublishAndClose(pin.get());
  }
  Pin handles_pin;
  std::lock_guard lock(pin->mutex);
  if (pin->handles.erase(handle) == 0) {
    co_return Errno(EBADF);
  }
  if (pin->handles.empty() && pin->dirty.empty()) {
    pin->ForgetWriting();
  }
  // After a failure it lasts until the buffers are published.
  if ((is_writer || pin->handles.empty()) && closed.ok()) {
    holds_.End(ref.ino);
  }
  pin->lost_handles.erase(handle);
  handles_pin = files_.Adopt(pin.get());
  open_handles_.fetch_sub(1, std::memory_order_relaxed);
  co_return closed;
}

bool FileManagerImpl::IsOpen(Ino ino) const {
  Pin pin = files_.Find(ino);
  if (!pin) {
    return false;
  }
  std::lock_guard lock(pin->mutex);
  return !pin->handles.empty();
}

bool FileManagerImpl::HasLost(Ino ino, FileHandle handle) const {
  const Pin pin = options_.policy.has_other_writers ? files_.Find(ino) : Pin();
  if (!pin) {
    return false;
  }
  const std::lock_guard lock(pin->mutex);
  return pin->lost_handles.contains(handle);
}

bool FileManagerImpl::FinishOpen(Ino ino, FileHandle handle) {
  const Pin pin = files_.Find(ino);
  const std::lock_guard lock(pin->mutex);
  pin->lost_handles.erase(handle);
  return pin->lost_handles.empty();
}

Task<void> FileManagerImpl::BeginReading(Ino ino, FileHandle handle) {
  constexpr int64_t kMaxReadingMicros = 1'000'000;  // a program may keep the file open for good
  const Pin pin = files_.Find(ino);
  const auto guard = co_await pin->publishing.Lock();  // so that no reload is half done
  const std::lock_guard lock(pin->mutex);
  pin->readers[handle] = env_.clock->MonotonicMicros() + kMaxReadingMicros;
}

void FileManagerImpl::EndReading(Ino ino, FileHandle handle) {
  if (const Pin pin = options_.policy.has_other_writers ? files_.Find(ino) : Pin()) {
    const std::lock_guard lock(pin->mutex);
    pin->readers.erase(handle);
  }
}

Task<FsResult<bool>> FileManagerImpl::Refresh(InodeRef ref) {
  Pin pin = files_.Find(ref.ino);
  if (!pin) {
    co_return false;
  }
  auto guard = co_await pin->publishing.Lock();
  {
    std::lock_guard lock(pin->mutex);
    // The kernel has a size even of an open file that was only created here.
    if (pin->gone || (!pin->loaded && pin->handles.empty())) {
      co_return false;  // it will be read when it is needed
    }
  }
  const Errno reloaded =
      co_await publisher_.Reload(pin.get(), Freshness::kNow, Publisher::Readers::kAwait);
  const bool is_orphan = reloaded.ok() && pin->inode.record.nlink() == 0;
  guard.Release();
  if (reloaded == Errno(ESTALE)) {
    co_await holder_.CheckReclaimed(ref);
  } else if (is_orphan && options_.policy.holds_orphans_long) {
    co_await holder_.HoldNow(ref);
  }
  if (!reloaded.ok()) {
    co_return reloaded;
  }
  co_return true;
}

Task<Errno> FileManagerImpl::Load(InodeRef ref, Freshness freshness) {
  Pin pin = files_.Acquire(ref);
  auto guard = co_await pin->publishing.Lock();
  {
    std::lock_guard lock(pin->mutex);
    if (pin->gone) {
      co_return ESTALE;
    }
  }
  const Errno loaded = co_await publisher_.Reload(pin.get(), freshness, Publisher::Readers::kAwait);
  co_return loaded;
}

std::optional<uint64_t> FileManagerImpl::ContentMark(Ino ino) const {
  Pin pin = files_.Find(ino);
  if (!pin) {
    return std::nullopt;
  }
  std::lock_guard lock(pin->mutex);
  if (!pin->loaded || pin->gone || !pin->dirty.empty() ||
      pin->pages_since != pin->foreign_changes) {
    return std::nullopt;
  }
  // A page that is dropped during a write can be read back without the bytes of that write.
  if (pin->foreign_changes > 0 && pin->last_write != TimeSpec{}) {
    return std::nullopt;
  }
  if (!options_.policy.stores_access_times) {  // reads change nothing
    return pin->inode.version.high + pin->inode.version.low;
  }
  // Every change of the content changes the record too; reading changes only when it was read.
  pb::Inode record = pin->inode.record;
  record.clear_atime();
  const client::StoreInfo& info = client_->info();
  return SipHash24({info.name_hash_key.k0, info.name_hash_key.k1}, record.SerializeAsString());
}

Task<void> FileManagerImpl::UpdateKernel(Ino ino, const KernelUpdate* update) {
  const Pin pin = files_.Find(ino);
  if (!pin) {
    co_return;
  }
  const auto notifying = co_await pin->notifying.Lock();
  uint64_t changes = 0;
  bool has_old_pages = false;
  Attr attr;
  {
    std::lock_guard lock(pin->mutex);
    if (!pin->loaded || pin->gone) {
      co_return;
    }
    changes = pin->foreign_changes;
    has_old_pages = pin->pages_since != changes;
    attr = AttrOf(pin->inode.record);
  }
  Overlay(&attr, 0);
  co_await (*update)(attr, has_old_pages);
  std::lock_guard lock(pin->mutex);
  pin->pages_since = changes;
}

uint64_t FileManagerImpl::SizeOf(Ino ino) const {
  const Pin pin = files_.Find(ino);
  if (!pin) {
    return 0;
  }
  std::lock_guard lock(pin->mutex);
  return pin->loaded ? pin->EffectiveSize() : 0;
}

Task<std::optional<Attr>> FileManagerImpl::HoldAttributes(InodeRef ref, SetAttrRequest request) {
  Pin pin = files_.Find(ref.ino);
  if (!pin || !options_.policy.has_other_writers) {
    co_return std::nullopt;
  }
  auto ops = co_await pin->ops.Lock();
  auto guard = co_await pin->publishing.Lock();  // nothing that is buffered is on its way
  if (std::lock_guard lock(pin->mutex); pin->dirty.empty() || pin->gone) {
    co_return std::nullopt;
  }
  // The namespace changes records beside what is remembered here.
  const Errno reloaded = co_await publisher_.Reload(pin.get(), Freshness::kRecent);
  std::lock_guard lock(pin->mutex);
  if (!reloaded.ok() || pin->inode.in_conflict || pin->dirty.back()->lost != nullptr ||
      HasXattrOfRights(pin->inode.record)) {
    co_return std::nullopt;
  }
  pin->dirty.back()->attributes.push_back({request, Now()});
  pin->dirty.back()->sealed = true;  // what is written from now on is later
  co_return AttrOf(pin->inode.record);
}

// Attributes that were changed between writes, in their order.
void FileManagerImpl::OverlayHeld(const FileState& state, Attr* attr) const {
  pb::Inode record = state.inode.record;
  for (const auto& generation : state.dirty) {
    SetTime(record.mutable_mtime(), generation->mtime, 0);
    SetTime(record.mutable_ctime(), generation->mtime, 0);
    for (const HeldAttributes& held : generation->attributes) {
      ApplyHeld(held, 0, &record);
    }
  }
  const Attr changed = AttrOf(record);
  attr->mode = changed.mode;
  attr->uid = changed.uid;
  attr->gid = changed.gid;
  attr->atime = changed.atime;
  attr->mtime = changed.mtime;
  attr->ctime = std::max(attr->ctime, changed.ctime);
}

void FileManagerImpl::Overlay(Attr* attr, uint64_t released_before) const {
  Pin pin = files_.Find(attr->ino);
  if (!pin) {
    // If files were closed since the store was asked, this may be one of them, and what the store
    // said from before it was published.
    attr->is_settled = files_.released() == released_before;
    return;
  }
  std::lock_guard lock(pin->mutex);
  if (!pin->loaded || pin->gone) {
    return;
  }
  attr->size = pin->EffectiveSize();
  attr->is_settled = pin->dirty.empty();
  // An attribute older than the last write was read before it was published. A setattr of times
  // publishes first, so no write that is still buffered is older than a time set by hand.
  if (!pin->dirty.empty() || attr->ctime < pin->last_write) {
    if (pin->last_write != TimeSpec{}) {
      attr->mtime = pin->last_write;
      attr->ctime = std::max(attr->ctime, pin->last_write);
    }
  }
  if (std::any_of(pin->dirty.begin(), pin->dirty.end(),
                  [](const auto& generation) { return !generation->attributes.empty(); })) {
    OverlayHeld(*pin, attr);
  }
  // Buffered bytes may fill holes. Counting too many is harmless; with too few, programs such as
  // tar --sparse skip data.
  const uint64_t stored = AllocatedBytes(*pin->content, chunks_.geometry());
  uint64_t allocated = stored;
  for (const auto& generation : pin->dirty) {
    allocated += generation->buffer.chunk_count() * chunks_.geometry().chunk_bytes;
  }
  attr->blocks_512 = (std::min(allocated, std::max(stored, attr->size)) + 511) / 512;
}

uint64_t FileManagerImpl::DirtyBytes(Ino ino) const {
  Pin pin = files_.Find(ino);
  if (!pin) {
    return 0;
  }
  std::lock_guard lock(pin->mutex);
  uint64_t bytes = 0;
  for (const auto& generation : pin->dirty) {
    bytes += generation->buffer.memory_bytes();
  }
  return bytes;
}

FileManager::Stats FileManagerImpl::GetStats() const {
  Stats stats;
  stats.dirty_bytes = static_cast<uint64_t>(std::max<int64_t>(0, files_.dirty_bytes.load()));
  stats.cached_bytes = chunks_.cache().bytes();
  stats.open_files = open_handles_.load(std::memory_order_relaxed);
  stats.tracked_inodes = files_.size();
  stats.cache_hits = chunks_.cache().hits();
  stats.cache_misses = chunks_.cache().misses();
  return stats;
}

void FileManagerImpl::NoteRemoved(InodeRef ref, uint64_t size) {
  constexpr uint64_t kWorthARecordBytes = 256U << 10;
  client::LocalReplica* const replica = client_->local_replica();
  if (replica == nullptr) {
    return;
  }
  similar_.NoteRemoved(ref, size);
  if (size >= kWorthARecordBytes && replica->HasNeverLeft(ref.ino)) {
    background_.Post(env::Priority::kForeground,
                     [this, ref] { return work_.ReleaseUnsent(ref, env_.scheduler); });
  }
}

Task<Errno> FileManagerImpl::ReclaimOrphan(InodeRef ref) {
  auto reclaimed = co_await orphans_.TryReclaim(ref);
  co_return reclaimed.ok() ? Errno() : reclaimed.error();
}

}  // namespace kvfs::fs
