// LockWait: one call that waits for a lock. Shared by the call and the threads that may interrupt
// it.
#pragma once

#include <mutex>
#include <optional>

#include "kvcore/env/completion.h"

namespace kvfs::fs {

class LockWait {
 public:
  // The call ends with EINTR, now or when it begins to wait. Any thread.
  void Interrupt();

 private:
  friend class LockManager;
  friend class LocalLocks;
  bool IsInterrupted();
  // False: it is interrupted.
  bool Begin(const env::Completion<bool>& wake);

  std::mutex mutex_;  // guards the rest
  bool interrupted_ = false;
  std::optional<env::Completion<bool>> wake_;
};

}  // namespace kvfs::fs
