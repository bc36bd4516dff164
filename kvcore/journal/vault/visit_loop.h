// VisitLoop: decides when this machine visits one vault. Thread-safe. The owner awaits Stop()
// before it is destroyed.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>

#include "kvcore/journal/vault/visitor.h"

namespace kvfs::journal::vault {

class VisitLoop {
 public:
  // `on_visit` is called after each visit, and must not wait.
  VisitLoop(const Host* host, std::unique_ptr<Visitor> visitor, std::function<void()> on_visit);

  Visitor* visitor() const { return visitor_.get(); }
  void Start();
  // Ends the visit that is under way. The storage stays suspended.
  Task<void> Stop();
  void SetPaused(bool is_paused);
  // Has a visit begin soon. Describe() tells when it has ended.
  void Request(Depth depth);

  // Returns why the last visit has failed, if it has.
  Status failure() const;
  admin::VaultStatus Describe() const;

 private:
  Task<void> Run();
  // Returns false if the loop is stopping.
  Task<bool> AwaitTurn();
  Task<void> VisitOnce();
  bool IsUrgent() const;
  bool HasNews() const;
  int64_t PollMicros() const;

  const Shared shared_;
  const std::unique_ptr<Visitor> visitor_;
  const std::function<void()> on_visit_;
  env::TaskSet tasks_;
  env::Signal urged_;  // spares a pause the many notifications of Shared::changed
  std::atomic<bool> is_stopping_{false};
  std::atomic<bool> is_paused_{false};

  // Only the loop's task uses these.
  Frontier examined_;  // the durable records at the start of the last visit
  std::shared_ptr<const MemberSet> members_;
  int64_t ended_micros_ = 0;
  int64_t listed_micros_ = 0;
  int64_t gather_micros_ = 0;
  int64_t retry_micros_ = 0;  // 0 after a success

  mutable std::mutex mutex_;  // guards the rest
  uint64_t requested_ = 1;    // the first visit
  uint64_t served_ = 0;
  Depth requested_depth_ = Depth::kList;
  Status failure_;
};

}  // namespace kvfs::journal::vault
