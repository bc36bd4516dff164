// An LD_PRELOAD library that sets the wall clock ahead by KVFS_TEST_SECONDS_AHEAD.
#include <sys/syscall.h>
#include <unistd.h>

#include <cstdlib>
#include <ctime>

extern "C" int clock_gettime(clockid_t clock, timespec* now) noexcept {
  if (syscall(SYS_clock_gettime, clock, now) != 0) {
    return -1;
  }
  const char* const ahead = std::getenv("KVFS_TEST_SECONDS_AHEAD");
  if (clock == CLOCK_REALTIME && ahead != nullptr) {
    now->tv_sec += std::strtol(ahead, nullptr, 10);
  }
  return 0;
}
