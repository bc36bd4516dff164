#include "fs/fuse/caller/caller_state.h"

#include <signal.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include <algorithm>
#include <array>
#include <optional>
#include <string>

#include "fs/fuse/caller/proc_file.h"

namespace kvfs::fs {
namespace {

constexpr uint64_t Bit(int signal) { return uint64_t{1} << (signal - 1); }

constexpr uint64_t kNotFatalByDefault = Bit(SIGCHLD) | Bit(SIGCONT) | Bit(SIGURG) | Bit(SIGWINCH) |
                                        Bit(SIGSTOP) | Bit(SIGTSTP) | Bit(SIGTTIN) | Bit(SIGTTOU);
// Not SIGHUP: a program that handles it usually reloads its configuration and goes on.
constexpr uint64_t kRequestsToEnd = Bit(SIGINT) | Bit(SIGQUIT) | Bit(SIGTERM);

}  // namespace

CallerState ParseSignalStatus(std::string_view status) {
  const auto of_thread = MaskField(status, "SigPnd");
  const auto of_process = MaskField(status, "ShdPnd");
  const auto blocked = MaskField(status, "SigBlk");
  const auto ignored = MaskField(status, "SigIgn");
  const auto caught = MaskField(status, "SigCgt");
  if (!of_thread || !of_process || !blocked || !ignored || !caught) {
    return CallerState::kUnknown;
  }
  const uint64_t pending = (*of_thread | *of_process) & ~*blocked & ~*ignored;
  if ((pending & ~*caught & ~kNotFatalByDefault) != 0) {
    return CallerState::kDying;
  }
  return (pending & kRequestsToEnd) != 0 ? CallerState::kAskedToEnd : CallerState::kUndisturbed;
}

bool ParseKilledBySignal(std::string_view stat) {
  constexpr int kStateField = 3;  // the first after the name, which may contain anything
  constexpr int kExitCodeField = 52;
  size_t at = stat.rfind(')');
  for (int field = kStateField; field <= kExitCodeField && at != std::string_view::npos; ++field) {
    at = stat.find(' ', at + 1);
  }
  if (at == std::string_view::npos) {
    return false;
  }
  const int code = static_cast<int>(LeadingNumber(stat.substr(at + 1), 10).value_or(0));
  // By convention a program that handles such a signal exits with 128 plus its number.
  const int handled = WEXITSTATUS(code) - 128;
  return WIFSIGNALED(code) || handled == SIGINT || handled == SIGQUIT || handled == SIGTERM;
}

CallerState ReadCallerState(uint32_t tid) {
  const std::string status = ReadProcFile(tid, "status");
  const CallerState state = ParseSignalStatus(status);
  // An exiting thread gives up its memory before it closes its files. Only then is `stat` safe to
  // read: it blocks while the thread is in execve, which closes files too.
  const bool is_exiting = state != CallerState::kUnknown && !status.contains("\nVmSize:");
  return is_exiting && ParseKilledBySignal(ReadProcFile(tid, "stat")) ? CallerState::kDying : state;
}

bool IsInReadCall(uint32_t tid) {
  constexpr std::array<uint64_t, 8> kReadCalls = {SYS_read,   SYS_pread64,        SYS_readv,
                                                  SYS_preadv, SYS_preadv2,        SYS_sendfile,
                                                  SYS_splice, SYS_copy_file_range};
  const auto call = LeadingNumber(ReadProcFile(tid, "syscall"), 10);
  return call && std::ranges::contains(kReadCalls, *call);
}

}  // namespace kvfs::fs
