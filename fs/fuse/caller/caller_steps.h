// CallerSteps: finds the step that a request of the kernel belongs to, from the job of its thread.
// Writes belong to the job that has opened the file. Thread-safe.
//
// It reads only files of /proc that take no lock which `exec` holds, because `exec` may be waiting
// for a FLUSH.
#pragma once

#include <cstdint>
#include <mutex>
#include <unordered_map>

#include "fs/mount/step_tracker.h"
#include "kvcore/base/bytes.h"
#include "kvcore/env/posix/posix_clock.h"

namespace kvfs::fs {

class CallerSteps {
 public:
  CallerSteps();

  StepTracker& tracker() { return tracker_; }

  // Returns no step for a request that changes nothing.
  Step OfRequest(ByteView request);
  // Returns the step to which a change by that thread belongs.
  Step OfThread(uint32_t tid) { return Continue({JobOf(tid), tid}); }
  JobKey JobOf(uint32_t tid);

  // Precedes the reply to an open for writing.
  void NoteOpened(uint64_t handle, uint32_t tid);
  void NoteReleased(uint64_t handle);

 private:
  struct Caller {
    JobKey job = 0;
    uint32_t tid = 0;
  };
  struct KnownThread {
    int32_t group = 0;
    JobKey job = 0;
    int64_t read_at = 0;
  };

  Step Continue(Caller caller);
  Step OfHandle(uint64_t handle);

  env::posix::PosixClock clock_;
  StepTracker tracker_;
  std::mutex mutex_;  // guards the rest
  std::unordered_map<uint32_t, KnownThread> threads_;
  std::unordered_map<uint64_t, Caller> openers_;  // by handle
};

}  // namespace kvfs::fs
