#include "fs/local/local_locks.h"

namespace kvfs::fs {
namespace {

FileLock LocalLockOf(const LockRequest& request) {
  return {{.owner = request.owner, .kind = request.kind},
          request.exclusive,
          request.begin,
          request.last,
          request.pid};
}

}  // namespace

void LocalLocks::NoteChange(Ino ino) {
  File& file = files_[ino];
  for (const env::Completion<bool>& waiter : std::exchange(file.waiters, {})) {
    waiter.Set(true);
  }
  std::erase_if(file.handles, [&](const auto& owner) { return !file.locks.Holds(owner.first); });
  if (file.locks.empty()) {
    files_.erase(ino);
  }
}

std::optional<FileLock> LocalLocks::Test(Ino ino, const LockRequest& request) {
  const std::lock_guard lock(mutex_);
  const auto found = files_.find(ino);
  return found == files_.end() ? std::nullopt : found->second.locks.Conflict(LocalLockOf(request));
}

Task<Errno> LocalLocks::Set(Ino ino, uint64_t handle, LockRequest request,
                            std::shared_ptr<LockWait> wait) {
  constexpr size_t kMaxLocksPerFile = 4096;
  const FileLock wanted = LocalLockOf(request);
  for (;;) {
    const env::Completion<bool> changed(scheduler_);
    {
      const std::lock_guard lock(mutex_);
      File& file = files_[ino];
      if (!file.locks.Conflict(wanted).has_value()) {
        const Errno outcome = file.locks.size() >= kMaxLocksPerFile   ? ENOLCK
                              : request.confirm && !request.confirm() ? EINTR
                                                                      : 0;
        if (outcome.ok()) {
          file.locks.Set(wanted);
          file.handles[wanted.owner] = handle;
        }
        NoteChange(ino);
        co_return outcome;
      }
      // As in the kernel, or two readers that both convert would wait for each other.
      if (request.kind == LockKind::kFlock && file.locks.Holds(wanted.owner)) {
        file.locks.Clear(wanted.owner, 0, kLastByte);
        NoteChange(ino);
      }
      if (wait == nullptr || has_ended_ || !wait->Begin(changed)) {
        co_return wait == nullptr ? EAGAIN : EINTR;
      }
      file.waiters.push_back(changed);
    }
    (void)co_await changed.Get();
  }
}

void LocalLocks::Clear(Ino ino, const LockRequest& request) {
  const std::lock_guard lock(mutex_);
  if (const auto found = files_.find(ino); found != files_.end()) {
    found->second.locks.Clear(LocalLockOf(request).owner, request.begin, request.last);
    NoteChange(ino);
  }
}

void LocalLocks::Release(Ino ino, uint64_t handle) {
  const std::lock_guard lock(mutex_);
  if (const auto found = files_.find(ino); found != files_.end()) {
    for (const auto& [owner, its_handle] : found->second.handles) {
      if (its_handle == handle) {
        found->second.locks.Clear(owner, 0, kLastByte);
      }
    }
    NoteChange(ino);
  }
}

void LocalLocks::EndWaits() {
  const std::lock_guard lock(mutex_);
  has_ended_ = true;
  for (const auto& [ino, file] : files_) {
    for (const env::Completion<bool>& waiter : file.waiters) {
      waiter.Set(true);
    }
  }
}

}  // namespace kvfs::fs
