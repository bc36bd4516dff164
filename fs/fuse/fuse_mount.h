// FuseMount: a Vfs made visible at a directory, with the threads that serve it.
//
// Owned by the composition root; the Vfs must be started before Start and outlive
// the mount. Create, Start, then Stop exactly once (also if Start failed), from one
// thread; the rest is thread-safe. The calls end only when nothing can touch the Vfs any more.
#pragma once

#include <sys/types.h>

#include <functional>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "fs/fuse/caller/caller_steps.h"
#include "fs/fuse/kernel/fuse_options.h"
#include "fs/fuse/kernel/kernel_mount.h"
#include "fs/fuse/kernel/operation_meters.h"
#include "fs/fuse/kernel/request_lengths.h"
#include "fs/fuse/kernel/request_loop.h"
#include "fs/fuse/notify/echo_caller.h"
#include "fs/fuse/notify/notifier.h"
#include "fs/mount/vfs.h"
#include "kvcore/base/status.h"

struct fuse_session;

namespace kvfs::fs {

class FuseServer;
class InterruptMonitor;

class FuseMount {
 public:
  // For a mount at `mountpoint` (an absolute path). Without a KernelMount libfuse mounts there at
  // once, though nothing answers before Start. Errors are worded for the person who asked for the
  // mount.
  static Result<std::unique_ptr<FuseMount>> Create(const FuseOptions& options, Vfs* vfs,
                                                   const std::string& mountpoint,
                                                   std::unique_ptr<KernelMount> kernel_mount);
  ~FuseMount();  // REQUIRES: not started, or stopped

  // Serves, and returns once the mount answers and is seen at its place.
  Status Start();
  // Of the mount, as /proc/self/mountinfo has it; known after Start.
  dev_t device_number() const { return device_number_; }
  // Why the events that the options ask for are off, or empty; known after Start.
  const std::string& events_error() const { return events_error_; }

  // Readable once the kernel has ended the connection (umount, or abort).
  int ended_fd() const { return ended_fd_; }

  // Waits until no request is queued or being served. Returns false if there is no such moment
  // within `deadline_micros`. Call it after syncfs(2), which on FUSE only starts the writes.
  bool AwaitIdle(int64_t deadline_micros) const;

  // Ends the threads, lets the requests under way finish, unmounts (lazily, if still mounted).
  // kBusy if requests are still under way after `deadline_micros`: nothing was torn down then, and
  // the process can only exit. Calls `while_waiting` repeatedly as long as it waits for requests.
  Status Stop(int64_t deadline_micros, const std::function<void()>& while_waiting = [] {});

  CallerSteps& steps() const;

  // Requests being served now.
  int64_t InFlightCount() const;
  // What was asked and how long it took; and what is being served now, the longest first.
  OperationMeters& operations();
  const OperationMeters& operations() const;
  std::vector<OperationMeters::Operation> RunningOperations() const;

 private:
  FuseMount(std::unique_ptr<FuseServer> server, fuse_session* session, int ended_fd,
            std::string mountpoint, std::unique_ptr<KernelMount> kernel_mount);

  void StartInterruptMonitor();
  void StartEvents();
  Status Appear();
  void TakeAway();
  void Serve();
  void EndServing();
  void EndThreads();

  const std::unique_ptr<FuseServer> server_;
  std::unique_ptr<Notifier> notifier_;  // null unless others change the tree
  std::unique_ptr<InterruptMonitor> interrupts_;  // null on a standalone mount
  std::unique_ptr<EchoCaller> echoes_;
  std::string events_error_;
  fuse_session* session_;
  const int ended_fd_;
  const std::string mountpoint_;
  const std::unique_ptr<KernelMount> kernel_mount_;  // null: libfuse mounted
  dev_t device_number_ = 0;
  std::unique_ptr<RequestLoop> loop_;
  RequestLengths lengths_;
  std::vector<std::thread> threads_;
};

}  // namespace kvfs::fs
