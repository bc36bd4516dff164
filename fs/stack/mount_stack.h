// MountStack: all of a mount between its store and the kernel. The daemon and the simulator both
// compose a mount here, so the simulator tests what is shipped. One caller at a time; the Vfs is
// thread-safe.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "fs/local/local_paths.h"
#include "fs/mount/vfs.h"
#include "fs/stack/content_repair.h"
#include "fs/stack/local_node.h"

namespace kvfs::fs {

// What a user chooses. All else follows from the kind of the mount.
struct MountChoices {
  MountKind kind = MountKind::kStandalone;
  std::string machine;
  std::string mountpoint;
  bool is_read_only = false;
  bool keeps_atime = true;
  bool is_close_to_open = true;
  bool shares_locks = true;
  int64_t trash_micros = 0;
  int64_t sweep_micros = 0;
  int64_t lock_lease_micros = LockOptions().lease_micros;
  uint64_t write_buffer_bytes = FileManagerOptions().write_buffer_bytes;
  uint64_t cache_bytes = FileManagerOptions().chunk_cache_bytes;
  std::function<void(const std::string&)> warn;  // writes a line to the log
};

VfsOptions VfsOptionsFor(const MountChoices& choices);

class MountStack {
 public:
  // All are borrowed.
  struct Parts {
    client::Client* client = nullptr;
    env::Env env;
    env::JobBoard* jobs = nullptr;  // the board that `status` reads; may be null
    // The rest is for a local-first mount.
    node::ClusterNode* member = nullptr;
    env::JobBoard* local_jobs = nullptr;  // so that local files wake no job that causes traffic
    LocalNode::Options local_store{};
  };

  MountStack(const MountChoices& choices, const Parts& parts);

  // Opens the store of the machine-local files, if there is one. Start() of the Vfs follows.
  Task<Status> OpenLocalStore();
  // Closes what lies below the Vfs, which has stopped or has never started.
  Task<Status> Close();

  Vfs* vfs() const { return vfs_.get(); }
  // Both are null unless the mount is local-first.
  LocalPaths* local_paths() const { return local_paths_; }
  LocalNode* local_node() { return local_node_.has_value() ? &*local_node_ : nullptr; }

 private:
  std::optional<LocalNode> local_node_;
  std::optional<ContentRepair> content_repair_;
  std::optional<DamageClient> damage_client_;  // the client of the shared files
  std::unique_ptr<Vfs> vfs_;
  LocalPaths* local_paths_ = nullptr;
};

}  // namespace kvfs::fs
