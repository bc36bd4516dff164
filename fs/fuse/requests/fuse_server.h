// FuseServer: turns the kernel's requests into calls of a Vfs, and its answers back.
//
// Owned by the FuseMount; the userdata of the libfuse session, so that the table of
// operations can be plain functions. Thread-safe. Every request starts a detached
// coroutine that holds a Request; where the Vfs answers inline, the reply is written
// on the thread that read the request.
#pragma once

#include <atomic>

#include "fs/fuse/caller/caller_steps.h"
#include "fs/fuse/kernel/fuse_options.h"
#include "fs/fuse/kernel/libfuse.h"
#include "fs/fuse/kernel/node_ids.h"
#include "fs/fuse/kernel/operation_meters.h"
#include "fs/fuse/notify/suspend_watch.h"
#include "fs/fuse/requests/fuse_request.h"
#include "fs/fuse/requests/path_retries.h"
#include "fs/mount/vfs.h"
#include "fs/local/local_numbers.h"

namespace kvfs::fs {

class EchoCaller;
class InterruptMonitor;

// No other mount changes machine-local files, so the kernel may keep what it knows of them.
inline constexpr double kLocalSeconds = 86'400;
// For names and attributes whose changes the mount may not hear of.
inline constexpr double kUnreportedSeconds = 1;

class FuseServer {
 public:
  FuseServer(const FuseOptions& options, Vfs* vfs)
      : options_(options),
        vfs_(vfs),
        operations_(options.slow_micros, options.request_numbers, options.tell_ended) {}

  static FuseServer* Of(fuse_req_t req) { return static_cast<FuseServer*>(fuse_req_userdata(req)); }

  Vfs& vfs() { return *vfs_; }
  const FuseOptions& options() const { return options_; }
  const IdMap& ids() const { return options_.ids; }
  NodeIds& node_ids() { return node_ids_; }
  InFlight& in_flight() { return in_flight_; }
  OperationMeters& operations() { return operations_; }
  // Null on a standalone mount. Set once, before anything is served.
  InterruptMonitor* interrupts() { return interrupts_; }
  void SetInterrupts(InterruptMonitor* interrupts) { interrupts_ = interrupts; }
  // The same, with FuseOptions::raises_events.
  EchoCaller* echoes() { return echoes_; }
  void SetEchoes(EchoCaller* echoes) { echoes_ = echoes; }
  CallerSteps& steps() { return steps_; }
  PathRetries& path_retries() { return path_retries_; }
  SuspendWatch& suspend_watch() { return suspend_watch_; }

  // Set once, before anything is served.
  void SetSession(fuse_session* session) { session_ = session; }
  // Has the kernel ask for the inode's attributes before it uses them again. The one notification
  // that may be sent while a request about the inode is being served.
  void InvalidateAttributes(Ino ino) {
    (void)fuse_lowlevel_notify_inval_inode(session_, node_ids_.IdOf(ino), -1, 0);  // may be unknown
  }

  // FUSE_* bits to be added to the answer to INIT; set by the init operation.
  std::atomic<uint32_t>& init_flags() { return init_flags_; }
  // True until the answer to INIT has passed.
  std::atomic<bool>& awaiting_init() { return awaiting_init_; }

  // How long the kernel may keep attributes. Not at all those that change when buffered bytes are
  // published, for it is not told of that. Of those it keeps it knows itself when a write makes
  // them old.
  double AttrSeconds(const Attr& attr) const {
    return attr.is_settled ? Seconds(attr.ino, options_.attr_seconds, kUnreportedSeconds) : 0;
  }
  // As a name in the directory `parent`.
  fuse_entry_param EntryOf(const Attr& attr, Ino parent) const;
  fuse_entry_param NegativeEntry(Ino parent) const;

  // Whether the kernel opens directories by itself once OPENDIR is refused. Set by init.
  std::atomic<bool>& can_skip_opendir() { return can_skip_opendir_; }

 private:
  double Seconds(Ino ino, double configured, double unreported) const {
    if (IsLocalIno(ino)) {
      return kLocalSeconds;
    }
    return options_.keeps_until_told && !vfs_->ReportsAllChanges() ? unreported : configured;
  }

  const FuseOptions options_;
  Vfs* const vfs_;
  fuse_session* session_ = nullptr;
  NodeIds node_ids_;
  InFlight in_flight_;
  InterruptMonitor* interrupts_ = nullptr;
  EchoCaller* echoes_ = nullptr;
  OperationMeters operations_;
  CallerSteps steps_;
  PathRetries path_retries_;
  SuspendWatch suspend_watch_{options_.warn};
  std::atomic<uint32_t> init_flags_{0};
  std::atomic<bool> awaiting_init_{true};
  std::atomic<bool> can_skip_opendir_{false};
};

// The operations, by what they work on. Each fills in its part of the table.
void AddNameOps(fuse_lowlevel_ops* ops);       // lookup, create names, remove, rename
void AddAttrOps(fuse_lowlevel_ops* ops);       // attributes, extended attributes, statfs
void AddFileOps(fuse_lowlevel_ops* ops);       // open files
void AddLockOps(fuse_lowlevel_ops* ops);       // flock, fcntl
void AddDirectoryOps(fuse_lowlevel_ops* ops);  // open directories
void AddSessionOps(fuse_lowlevel_ops* ops);    // init
void AddEchoOps(fuse_lowlevel_ops* ops);       // wraps some of those

}  // namespace kvfs::fs
