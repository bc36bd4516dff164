#include "fs/fuse/notify/suspend_watch.h"

#include <chrono>
#include <fstream>
#include <thread>

#include "fs/fuse/kernel/steady_clock.h"

namespace kvfs::fs {
namespace {

std::optional<uint64_t> FailedFreezes() {
  std::ifstream file("/sys/power/suspend_stats/failed_freeze");
  uint64_t count = 0;
  return file >> count ? std::optional(count) : std::nullopt;
}

}  // namespace

SuspendWatch::Mark SuspendWatch::Begin() { return {FailedFreezes(), NowMicros()}; }

bool SuspendWatch::Report(const Mark& mark, const std::string& cause) const {
  if (FailedFreezes() <= mark.failures) {
    return false;
  }
  warn_("suspend failed, because the kernel cannot freeze a call that waits for this mount: " +
        cause);
  return true;
}

void SuspendWatch::End(const Mark& mark, std::string cause) {
  // The kernel tries to freeze for 20 s by default. It thaws the daemon just before it counts the
  // failure, so a long call gets a second look.
  constexpr int64_t kLongCallMicros = 1'000'000;
  static constexpr std::chrono::milliseconds kCountingTime{250};
  if (!warn_ || !mark.failures.has_value() || Report(mark, cause) ||
      NowMicros() - mark.micros < kLongCallMicros) {
    return;
  }
  const std::lock_guard lock(mutex_);
  if (!late_check_.valid() ||
      late_check_.wait_for(std::chrono::seconds(0)) == std::future_status::ready) {
    late_check_ = std::async(std::launch::async, [this, mark, cause = std::move(cause)] {
      std::this_thread::sleep_for(kCountingTime);
      Report(mark, cause);
    });
  }
}

}  // namespace kvfs::fs
