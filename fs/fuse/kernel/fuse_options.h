// Options of one FUSE mount. Values.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "fs/fuse/caller/id_map.h"
#include "fs/fuse/kernel/operation_meters.h"

namespace kvfs::fs {

struct FuseOptions {
  // Shown as the source of the mount in /proc/mounts and by df.
  std::string source;
  // The data directory behind the mount; the answer to the virtual attribute kDataXattr.
  std::string data_directory;
  // What libfuse and mount(2) understand: "allow_other", "ro", "noexec", ...
  std::vector<std::string> mount_options;
  IdMap ids;
  // How long the kernel may keep what it was told, seconds. Long where nobody else changes the
  // tree behind its back.
  double entry_seconds = 86'400;
  double negative_seconds = 86'400;
  double attr_seconds = 86'400;
  // The mount reports every change, so the kernel also keeps listings. The three time-outs above
  // are cut short while Vfs::ReportsAllChanges() is false.
  bool keeps_until_told = true;
  // Other mounts change the tree too; the kernel is told of that.
  bool is_shared = false;
  bool has_local_locks = false;  // the kernel keeps the locks although the filesystem is shared
  bool raises_events = false;    // other machines' changes raise inotify events
  // Names and inodes that wait to be told to the kernel. Only a mount with short time-outs may have
  // a bound; on the others, what the kernel has cached bounds them.
  size_t max_notifications = SIZE_MAX;
  // Lets the kernel hold written pages back (see doc/guides/mounting.md for what that costs).
  bool writeback = false;
  // Lets the kernel keep directory listings.
  bool cache_readdir = false;
  // Threads that read requests; each serves one at a time unless the request has to wait. 1 .. 256.
  uint32_t threads = 4;
  // How long a thread that has answered looks for the next request before it sleeps, microseconds.
  // 0 .. 1,000.
  uint32_t poll_micros = 100;
  // Operations that take at least so long are remembered for `kvfs-admin profile`, microseconds. 1
  // .. 10^9.
  int64_t slow_micros = 10'000;
  // Random: from it come the numbers by which logs name operations (env::RequestNumber).
  uint64_t request_numbers = 0;
  // Told of each operation that has ended; must not wait. May be empty.
  OperationMeters::Tell tell_ended;
  // Logs a warning about the kernel. May be empty.
  std::function<void(const std::string&)> warn;
  // Largest write the kernel sends at once, bytes. 4 KiB .. 1 MiB.
  uint32_t max_write_bytes = 1u << 20;
  // Read-ahead asked for, bytes; the kernel caps it at the device's read_ahead_kb.
  uint32_t max_readahead_bytes = 4u << 20;

  bool keeps_listings() const { return keeps_until_told || cache_readdir; }
};

// Reading this extended attribute of anything in a mount names the data directory behind it.
inline constexpr char kDataXattr[] = "user.kvfs.data";

}  // namespace kvfs::fs
