#include "kvcore/journal/vault/visit_loop.h"

#include <algorithm>
#include <utility>

namespace kvfs::journal::vault {
namespace {

constexpr int64_t kSecondMicros = 1'000'000;
// One batch serves a burst of saves. The wait doubles while a program keeps writing.
constexpr int64_t kFirstBatchMicros = 4 * kSecondMicros;
constexpr int64_t kLongestBatchMicros = 60 * kSecondMicros;
// Between two looks for the changes of an unreachable machine, while this one is in use.
constexpr int64_t kActivePollMicros = 15 * kSecondMicros;
constexpr int64_t kListMicros = kSecondMicros * 6 * 3600;
constexpr int64_t kFirstRetryMicros = 5 * kSecondMicros;
constexpr int64_t kLongestRetryMicros = 600 * kSecondMicros;

}  // namespace

VisitLoop::VisitLoop(const Host* host, std::unique_ptr<Visitor> visitor,
                     std::function<void()> on_visit)
    : shared_(host->shared),
      visitor_(std::move(visitor)),
      on_visit_(std::move(on_visit)),
      tasks_(shared_.scheduler),
      urged_(shared_.clock, shared_.scheduler) {}

void VisitLoop::Start() {
  tasks_.Post(env::Priority::kForeground, [this] { return Run(); });
}

Task<void> VisitLoop::Stop() {
  is_stopping_ = true;
  visitor_->archive()->storage->SetSuspended(true);
  urged_.Close();
  shared_.changed->Notify();
  co_await tasks_.Drain();
}

void VisitLoop::SetPaused(bool is_paused) {
  if (is_paused_.exchange(is_paused) != is_paused && !is_stopping_) {
    visitor_->archive()->storage->SetSuspended(is_paused);
    Request(Depth::kList);
  }
}

void VisitLoop::Request(Depth depth) {
  {
    const std::lock_guard lock(mutex_);
    ++requested_;
    requested_depth_ = std::max(requested_depth_, depth);
  }
  urged_.Notify();
  shared_.changed->Notify();
}

bool VisitLoop::IsUrgent() const {
  const std::lock_guard lock(mutex_);
  return is_stopping_ || (requested_ != served_ && !is_paused_);
}

bool VisitLoop::HasNews() const {
  return !CoversAll(examined_, shared_.progress->Own(Stage::kDurable)) ||
         shared_.members->Get() != members_;
}

int64_t VisitLoop::PollMicros() const {
  const Visitor::View view = visitor_->view();
  const bool awaits_changes = std::ranges::any_of(
      view.users, [this](env::NodeId node) { return !shared_.progress->IsReachable(node); });
  if (!awaits_changes && !view.is_deferring && view.status.incomplete_files() == 0) {
    return kListMicros;
  }
  return shared_.is_idle() ? std::max(kActivePollMicros, env::BackOff(shared_.jobs))
                           : kActivePollMicros;
}

Task<bool> VisitLoop::AwaitTurn() {
  const std::function<bool()> is_urgent = [this] { return IsUrgent(); };
  const auto is_over = [this] { return is_stopping_ || shared_.is_closing(); };
  if (retry_micros_ > 0) {
    (void)co_await urged_.Await(is_urgent, retry_micros_);
  }
  while (!is_over() && !IsUrgent()) {
    if (is_paused_) {
      (void)co_await urged_.Await(is_urgent, env::kUntilWoken);
      continue;
    }
    const int64_t until_poll = ended_micros_ + PollMicros() - shared_.Now();
    if (retry_micros_ > 0 || until_poll <= 0) {
      break;
    }
    if (HasNews()) {
      const bool is_burst = shared_.Now() - ended_micros_ < kSecondMicros;
      gather_micros_ = is_burst
                           ? std::clamp(2 * gather_micros_, kFirstBatchMicros, kLongestBatchMicros)
                           : kFirstBatchMicros;
      (void)co_await urged_.Await(is_urgent, gather_micros_);
      break;
    }
    const bool was_idle = shared_.is_idle();
    const uint64_t connectivity = shared_.progress->connectivity();
    const std::function<bool()> has_changed = [&] {
      return IsUrgent() || HasNews() || (was_idle && !shared_.is_idle()) ||
             connectivity != shared_.progress->connectivity();
    };
    const bool is_woken = co_await shared_.changed->Await(has_changed, until_poll);
    if (!is_woken) {
      break;
    }
  }
  co_return !is_over();
}

Task<void> VisitLoop::VisitOnce() {
  constexpr int kMaxAttempts = 5;
  const int64_t began = shared_.Now();
  uint64_t requested = 0;
  Depth depth = Depth::kLook;
  {
    const std::lock_guard lock(mutex_);
    requested = requested_;
    depth = std::exchange(requested_depth_, Depth::kLook);
  }
  if (retry_micros_ > 0 || began - listed_micros_ >= kListMicros) {
    depth = std::max(depth, Depth::kList);
  }
  if (!CoversAll(visitor_->view().records, shared_.journal->extent().applied)) {
    depth = std::max(depth, Depth::kWrite);
  }
  Status status = Status::Busy("");
  for (int attempt = 0; status.code() == Code::kBusy && attempt < kMaxAttempts; ++attempt) {
    if (attempt > 0) {
      depth = std::max(depth, Depth::kList);
      (void)co_await urged_.Sleep(attempt * kSecondMicros / 4);
    }
    examined_ = shared_.progress->Own(Stage::kDurable);
    members_ = shared_.members->Get();
    status = co_await visitor_->Visit(depth);
  }
  ended_micros_ = shared_.Now();
  listed_micros_ = depth >= Depth::kList ? ended_micros_ : listed_micros_;
  retry_micros_ =
      status.ok() ? 0 : std::clamp(2 * retry_micros_, kFirstRetryMicros, kLongestRetryMicros);
  if (status.ok()) {  // what the visit itself has received is no news
    JoinInto(&examined_, visitor_->view().records);
  }
  {
    const std::lock_guard lock(mutex_);
    served_ = requested;
    failure_ = status;
  }
  if (!is_stopping_ && !is_paused_) {
    on_visit_();
  }
}

Task<void> VisitLoop::Run() {
  while (true) {
    const bool goes_on = co_await AwaitTurn();
    if (!goes_on) {
      co_return;
    }
    co_await VisitOnce();
  }
}

Status VisitLoop::failure() const {
  const std::lock_guard lock(mutex_);
  return failure_;
}

admin::VaultStatus VisitLoop::Describe() const {
  // The counts first, so that the view is no older than the visit that they show as served.
  admin::VaultStatus visits;
  {
    const std::lock_guard lock(mutex_);
    visits.set_requested_visits(requested_);
    visits.set_served_visits(served_);
    visits.set_problem(failure_.message());
  }
  Visitor::View view = visitor_->view();
  view.status.MergeFrom(visits);
  const uint64_t unsealed = shared_.journal->has_unsealed() ? 1 : 0;  // before it can be sealed
  view.status.set_behind_changes(unsealed +
                                 Distance(shared_.journal->extent().applied, view.records));
  view.status.set_transferred_bytes(visitor_->archive()->storage->transferred_bytes());
  return std::move(view.status);
}

}  // namespace kvfs::journal::vault
