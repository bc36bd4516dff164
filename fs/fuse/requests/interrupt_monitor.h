// InterruptMonitor: frees a program that is killed while it waits for a shared mount
// (doc/design/filesystem.md).
//
// It sits between the FUSE device and libfuse. Its thread sends the early error reply; the
// handler's own reply later fails with ENOENT, as for any request that the kernel has given up, and
// the handler takes back the handles and lookup counts in it.
//
// Owned by the FuseMount. Thread-safe. Start and Stop once, from one thread.
#pragma once

#include <atomic>
#include <condition_variable>
#include <functional>
#include <mutex>
#include <thread>
#include <utility>

#include "fs/fuse/requests/pending_requests.h"
#include "fs/mount/coherence/kernel_cache.h"

namespace kvfs::fs {

class InterruptMonitor {
 public:
  struct Parts {
    KernelCache* kernel = nullptr;                          // borrowed
    std::function<void(uint64_t unique, int error)> reply;  // writes to the device directly
    std::function<void(Bytes request)> serve;               // runs a request that was held
  };

  explicit InterruptMonitor(Parts parts) : parts_(std::move(parts)) {}
  ~InterruptMonitor();

  void Start();
  // Requests that are still held never run.
  void Stop();

  // Call with each request read, inside its env::RequestScope. Returns false if the request must
  // not run now; the monitor then passes it to `serve` later.
  bool Admit(ByteView request);
  // Call before each reply. Returns false if the request was abandoned and the reply must not be
  // sent.
  bool PassReply(uint64_t unique);
  // Returns whether the kernel may still have pages that an abandoned request has made stale.
  bool IsDroppingPages();
  // Guarantees that the reply to the request with this env::RequestScope number reaches its caller.
  // Returns false if it is too late for that.
  bool Claim(uint64_t request_number);

 private:
  void Run();
  void CheckCaller(const PendingRequests::Check& check);
  // Invalidates what the kernel would have updated from the reply. REQUIRES: mutex_ held.
  void Invalidate(const RequestSummary& request);

  const Parts parts_;
  std::atomic<int> page_drops_{0};  // requested by Invalidate and not yet done
  std::mutex mutex_;                // guards the rest; not held during `reply` and `serve`
  std::condition_variable changed_;
  PendingRequests pending_;
  bool stopping_ = false;
  std::thread thread_;
};

}  // namespace kvfs::fs
