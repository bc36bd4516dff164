// An LD_PRELOAD library that imitates kernels which treat a FUSE_NOTIFY_STORE with unreadable data
// differently. KVFS_TEST_STORE selects one: "ignore" fails before it raises the size, and "zero"
// fails after it has stored a zero.
#include <linux/fuse.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstdlib>
#include <string_view>

// NOLINTNEXTLINE(readability-*): the C library declares it
extern "C" ssize_t writev(int fd, const iovec* parts, int count) {
  if (count != 3 || parts[0].iov_len != sizeof(fuse_out_header) || parts[2].iov_base != nullptr ||
      static_cast<const fuse_out_header*>(parts[0].iov_base)->error != FUSE_NOTIFY_STORE) {
    return syscall(SYS_writev, fd, parts, count);
  }
  const char* kernel = secure_getenv("KVFS_TEST_STORE");
  if (kernel != nullptr && std::string_view(kernel) == "zero") {
    char zero = 0;
    const std::array<iovec, 3> filled{{parts[0], parts[1], {&zero, 1}}};
    syscall(SYS_writev, fd, filled.data(), count);
  }
  errno = EFAULT;
  return -1;
}
