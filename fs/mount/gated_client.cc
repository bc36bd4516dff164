#include "fs/mount/gated_client.h"

namespace kvfs::fs {

Task<void> GatedClient::Close() {
  closed_by_ = co_await closing_.Lock();
  Turn quiet(scheduler_);
  {
    std::lock_guard lock(mutex_);
    is_closed_ = true;
    if (under_way_ == 0) {
      co_return;
    }
    to_be_quiet_.push_back(quiet);
  }
  (void)co_await quiet.Get();
}

void GatedClient::Open() {
  std::vector<Turn> waiting;
  {
    std::lock_guard lock(mutex_);
    is_closed_ = false;
    std::swap(waiting, to_go_on_);
  }
  for (const Turn& turn : waiting) {
    turn.Set(true);
  }
  closed_by_.Release();
}

// Whether the caller may go on; else `turn` is when he may ask again.
bool GatedClient::Enter(std::optional<Turn>* turn) {
  std::lock_guard lock(mutex_);
  if (!is_closed_) {
    ++under_way_;
    return true;
  }
  to_go_on_.push_back(turn->emplace(scheduler_));
  return false;
}

Task<client::CommitResult> GatedClient::Submit(client::Commit commit) {
  std::optional<Turn> turn;
  while (!Enter(&turn)) {
    (void)co_await turn->Get();
  }
  client::CommitResult result = co_await base()->Submit(std::move(commit));
  std::vector<Turn> quiet;
  {
    std::lock_guard lock(mutex_);
    if (--under_way_ == 0) {
      std::swap(quiet, to_be_quiet_);
    }
  }
  for (const Turn& waiting : quiet) {
    waiting.Set(true);
  }
  co_return result;
}

}  // namespace kvfs::fs
