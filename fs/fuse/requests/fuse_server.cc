#include "fs/fuse/requests/fuse_server.h"

#include <linux/fuse.h>

#include <algorithm>

#include "fs/fuse/kernel/fuse_convert.h"

namespace kvfs::fs {

fuse_entry_param FuseServer::EntryOf(const Attr& attr, Ino parent) const {
  fuse_entry_param entry{};
  entry.generation = attr.generation;
  entry.ino = node_ids_.IdOf(attr.ino);
  entry.attr = ToStat(attr, ids());
  entry.attr_timeout = AttrSeconds(attr);
  entry.entry_timeout =
      vfs_->MayKeepNames(parent) ? Seconds(parent, options_.entry_seconds, kUnreportedSeconds) : 0;
  return entry;
}

fuse_entry_param FuseServer::NegativeEntry(Ino parent) const {
  fuse_entry_param entry{};
  entry.entry_timeout = Seconds(parent, options_.negative_seconds, 0);
  return entry;
}

namespace {

void OnInit(void* userdata, fuse_conn_info* conn) {
  auto* server = static_cast<FuseServer*>(userdata);
  const FuseOptions& options = server->options();
  const unsigned wanted =
      FUSE_CAP_ASYNC_READ | FUSE_CAP_ATOMIC_O_TRUNC | FUSE_CAP_DONT_MASK | FUSE_CAP_POSIX_ACL |
      FUSE_CAP_READDIRPLUS | FUSE_CAP_READDIRPLUS_AUTO | FUSE_CAP_ASYNC_DIO |
      FUSE_CAP_CACHE_SYMLINKS | (options.writeback ? FUSE_CAP_WRITEBACK_CACHE : 0u) |
      (options.is_shared && !options.has_local_locks ? FUSE_CAP_POSIX_LOCKS | FUSE_CAP_FLOCK_LOCKS
                                                     : 0u);
  // Everything not named is off: among it splicing, which costs two system calls more per request
  // and saves nothing where the bytes end up in memory; export, since an inode that was forgotten
  // cannot be found by number alone; and dropping pages when a file's time changes, since nobody
  // else writes.
  conn->want = conn->capable & wanted;
  // With allow_root the kernel admits everyone, and libfuse turns the others away at OPENDIR.
  const bool admits_root = std::ranges::count(server->options().mount_options, "allow_root") > 0;
  server->can_skip_opendir() = (conn->capable & FUSE_CAP_NO_OPENDIR_SUPPORT) != 0 && !admits_root;
  conn->max_write = options.max_write_bytes;
  conn->max_readahead = std::min(conn->max_readahead, options.max_readahead_bytes);
  conn->max_background = 64;
  conn->congestion_threshold = 48;
  conn->time_gran = 1;
#if FUSE_VERSION >= FUSE_MAKE_VERSION(3, 17)
  conn->want |= conn->capable & (FUSE_CAP_PARALLEL_DIROPS | FUSE_CAP_HANDLE_KILLPRIV_V2);
#else
  if ((conn->capable & FUSE_CAP_PARALLEL_DIROPS) != 0) {
    server->init_flags().fetch_or(FUSE_PARALLEL_DIROPS);
  }
  // Ignored by kernels that do not know it; see kill_flags.h.
  server->init_flags().fetch_or(FUSE_HANDLE_KILLPRIV_V2);
#endif
}

}  // namespace

void AddSessionOps(fuse_lowlevel_ops* ops) { ops->init = OnInit; }

}  // namespace kvfs::fs
