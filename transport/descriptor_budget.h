// The last quarter of the process's file descriptors is kept for the store and for outgoing
// connections, so that clients alone cannot stop a node's writes.
#pragma once

#include <sys/eventfd.h>
#include <sys/resource.h>
#include <unistd.h>

namespace kvfs::transport {

inline bool IsAmongLastDescriptors(int fd, rlim_t divisor) {
  rlimit limit{};
  return getrlimit(RLIMIT_NOFILE, &limit) == 0 &&
         static_cast<rlim_t>(fd) >= limit.rlim_cur - limit.rlim_cur / divisor;
}

// Whether less than that quarter is free. Descriptors are given out lowest first, so one tells.
inline bool IsOverDescriptorBudget() {
  const int probe = eventfd(0, EFD_CLOEXEC);
  if (probe < 0) {
    return true;
  }
  close(probe);
  return IsAmongLastDescriptors(probe, /*divisor=*/4);
}

}  // namespace kvfs::transport
