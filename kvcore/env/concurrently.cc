#include "kvcore/env/concurrently.h"

#include <atomic>
#include <vector>

namespace kvfs::env {
namespace {

Task<Status> RunWorker(size_t count, std::atomic<size_t>* next,
                       const std::function<Task<Status>(size_t)>* work) {
  for (size_t i = (*next)++; i < count; i = (*next)++) {
    Status done = co_await (*work)(i);
    if (!done.ok()) {
      *next = count;
      co_return done;
    }
  }
  co_return Status::Ok();
}

}  // namespace

Task<Status> ForEachConcurrently(size_t count, size_t width,
                                 std::function<Task<Status>(size_t)> work) {
  std::atomic<size_t> next{0};
  std::vector<Task<Status>> workers;
  while (workers.size() < width && next < count) {
    workers.push_back(RunWorker(count, &next, &work));
  }
  Status first;
  for (Task<Status>& worker : workers) {
    Status done = co_await worker;
    if (first.ok()) {
      first = std::move(done);
    }
  }
  co_return first;
}

}  // namespace kvfs::env
