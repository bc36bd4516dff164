#include "fs/fuse/notify/echo_caller.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>
#include <cerrno>
#include "fs/fuse/notify/grow_probe.h"
#include "fs/fuse/notify/own_mount.h"
#include "fs/fuse/notify/raw_notifications.h"

namespace kvfs::fs {
namespace {

// Calls go through syscall(2), for the reason given in own_mount.cc.
Errno ErrnoOf(int64_t result) { return result < 0 ? errno : 0; }

Errno StatAt(int directory, const char* name, struct statx* attr) {
  return ErrnoOf(syscall(SYS_statx, directory, name, AT_SYMLINK_NOFOLLOW, STATX_TYPE, attr));
}

// Works on the inode, never by name, because a name could be the mount point of a real file.
Errno TouchAt(int directory, const Bytes& name, Echo::Call call) {
  const std::array<timespec, 2> times{
      {{0, call == Echo::Call::kTouch ? UTIME_NOW : UTIME_OMIT}, {0, UTIME_NOW}}};
  const int flags =
      call == Echo::Call::kWriteAndClose ? O_WRONLY | O_NONBLOCK : O_PATH | O_NOFOLLOW;
  Errno touched;
  const Errno opened = UseBeneath(directory, "/" + name, flags, [&](int file) {
    touched = ErrnoOf(utimensat(file, "", times.data(), AT_EMPTY_PATH | AT_SYMLINK_NOFOLLOW));
  });
  return opened.ok() ? touched : opened;
}

Errno MakeCall(const Echo& echo, std::array<int, 2> directories) {
  const char* const name = echo.names[0].entry.name.c_str();
  switch (echo.call) {
    case Echo::Call::kCreate:
      return ErrnoOf(echo.is_directory ? syscall(SYS_mkdirat, directories[0], name, 0)
                                       : syscall(SYS_mknodat, directories[0], name, S_IFREG, 0));
    case Echo::Call::kRemove:
      return ErrnoOf(
          syscall(SYS_unlinkat, directories[0], name, echo.is_directory ? AT_REMOVEDIR : 0));
    case Echo::Call::kRename:
      return ErrnoOf(syscall(SYS_renameat2, directories[0], name, directories[1],
                             echo.names[1].entry.name.c_str(), 0));
    case Echo::Call::kStat:
      return UseBeneath(directories[0], "/" + echo.names[0].entry.name, O_PATH, [](int) {});
    default:
      return TouchAt(directories[0], echo.names[0].entry.name, echo.call);
  }
}

}  // namespace

const std::string& EchoCaller::ProbeName() {
  static const std::string kName = GrowProbeName() + "-echo";
  return kName;
}

Errno EchoCaller::Probe() {
  return Attempt({.call = Echo::Call::kStat, .names = {{{kRootIno, "."}, Echo::kPresent}}});
}

void EchoCaller::Raise(Echo echo, std::function<void(Errno)> done) {
  const auto raise = [this, echo = std::move(echo), done] {
    // Another program's lookup can renew an entry, so that the echo's is never asked for.
    constexpr int kMaxEchoAttempts = 4;
    const SuspendWatch::Mark mark = SuspendWatch::Begin();
    Errno outcome = EAGAIN;
    const auto was_renewed = [&outcome] {
      return outcome == Errno(EAGAIN) || outcome == Errno(EEXIST) || outcome == Errno(ENOENT);
    };
    for (int i = 0; i < kMaxEchoAttempts && was_renewed(); ++i) {
      outcome = Attempt(echo);
    }
    suspend_watch_.End(mark,
                       "the daemon was raising a file event; suspend again, or mount with "
                       "-o noevents if this recurs");
    done(outcome == Errno(ENOMEM) ? EBUSY : outcome);  // see ShowName()
  };
  if (!worker_.Post(0, raise)) {
    done(ENOTCONN);
  }
}

std::shared_ptr<EchoRun> EchoCaller::RunOf(pid_t thread) {
  if (thread == 0 || thread != thread_) {
    return nullptr;
  }
  const std::lock_guard lock(mutex_);
  return run_;
}

Errno EchoCaller::Attempt(const Echo& echo) {
  const auto run = std::make_shared<EchoRun>();
  run->echo = echo;
  run->first_phantom = kGrowProbeIno + 2 * ++attempts_;
  for (const Echo::Name& name : echo.names) {
    (void)ExpireEntry(device_, name.entry.parent, name.entry.name);  // ENOENT: it is not cached
  }
  constexpr int kFlags = O_PATH | O_DIRECTORY;
  Errno outcome;
  const auto note = [&outcome](Errno error) { outcome = outcome.ok() ? error : outcome; };
  note(WithOwnFile(mountpoint_, "/", kFlags, [&](int root) {
    note(UseBeneath(root, echo.names.front().directory_path, kFlags, [&](int first) {
      note(UseBeneath(root, echo.names.back().directory_path, kFlags,
                      [&](int second) { note(CallIn({first, second}, run)); }));
    }));
  }));
  return outcome;
}

Errno EchoCaller::CallIn(std::array<int, 2> directories, const std::shared_ptr<EchoRun>& run) {
  {
    const std::lock_guard lock(mutex_);
    run_ = run;
    thread_ = gettid();
  }
  // Each time, because the call would be real on a filesystem that has taken the mount point.
  bool is_proven = true;
  for (size_t i = 0; i < run->echo.names.size(); ++i) {
    run->proven_directory = 0;
    struct statx attr{};
    is_proven &= StatAt(directories[i], ProbeName().c_str(), &attr) == Errno(ENOENT) &&
                 run->proven_directory == run->echo.names[i].entry.parent;
  }
  const Errno outcome = is_proven ? MakeCall(run->echo, directories) : ESRCH;
  thread_ = 0;
  return outcome;
}

}  // namespace kvfs::fs
