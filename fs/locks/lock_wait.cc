#include "fs/locks/lock_wait.h"

namespace kvfs::fs {

void LockWait::Interrupt() {
  std::lock_guard lock(mutex_);
  interrupted_ = true;
  if (wake_.has_value()) {
    wake_->Set(true);
  }
}

bool LockWait::IsInterrupted() {
  std::lock_guard lock(mutex_);
  return interrupted_;
}

bool LockWait::Begin(const env::Completion<bool>& wake) {
  std::lock_guard lock(mutex_);
  wake_ = wake;
  return !interrupted_;
}

}  // namespace kvfs::fs
