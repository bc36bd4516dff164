// `kvfs umount`: takes a mount away and waits until its daemon has written
// everything back and is gone.
#pragma once

#include <string>

#include "kvcore/base/status.h"
#include "tools/mount_daemon/options/run_record.h"

namespace kvfs::tools {

struct UmountOptions {
  bool force = false;
  bool is_remount = false;  // a mount follows: no word of unsent changes, or of --force if busy
  // How long a daemon may take to drain before the command gives up waiting (the daemon goes on);
  // with `force`: before it is killed.
  int64_t deadline_millis = 300'000;
  int64_t force_deadline_millis = 10'000;
};

// Makes the daemon commit its buffered writes. kIoError if it cannot, and its end would lose them.
Status WriteBack(const std::string& data_directory, const std::string& mountpoint);
// kBusy names the processes that keep files of the mount open.
Status CheckNoFileIsOpen(const std::string& mountpoint);
// Unmounts without waiting for the daemon, and moves this process to the root directory.
// Fails like Umount().
Status Detach(const std::string& mountpoint);
// Follows Detach().
void TellDetached(const RunRecord& daemon);
bool IsMounted(const std::string& mountpoint);

// kBusy names the processes that use the mount. Without `force` it also fails like WriteBack().
Status Umount(const std::string& mountpoint, const UmountOptions& options);

}  // namespace kvfs::tools
