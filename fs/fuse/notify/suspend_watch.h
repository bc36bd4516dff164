// SuspendWatch: logs which call has made a suspend fail (doc/design/local-first.md).
//
// The kernel cannot freeze a thread that waits for a FUSE reply, and freezes the daemon without
// notice. The daemon can therefore only name the cause afterwards. Thread-safe.
#pragma once

#include <cstdint>
#include <functional>
#include <future>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

namespace kvfs::fs {

class SuspendWatch {
 public:
  struct Mark {
    std::optional<uint64_t> failures;  // nullopt if the kernel does not count them
    int64_t micros = 0;
  };

  // `warn` may be empty.
  explicit SuspendWatch(std::function<void(const std::string&)> warn) : warn_(std::move(warn)) {}

  // Call it when a call begins to wait for the daemon.
  static Mark Begin();
  // Call it when that call has ended. Logs `cause` if the kernel has failed to freeze meanwhile.
  void End(const Mark& mark, std::string cause);

 private:
  // Returns whether there was a failure to report.
  bool Report(const Mark& mark, const std::string& cause) const;

  const std::function<void(const std::string&)> warn_;
  std::mutex mutex_;              // guards the next
  std::future<void> late_check_;  // last, because its destructor waits for it
};

}  // namespace kvfs::fs
