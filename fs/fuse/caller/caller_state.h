// CallerState: whether the thread behind a request is being told to end.
//
// FUSE_INTERRUPT does not name the signal, and the kernel sends it only for the first one, so the
// daemon reads the thread's pending signals from /proc.
#pragma once

#include <cstdint>
#include <string_view>

namespace kvfs::fs {

enum class CallerState : uint8_t {
  kUnknown,      // gone, or not visible in this process's /proc
  kUndisturbed,  // no signal is pending, or only ones that the program survives
  kAskedToEnd,   // SIGINT, SIGQUIT or SIGTERM waits for the program's handler
  kDying,        // a fatal signal is pending or was delivered; nobody will see the reply
};

CallerState ReadCallerState(uint32_t tid);

// Whether the thread is blocked in a system call that reads a file. False in a page fault, where an
// error would become SIGBUS, and if /proc does not tell.
bool IsInReadCall(uint32_t tid);

// Interprets the text of /proc/TID/status.
CallerState ParseSignalStatus(std::string_view status);
// Whether the text of /proc/TID/stat shows a process that exits because of a signal.
bool ParseKilledBySignal(std::string_view stat);

}  // namespace kvfs::fs
