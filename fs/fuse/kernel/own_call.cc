#include "fs/fuse/kernel/own_call.h"

#include <unistd.h>

#include <climits>
#include <thread>

namespace kvfs::fs {

int CallOwnMount(int kept, const std::function<int()>& call) {
  int result = 0;
  std::thread([&] {
    // Before Linux 5.9 the thread keeps the daemon's table, which matters only after a kill.
    const bool has_own_table = close_range(kept + 1, UINT_MAX, CLOSE_RANGE_UNSHARE) == 0;
    if (has_own_table && kept > 0) {
      close_range(0, kept - 1, 0);
    }
    result = call();
    if (has_own_table) {
      close_range(0, UINT_MAX, 0);  // the thread's exit would leave the mount busy beyond the join
    }
  }).join();
  return result;
}

}  // namespace kvfs::fs
