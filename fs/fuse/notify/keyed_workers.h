// KeyedWorkers: runs jobs that may block, in order per key and independently across keys.
//
// A thread is started whenever a job is ready and all threads are busy, so a blocked job delays
// only later jobs of its key until `max_threads` are blocked at once. Thread-safe.
#pragma once

#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <mutex>
#include <thread>
#include <unordered_map>
#include <vector>

namespace kvfs::fs {

class KeyedWorkers {
 public:
  using Job = std::function<void()>;

  explicit KeyedWorkers(size_t max_threads) : max_threads_(max_threads) {}
  ~KeyedWorkers() { Stop(); }

  // Returns false, and does not run the job, once Stop has been called.
  bool Post(uint64_t key, Job job);
  // Runs the jobs that were posted and joins the threads. Not to be called by two threads at once.
  void Stop();

 private:
  void Run();
  // Wakes or starts a thread if a key is ready. REQUIRES: mutex_ held.
  void EnsureWorker();

  const size_t max_threads_;
  std::mutex mutex_;  // guards the fields below
  std::condition_variable changed_;
  // Has an entry for each key that is in ready_ or whose job is running, never both.
  std::unordered_map<uint64_t, std::deque<Job>> jobs_;
  std::deque<uint64_t> ready_;
  std::vector<std::thread> threads_;
  size_t busy_ = 0;
  bool stopping_ = false;
};

}  // namespace kvfs::fs
