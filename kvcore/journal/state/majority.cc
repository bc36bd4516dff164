#include "kvcore/journal/state/majority.h"

namespace kvfs::journal {

Task<Status> WithMajority(const Shared* shared, int64_t deadline, const Attempt& attempt) {
  constexpr int64_t kAwaitMajorityMicros = 5'000'000;  // covers a restart of a member
  constexpr int64_t kRetryMicros = 50'000;
  env::Wake(shared->jobs);
  const std::function<bool()> reaches = [shared] {
    return shared->mode() == Mode::kRemote || shared->progress->ReachesMajority();
  };
  while (true) {
    const bool has_majority = co_await shared->changed->Await(reaches, kAwaitMajorityMicros);
    if (!has_majority) {
      co_return NoMajorityError();
    }
    Status status = co_await attempt();
    if (status.code() != Code::kUnavailable || shared->Now() >= deadline || shared->is_closing()) {
      co_return status;
    }
    co_await env::SleepFor(shared->scheduler, kRetryMicros);
  }
}

Task<bool> IsDueToCut(const Shared* shared, Status outcome) {
  constexpr int64_t kNoticeMicros = 500'000;  // the stream finds the cut a moment later
  const std::function<bool()> is_cut = [shared] { return !shared->progress->ReachesMajority(); };
  if (!env::IsUnanswered(outcome)) {
    co_return !outcome.ok() && is_cut();
  }
  co_return co_await shared->changed->Await(is_cut, kNoticeMicros);
}

}  // namespace kvfs::journal
