#include "fs/local/moved_inodes.h"

#include <algorithm>
#include <utility>

#include "kvcore/env/task_set.h"

namespace kvfs::fs {
namespace {

// By then the kernel has dropped the name. Not for ever, since a merge can bring the inode back.
constexpr int64_t kReplacedMicros = 10'000'000;
constexpr int64_t kRetryMicros = 200'000;

}  // namespace

bool MovedInodes::IsReplaced(Ino ino) {
  if (!has_replaced_) {
    return false;
  }
  const int64_t now = env_.clock->MonotonicMicros();
  const std::lock_guard lock(mutex_);
  if (now >= next_tidy_micros_) {
    next_tidy_micros_ = now + kReplacedMicros;
    std::erase_if(replaced_, [now](const auto& one) { return one.second <= now; });
    has_replaced_ = !replaced_.empty();
  }
  const auto found = replaced_.find(ino);
  const bool is_replaced = found != replaced_.end() && found->second > now;
  if (is_replaced) {
    retry_ends_micros_ = now + kRetryMicros;
  }
  return is_replaced;
}

void MovedInodes::Mark(Ino ino, int64_t until_micros) {
  const std::lock_guard lock(mutex_);
  replaced_[ino] = until_micros;
  has_replaced_ = true;
}

void MovedInodes::EndMove(Ino ino, bool is_replaced) {
  Mark(ino, is_replaced ? env_.clock->MonotonicMicros() + kReplacedMicros : 0);
  kernel_->With([&](KernelCache* kernel) { kernel->ForgetAttributes(ino); });
}

std::shared_ptr<MovedInodes::OpenFile> MovedInodes::AddOpen(HeldNode original) {
  const auto file = std::make_shared<OpenFile>(env_.scheduler);
  file->original = std::move(original);
  const std::lock_guard lock(mutex_);
  has_open_ = true;
  return open_.emplace(file->original->ino, file).second ? file : nullptr;
}

std::shared_ptr<MovedInodes::OpenFile> MovedInodes::FindOpen(Ino original) const {
  if (!has_open_) {
    return nullptr;
  }
  const std::lock_guard lock(mutex_);
  const auto found = open_.find(original);
  return found == open_.end() ? nullptr : found->second;
}

Ino MovedInodes::OriginalOf(Ino copy) const {
  if (!has_open_) {
    return 0;
  }
  const std::lock_guard lock(mutex_);
  const auto found = originals_.find(copy);
  return found == originals_.end() ? 0 : found->second;
}

void MovedInodes::Forward(OpenFile* file, HeldNode copy, uint64_t handle) {
  assert(file->copy == nullptr);
  file->copy = std::move(copy);
  file->handle = handle;
  const std::lock_guard lock(mutex_);
  originals_[file->copy->ino] = file->original->ino;
}

void MovedInodes::NoteRetry() {
  const std::lock_guard lock(mutex_);
  retry_ends_micros_ = env_.clock->MonotonicMicros() + kRetryMicros;
}

bool MovedInodes::TryErase(const OpenFile& file, int64_t deadline_micros) {
  const std::lock_guard lock(mutex_);
  if (file.copy != nullptr) {
    if (env_.clock->MonotonicMicros() < std::min(retry_ends_micros_, deadline_micros)) {
      return false;
    }
    replaced_[file.original->ino] = INT64_MAX;  // so that no open slips through to the original
    has_replaced_ = true;
    originals_.erase(file.copy->ino);
  }
  open_.erase(file.original->ino);
  has_open_ = !open_.empty();
  return true;
}

Task<Errno> MovedInodes::EndIfUnused(OpenFile* file, bool awaits_retries) {
  const int64_t deadline = awaits_retries ? env_.clock->MonotonicMicros() + 3 * kRetryMicros : 0;
  const Ino original = file->original->ino;
  HeldNode copy;
  for (;;) {
    auto guard = co_await file->mutex.Lock();
    if (file->copy != nullptr && vfs_->IsOpen(original)) {
      co_return Errno();
    }
    if (TryErase(*file, deadline)) {
      copy = std::exchange(file->copy, nullptr);
      break;
    }
    guard.Release();
    co_await env::SleepFor(env_.scheduler, kRetryMicros / 10);
  }
  if (copy == nullptr) {
    co_return Errno();
  }
  EndMove(original, /*is_replaced=*/true);
  co_return co_await vfs_->Release(copy->ino, file->handle);
}

void MovedInodes::Clear() {
  const std::lock_guard lock(mutex_);
  open_.clear();
  originals_.clear();
}

}  // namespace kvfs::fs
