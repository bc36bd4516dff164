// EchoCaller: makes the system calls of echoes (fs/mount/events/echo.h). echo_ops.cc answers them.
// Owned by the FuseMount. Thread-safe. Call Stop() while requests are still served.
#pragma once

#include <sys/types.h>
#include <array>
#include <atomic>
#include <memory>
#include <mutex>
#include <string>
#include "fs/fuse/notify/keyed_workers.h"
#include "fs/fuse/notify/suspend_watch.h"
#include "fs/mount/events/echo.h"

namespace kvfs::fs {

// One attempt at an echo, shared by the calling thread and the handlers of its requests.
struct EchoRun {
  Echo echo;
  Ino first_phantom = 0;  // one number for each name
  // The directory in which a handler has last seen the thread look up the probe name. Until then,
  // the thread's id may belong to a stranger in another pid namespace.
  std::atomic<Ino> proven_directory{0};
  std::array<std::atomic<bool>, 2> was_shown{};
};

class EchoCaller final : public EchoSink {
 public:
  // Is never listed, and never reaches the store.
  static const std::string& ProbeName();

  EchoCaller(int device, std::string mountpoint, std::function<void(const std::string&)> warn = {})
      : device_(device), mountpoint_(std::move(mountpoint)), suspend_watch_(std::move(warn)) {}

  // Fails with ESRCH if the mount does not recognise the daemon's calls. Blocks while it serves
  // them.
  Errno Probe();
  void Raise(Echo echo, std::function<void(Errno)> done) override;
  void Stop() { worker_.Stop(); }

  // Returns the echo that the thread is making, or null.
  std::shared_ptr<EchoRun> RunOf(pid_t thread);

 private:
  Errno Attempt(const Echo& echo);
  Errno CallIn(std::array<int, 2> directories, const std::shared_ptr<EchoRun>& run);

  const int device_;
  const std::string mountpoint_;
  SuspendWatch suspend_watch_;
  uint64_t attempts_ = 0;  // they never overlap
  std::atomic<pid_t> thread_{0};
  std::mutex mutex_;  // guards the next
  std::shared_ptr<EchoRun> run_;
  KeyedWorkers worker_{1};  // last, so that its thread ends first
};

}  // namespace kvfs::fs
