// RequestLengths: which of the kernel's requests are worth waking another thread for, so that those
// behind them need not wait (request_loop.h). A guess: a wrong one costs time, nothing else.
//
// Owned by the FuseMount; thread-safe.
#pragma once

#include <atomic>
#include <cstdint>

#include "kvcore/base/bytes.h"

namespace kvfs::fs {

class RequestLengths {
 public:
  // Of every request, as it was read from the device.
  bool IsLong(ByteView request);
  // Whether more than one caller has asked lately.
  bool HasCompany() const;

 private:
  std::atomic<uint32_t> caller_{0};    // the thread that asked last
  std::atomic<uint64_t> in_a_row_{0};  // and how often
};

}  // namespace kvfs::fs
