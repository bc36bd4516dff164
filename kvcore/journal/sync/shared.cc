#include "kvcore/journal/sync/shared.h"

#include <atomic>

namespace kvfs::journal {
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

Task<bool> Shared::Sleep(int64_t micros) const {
  const std::function<bool()> never = [] { return false; };
  (void)co_await changed->Await(never, micros);
  co_return !is_closing();
}

Task<void> Shared::AwaitEvent(int64_t micros) const {
  const std::function<bool()> is_active = [this] { return !is_idle(); };
  (void)co_await changed->Await(is_active, micros);
}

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

Status NoMajorityError() {
  return {Code::kUnavailable, "a majority of the nodes is unreachable", Reason::kNoMajority};
}

}  // namespace kvfs::journal
