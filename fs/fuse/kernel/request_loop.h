// RequestLoop: which thread of a mount takes the kernel's next request (doc/design/filesystem.md).
//
// Waking a thread costs more than most requests do. So a thread that has a turn goes from one brief
// request to the next, and polls for a moment where there is none; while one polls, or all turns
// are taken, the kernel wakes nobody. Before a long request a thread gives its turn up, and it
// loses it where a brief one turns out long.
//
// Owned by the FuseMount; thread-safe.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>

#include "kvcore/base/status.h"
#include "kvcore/env/posix/unique_fd.h"

namespace kvfs::fs {

struct RequestLoopOptions {
  // Threads that serve brief requests at the same time. 1 .. 256.
  uint32_t turns = 1;
  // So many more while several callers ask. 0 .. 256.
  uint32_t company_turns = 0;
  // How long a thread looks for the next request before it sleeps. 0 .. 1,000.
  uint32_t poll_micros = 0;
  // Turns end when no request was taken for so long, or up to twice that. 1 .. 60,000,000.
  uint32_t stall_micros = 2'000;
};

class RequestLoop {
 public:
  enum class Found : uint8_t { kNothing, kBrief, kLong, kEnd };
  // Of one thread.
  struct Worker {
    std::function<Found()> read;        // from the device, without blocking
    std::function<void()> serve;        // what was read last
    std::function<bool()> may_poll;     // no other work of the mount needs the processor
    std::function<bool()> has_company;  // several callers have asked lately; must not wait
  };

  // `device` is borrowed, and made non-blocking. `ended_fd`, borrowed too, ends all sleeping for
  // good by becoming readable. kIoError: out of descriptors.
  static Result<std::unique_ptr<RequestLoop>> Create(const RequestLoopOptions& options, int device,
                                                     int ended_fd);

  // Serves on the calling thread until the end is read, or said by `ended_fd`.
  void Run(const Worker& worker);

 private:
  using Turn = uint64_t;  // the count of stalls when it was taken: it is over with the next

  RequestLoop(const RequestLoopOptions& options, int device);

  bool Sleep();  // until there may be a request; false: ended
  // Serves brief requests; what came after them. kNothing also where no turn is free.
  Found ServeTurn(const Worker& worker);
  Found Poll(const Worker& worker, Turn turn, std::unique_lock<std::mutex>* lock);
  // These four and Poll: REQUIRES mutex_.
  bool IsTurnFree() const;
  void CheckForStall();
  void StartTimer();
  void UpdateWaking();

  const RequestLoopOptions options_;
  const int device_;
  const env::posix::UniqueFd epoll_fd_;
  const env::posix::UniqueFd timer_fd_;

  std::mutex mutex_;  // guards the rest; not held while a worker is called
  uint32_t turns_taken_ = 0;
  uint64_t stalls_ = 0;
  bool has_company_ = false;
  bool is_polling_ = false;
  bool is_waking_ = true;  // the next request wakes a thread
  bool is_timer_running_ = false;
  bool has_moved_ = false;   // since the timer was started
  uint32_t skips_left_ = 0;  // polls to leave out, as the last ones were in vain
  uint32_t next_skips_ = 0;  // how many after the next that is
};

}  // namespace kvfs::fs
