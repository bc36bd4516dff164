#include "fs/fuse/kernel/request_loop.h"

#include <fcntl.h>
#include <sys/epoll.h>
#include <sys/timerfd.h>

#include <algorithm>
#include <cassert>
#include <cerrno>
#include <chrono>
#include <cstring>
#include <string>
#include <utility>

#include "fs/fuse/kernel/steady_clock.h"
#include "kvcore/base/thread_cache.h"

namespace kvfs::fs {
namespace {

// Where requests come seldom, or the program needs this very processor to make the next, one in so
// many is still followed by a poll, which finds out when that has changed.
constexpr uint32_t kMostSkips = 63;

bool Watch(int epoll_fd, int operation, int fd, uint32_t events) {
  epoll_event event{.events = events, .data = {.fd = fd}};
  return epoll_ctl(epoll_fd, operation, fd, &event) == 0;
}

}  // namespace

RequestLoop::RequestLoop(const RequestLoopOptions& options, int device)
    : options_(options),
      device_(device),
      epoll_fd_(epoll_create1(EPOLL_CLOEXEC)),
      timer_fd_(timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC)) {}

Result<std::unique_ptr<RequestLoop>> RequestLoop::Create(const RequestLoopOptions& options,
                                                         int device, int ended_fd) {
  assert(options.turns > 0 && options.stall_micros > 0);
  std::unique_ptr<RequestLoop> loop(new RequestLoop(options, device));
  if (!loop->epoll_fd_.valid() || !loop->timer_fd_.valid() ||
      fcntl(device, F_SETFL, fcntl(device, F_GETFL) | O_NONBLOCK) != 0 ||
      !Watch(loop->epoll_fd_.get(), EPOLL_CTL_ADD, device, EPOLLIN | EPOLLONESHOT) ||
      !Watch(loop->epoll_fd_.get(), EPOLL_CTL_ADD, loop->timer_fd_.get(), EPOLLIN | EPOLLET) ||
      !Watch(loop->epoll_fd_.get(), EPOLL_CTL_ADD, ended_fd, EPOLLIN)) {
    return Status::IoError(std::string("cannot wait for the kernel's requests: ") +
                           std::strerror(errno));
  }
  return loop;
}

void RequestLoop::Run(const Worker& worker) {
  for (Found found = ServeTurn(worker); found != Found::kEnd; found = ServeTurn(worker)) {
    if (found == Found::kLong) {
      worker.serve();
    } else if (!Sleep()) {
      return;
    }
  }
}

bool RequestLoop::Sleep() {
  ThreadCacheWatch cache;
  cache.NoteWork(NowMicros());
  while (true) {
    epoll_event event{};
    if (epoll_wait(epoll_fd_.get(), &event, 1, cache.PrepareSleep(NowMicros())) != 1) {
      continue;  // the time is over, or the process was stopped and goes on
    }
    const std::lock_guard lock(mutex_);
    if (event.data.fd != timer_fd_.get()) {
      is_waking_ = false;  // EPOLLONESHOT
      return event.data.fd == device_;
    }
    CheckForStall();
  }
}

RequestLoop::Found RequestLoop::ServeTurn(const Worker& worker) {
  std::unique_lock lock(mutex_);
  if (!IsTurnFree()) {
    return Found::kNothing;
  }
  ++turns_taken_;
  const Turn turn = stalls_;
  Found found = Found::kBrief;
  while (found == Found::kBrief && turn == stalls_) {
    has_moved_ = true;
    lock.unlock();
    found = worker.read();
    const bool polls = found == Found::kNothing && options_.poll_micros > 0 && worker.may_poll();
    lock.lock();
    if (polls) {
      found = Poll(worker, turn, &lock);
    }
    if (found == Found::kBrief) {
      has_company_ = worker.has_company();
      UpdateWaking();
      lock.unlock();
      worker.serve();
      lock.lock();
    }
  }
  turns_taken_ -= turn == stalls_ ? 1 : 0;
  UpdateWaking();
  return found == Found::kBrief ? Found::kNothing : found;
}

RequestLoop::Found RequestLoop::Poll(const Worker& worker, Turn turn,
                                     std::unique_lock<std::mutex>* lock) {
  if (is_polling_ || turn != stalls_) {
    return Found::kNothing;
  }
  if (skips_left_ > 0) {
    --skips_left_;
    return Found::kNothing;
  }
  is_polling_ = true;
  UpdateWaking();
  lock->unlock();
  const auto until =
      std::chrono::steady_clock::now() + std::chrono::microseconds(options_.poll_micros);
  Found found = Found::kNothing;
  while (found == Found::kNothing && std::chrono::steady_clock::now() < until) {
    found = worker.read();
  }
  lock->lock();
  if (turn == stalls_) {
    is_polling_ = false;
  }
  const bool was_in_vain = found == Found::kNothing;
  skips_left_ = was_in_vain ? next_skips_ : 0;
  next_skips_ = was_in_vain ? std::min(2 * next_skips_ + 1, kMostSkips) : 0;
  return found;
}

bool RequestLoop::IsTurnFree() const {
  return turns_taken_ < options_.turns + (has_company_ ? options_.company_turns : 0);
}

void RequestLoop::CheckForStall() {
  is_timer_running_ = false;
  if (!has_moved_) {
    ++stalls_;
    turns_taken_ = 0;
    is_polling_ = false;
  }
  UpdateWaking();
}

void RequestLoop::StartTimer() {
  constexpr int64_t kMicrosPerSecond = 1'000'000;
  const itimerspec once{.it_interval = {},
                        .it_value = {.tv_sec = options_.stall_micros / kMicrosPerSecond,
                                     .tv_nsec = options_.stall_micros % kMicrosPerSecond * 1000}};
  [[maybe_unused]] const int set = timerfd_settime(timer_fd_.get(), 0, &once, nullptr);
  assert(set == 0);
  is_timer_running_ = true;
  has_moved_ = false;
}

// Before a thread serves or sleeps: from here on a request wakes another, or the timer does.
void RequestLoop::UpdateWaking() {
  const bool wakes = !is_polling_ && IsTurnFree();
  if (std::exchange(is_waking_, wakes) != wakes) {
    [[maybe_unused]] const bool is_changed =
        Watch(epoll_fd_.get(), EPOLL_CTL_MOD, device_, (wakes ? EPOLLIN : 0u) | EPOLLONESHOT);
    assert(is_changed);
  }
  if (!wakes && !is_timer_running_) {
    StartTimer();
  }
}

}  // namespace kvfs::fs
