// An LD_PRELOAD library that makes SIGSTOP look like a suspend: CLOCK_MONOTONIC loses the time for
// which the process was stopped, while CLOCK_BOOTTIME and the wall clock go on.
//
// KVFS_TEST_SUSPEND_FILE names a file with one int64_t, the nanoseconds lost so far. The test
// raises it while the process is stopped.
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <cstdint>
#include <cstdlib>
#include <ctime>

namespace {

constexpr int64_t kNanosPerSecond = 1'000'000'000;

const std::atomic<int64_t>* lost_nanos = nullptr;

[[gnu::constructor]] void MapLostTime() {
  const char* path = std::getenv("KVFS_TEST_SUSPEND_FILE");
  const int fd = path == nullptr ? -1 : open(path, O_RDONLY | O_CLOEXEC);
  void* mapped = mmap(nullptr, sizeof(int64_t), PROT_READ, MAP_SHARED, fd, 0);
  if (mapped == MAP_FAILED) {
    std::abort();
  }
  close(fd);
  lost_nanos = static_cast<const std::atomic<int64_t>*>(mapped);
}

int64_t Lost(clockid_t clock) {
  return clock == CLOCK_MONOTONIC && lost_nanos != nullptr ? lost_nanos->load() : 0;
}

timespec Shifted(timespec time, int64_t nanos) {
  const int64_t fraction = time.tv_nsec + nanos % kNanosPerSecond + kNanosPerSecond;
  return {time.tv_sec + nanos / kNanosPerSecond + fraction / kNanosPerSecond - 1,
          fraction % kNanosPerSecond};
}

}  // namespace

extern "C" int clock_gettime(clockid_t clock, timespec* now) noexcept {
  while (true) {
    const int64_t lost = Lost(clock);
    if (syscall(SYS_clock_gettime, clock, now) != 0) {
      return -1;
    }
    if (lost == Lost(clock)) {  // else the process was stopped in between
      *now = Shifted(*now, -lost);
      return 0;
    }
  }
}

extern "C" int pthread_cond_clockwait(pthread_cond_t* condition, pthread_mutex_t* mutex,
                                      clockid_t clock, const timespec* deadline) {
  static const auto real = reinterpret_cast<decltype(&pthread_cond_clockwait)>(
      dlsym(RTLD_NEXT, "pthread_cond_clockwait"));
  const int64_t lost = Lost(clock);
  const timespec shifted = Shifted(*deadline, lost);
  const int result = real(condition, mutex, clock, &shifted);
  // A spurious wake-up makes the caller wait again for the rest of its time.
  return result == ETIMEDOUT && lost != Lost(clock) ? 0 : result;
}
