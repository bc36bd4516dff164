#include "fs/fuse/notify/own_mount.h"

#include <fcntl.h>
#include <linux/openat2.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <climits>
#include <thread>

// Descriptors are opened and closed through syscall(2), because sanitizers assume that all threads
// share one table of them.

namespace kvfs::fs {

Errno UseBeneath(int root, const std::string& path, int flags,
                 const std::function<void(int)>& use) {
  const open_how how{.flags = static_cast<uint64_t>(flags | O_CLOEXEC),
                     .mode = 0,
                     .resolve = RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS | RESOLVE_NO_XDEV};
  // The kernel moves a cached directory only if it can lock the old parent without waiting, and
  // answers ESTALE while another call holds that lock.
  constexpr int kMaxAttempts = 100;
  constexpr std::chrono::milliseconds kPause{20};
  const std::string relative = "." + path;
  for (int attempt = 0; attempt < kMaxAttempts; ++attempt) {
    const auto fd = syscall(SYS_openat2, root, relative.c_str(), &how, sizeof(how));
    if (fd >= 0) {
      use(static_cast<int>(fd));
      syscall(SYS_close, fd);
      return {};
    }
    if (errno != ESTALE) {
      return errno;
    }
    std::this_thread::sleep_for(kPause);
  }
  return ESTALE;
}

Errno WithOwnFile(const std::string& mountpoint, const std::string& path, int flags,
                  const std::function<void(int)>& use) {
  const auto run = [&]() -> Errno {
    // This thread waits for its own daemon. If the daemon is killed meanwhile, the kernel ends that
    // wait only when /dev/fuse is closed, so the thread must not keep the daemon's descriptors.
    if (close_range(0, UINT_MAX, CLOSE_RANGE_UNSHARE) != 0) {
      return errno;
    }
    const auto root =
        syscall(SYS_openat, AT_FDCWD, mountpoint.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (root < 0) {
      return errno;
    }
    const Errno used = UseBeneath(static_cast<int>(root), path, flags, use);
    syscall(SYS_close, root);  // the thread's exit would leave the mount busy beyond the join
    return used;
  };
  Errno result;
  std::thread([&] { result = run(); }).join();
  return result;
}

}  // namespace kvfs::fs
