// SlowLog: lines of the log about single operations that took long. Where a whole disk stands
// still, the first are written, and how many more there were.
//
// Owned by the composition root. Thread-safe.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "kvcore/base/status.h"
#include "kvcore/env/env.h"
#include "tools/common/log/log_format.h"
#include "tools/observe/process_admin.h"

namespace kvfs::tools {

class SlowLog {
 public:
  static constexpr int64_t kDefaultMillis = 1000;
  static constexpr int64_t kMostMillis = 3'600'000;
  static constexpr uint32_t kLines = 20;  // in each
  static constexpr int64_t kPeriodMicros = 10'000'000;

  // What takes `millis` is slow; 0: nothing is.
  SlowLog(int64_t millis, const env::Env& env);
  ~SlowLog();

  bool IsSlow(int64_t micros) const {
    const int64_t bound = bound_micros_.load(std::memory_order_relaxed);
    return bound != 0 && micros >= bound;
  }
  // A line about what was done for a request (env::RequestScope); `fields` as of LogWith.
  void Write(uint64_t request, const std::string& text, const LogFields& fields);

  // `slow_log_millis` of `kvfs-admin config`.
  ProcessAdmin::Setting Setting();

 private:
  class Lines;

  std::atomic<int64_t> bound_micros_;
  const std::shared_ptr<Lines> lines_;  // its timer may outlive this
};

// kInvalidArgument: no number, or out of bounds.
Result<int64_t> ParseSlowMillis(std::string_view text);

}  // namespace kvfs::tools
