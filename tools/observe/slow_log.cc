#include "tools/observe/slow_log.h"

#include <charconv>
#include <mutex>
#include <utility>

#include "kvcore/base/plural.h"
#include "kvcore/env/request_scope.h"
#include "tools/common/log/log.h"

namespace kvfs::tools {
namespace {

constexpr int64_t kMicrosPerMilli = 1000;

}  // namespace

// Counts them.
class SlowLog::Lines : public std::enable_shared_from_this<Lines> {
 public:
  explicit Lines(const env::Env& env) : clock_(env.clock), scheduler_(env.scheduler) {}

  // Whether one more may be written now.
  bool Take() {
    const std::lock_guard lock(mutex_);
    const int64_t now = clock_->MonotonicMicros();
    if (written_ == 0 || now - began_micros_ >= kPeriodMicros) {
      began_micros_ = now;
      written_ = 0;
    }
    if (written_ < kLines) {
      ++written_;
      return true;
    }
    if (left_out_++ == 0) {
      scheduler_->PostAfter(began_micros_ + kPeriodMicros - now, env::Priority::kBackground,
                            [self = shared_from_this()] { self->TellLeftOut(); });
    }
    return false;
  }

  void TellLeftOut() {
    uint64_t count = 0;
    {
      const std::lock_guard lock(mutex_);
      count = std::exchange(left_out_, 0);
    }
    if (count != 0) {
      LogWith(spdlog::level::warn, "slow: " + Plural(count, "more operation") + " not logged",
              {{"left_out", count}});
    }
  }

 private:
  env::Clock* const clock_;
  env::Scheduler* const scheduler_;
  std::mutex mutex_;  // guards the rest
  int64_t began_micros_ = 0;
  uint32_t written_ = 0;  // since then
  uint64_t left_out_ = 0;
};

SlowLog::SlowLog(int64_t millis, const env::Env& env)
    : bound_micros_(millis * kMicrosPerMilli), lines_(std::make_shared<Lines>(env)) {}

SlowLog::~SlowLog() { lines_->TellLeftOut(); }

void SlowLog::Write(uint64_t request, const std::string& text, const LogFields& fields) {
  if (lines_->Take()) {
    const env::RequestScope scope(request);
    LogWith(spdlog::level::warn, "slow: " + text, fields);
  }
}

ProcessAdmin::Setting SlowLog::Setting() {
  ProcessAdmin::Setting setting;
  setting.name = "slow_log_millis";
  setting.get = [this] { return std::to_string(bound_micros_ / kMicrosPerMilli); };
  setting.set = [this](const std::string& value) {
    KVFS_ASSIGN_OR_RETURN(const int64_t millis, ParseSlowMillis(value));
    bound_micros_ = millis * kMicrosPerMilli;
    return Status::Ok();
  };
  return setting;
}

Result<int64_t> ParseSlowMillis(std::string_view text) {
  int64_t millis = -1;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), millis);
  if (error != std::errc() || end != text.data() + text.size() || millis < 0 ||
      millis > SlowLog::kMostMillis) {
    return Status::InvalidArgument("'" + std::string(text) +
                                   "' is not a valid slow-log threshold; use 1 to 3,600,000 "
                                   "milliseconds, or 0 to turn the slow log off");
  }
  return millis;
}

}  // namespace kvfs::tools
