#include "fs/fuse/notify/keyed_workers.h"

#include <pthread.h>
#include <signal.h>

#include <utility>

namespace kvfs::fs {

bool KeyedWorkers::Post(uint64_t key, Job job) {
  const std::lock_guard lock(mutex_);
  if (stopping_) {
    return false;
  }
  const auto [jobs, is_new] = jobs_.try_emplace(key);
  jobs->second.push_back(std::move(job));
  if (is_new) {
    ready_.push_back(key);
    EnsureWorker();
  }
  return true;
}

void KeyedWorkers::Stop() {
  std::vector<std::thread> threads;
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
    threads.swap(threads_);
  }
  changed_.notify_all();
  for (std::thread& thread : threads) {
    thread.join();
  }
}

void KeyedWorkers::EnsureWorker() {
  if (ready_.empty() || stopping_) {
    return;
  }
  if (busy_ < threads_.size()) {
    changed_.notify_one();
  } else if (threads_.size() < max_threads_) {
    threads_.emplace_back([this] { Run(); });
  }
}

void KeyedWorkers::Run() {
  pthread_setname_np(pthread_self(), "fuse notify");
  sigset_t signals;
  sigfillset(&signals);  // the main thread handles signals
  pthread_sigmask(SIG_SETMASK, &signals, nullptr);

  std::unique_lock lock(mutex_);
  while (true) {
    changed_.wait(lock, [this] { return stopping_ || !ready_.empty(); });
    if (ready_.empty()) {
      return;
    }
    const uint64_t key = ready_.front();
    ready_.pop_front();
    std::deque<Job> batch = std::exchange(jobs_[key], {});
    ++busy_;
    EnsureWorker();  // this batch may block, and other keys must not wait for it
    lock.unlock();
    for (const Job& job : batch) {
      job();
    }
    batch.clear();
    lock.lock();
    --busy_;
    if (jobs_[key].empty()) {
      jobs_.erase(key);
    } else {
      ready_.push_back(key);
    }
  }
}

}  // namespace kvfs::fs
