#include "tools/mount_daemon/page_flush.h"

#include <fcntl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <csignal>
#include <thread>

#include "tools/common/os/paths.h"

namespace kvfs::tools {

Status FlushPages(const std::string& mountpoint, const std::function<bool()>& should_give_up) {
  const std::string failure = "cannot flush the mapped pages of " + mountpoint;
  const pid_t child = fork();
  if (child < 0) {
    return ErrnoStatus(failure, errno);
  }
  if (child == 0) {
    close_range(0, ~0U, 0);  // the FUSE connection has to end with the daemon
    const int root = open(mountpoint.c_str(), O_RDONLY | O_DIRECTORY);
    _exit(root >= 0 && syncfs(root) == 0 ? 0 : errno);
  }
  int status = 0;
  while (waitpid(child, &status, WNOHANG) == 0) {
    if (should_give_up()) {
      kill(child, SIGKILL);  // not awaited: it may end only with the mount
      return Status::Unavailable(failure + ": no node answers");
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }
  return status == 0 ? Status::Ok()
                     : ErrnoStatus(failure, WIFEXITED(status) ? WEXITSTATUS(status) : EINTR);
}

}  // namespace kvfs::tools
