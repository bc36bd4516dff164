#include "fs/fuse/requests/interrupt_monitor.h"

#include <linux/fuse.h>
#include <pthread.h>
#include <signal.h>

#include <cassert>
#include <chrono>

#include "fs/fuse/kernel/steady_clock.h"
#include "kvcore/env/request_scope.h"

namespace kvfs::fs {
namespace {

using std::chrono::microseconds;
using std::chrono::steady_clock;

}  // namespace

InterruptMonitor::~InterruptMonitor() { assert(!thread_.joinable()); }

void InterruptMonitor::Start() {
  thread_ = std::thread([this] { Run(); });
}

void InterruptMonitor::Stop() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  changed_.notify_one();
  thread_.join();
}

bool InterruptMonitor::Admit(ByteView request) {
  const auto interrupted = InterruptedRequest(request);
  auto summary = Summarize(request);
  const int64_t now = NowMicros();
  const std::lock_guard lock(mutex_);
  const int64_t next_check = pending_.next_check_micros();
  bool may_run = true;
  if (interrupted) {
    pending_.Interrupt(*interrupted, now);  // libfuse gets it too, and ends waits for locks
  } else if (summary) {
    may_run = pending_.Admit(std::move(*summary), request, env::RequestScope::Current(), now);
  }
  if (pending_.next_check_micros() < next_check) {
    changed_.notify_one();
  }
  return may_run;
}

bool InterruptMonitor::IsDroppingPages() {
  const std::lock_guard lock(mutex_);  // waits for a PassReply that is about to drop some
  return page_drops_ != 0;
}

bool InterruptMonitor::PassReply(uint64_t unique) {
  const std::lock_guard lock(mutex_);
  const auto abandoned = pending_.Finish(unique);
  if (abandoned) {
    Invalidate(*abandoned);
    changed_.notify_one();  // held requests may run
  }
  return !abandoned;
}

bool InterruptMonitor::Claim(uint64_t request_number) {
  const std::lock_guard lock(mutex_);
  return pending_.Claim(request_number);
}

void InterruptMonitor::Invalidate(const RequestSummary& request) {
  if (request.pages_of != 0) {
    ++page_drops_;
    parts_.kernel->ForgetPages(request.pages_of, [this] { --page_drops_; });
  }
  if (request.kind == RequestKind::kQuery || request.kind == RequestKind::kLock) {
    return;
  }
  parts_.kernel->ForgetAttributes(request.ino);
  parts_.kernel->ForgetAttributes(request.other_ino);
  for (const auto& [directory, name] : request.names) {
    parts_.kernel->ForgetName(directory, name);
  }
}

void InterruptMonitor::CheckCaller(const PendingRequests::Check& check) {
  const CallerState caller = ReadCallerState(check.tid);
  if (caller == CallerState::kAskedToEnd && check.opcode == FUSE_READ && !IsInReadCall(check.tid)) {
    return;
  }
  std::unique_lock lock(mutex_);
  const auto abandoned = pending_.Judge(check.unique, caller, NowMicros());
  if (!abandoned) {
    return;
  }
  if (abandoned->dropped && abandoned->dropped->opcode == FUSE_WRITE) {
    Invalidate(*abandoned->dropped);  // the kernel copied the bytes into its pages beforehand
  }
  lock.unlock();
  parts_.reply(check.unique, abandoned->error);
}

void InterruptMonitor::Run() {
  pthread_setname_np(pthread_self(), "fuse interrupt");
  sigset_t signals;
  sigfillset(&signals);  // the main thread handles signals
  pthread_sigmask(SIG_SETMASK, &signals, nullptr);

  std::unique_lock lock(mutex_);
  while (!stopping_) {
    if (const auto due = pending_.TakeDueChecks(NowMicros()); !due.empty()) {
      lock.unlock();
      for (const PendingRequests::Check& check : due) {
        CheckCaller(check);
      }
      lock.lock();
    }
    if (auto request = pending_.TakeRunnable()) {
      lock.unlock();
      parts_.serve(std::move(*request));
      lock.lock();
    } else if (const int64_t next = pending_.next_check_micros(); next != PendingRequests::kNever) {
      changed_.wait_until(lock, steady_clock::time_point(microseconds(next)));
    } else if (!stopping_) {
      changed_.wait(lock);
    }
  }
}

}  // namespace kvfs::fs
