// MountAdmins: the handlers of a mount's admin commands. Which ones it has depends on its store.
#pragma once

#include <optional>

#include "kvcore/ops/job_status.h"
#include "kvcore/ops/store_admin.h"
#include "tools/mount_daemon/admin/activity_admin.h"
#include "tools/mount_daemon/admin/cache_admin.h"
#include "tools/mount_daemon/admin/copy_admin.h"
#include "tools/mount_daemon/admin/filesystem_admin.h"
#include "tools/mount_daemon/admin/history_admin.h"
#include "tools/mount_daemon/admin/journal_admin.h"
#include "tools/mount_daemon/admin/largest_files_admin.h"
#include "tools/mount_daemon/admin/local_admin.h"
#include "tools/mount_daemon/admin/still_tree_admin.h"
#include "tools/mount_daemon/admin/vault_admin.h"
#include "tools/mount_daemon/admin/write_back_admin.h"
#include "tools/mount_daemon/mount_observation.h"
#include "tools/mount_daemon/pause.h"
#include "tools/mount_daemon/status_parts.h"
#include "tools/mount_daemon/tunnel.h"
#include "tools/mount_daemon/verify_admin.h"
#include "tools/observe/process_admin.h"
#include "tools/observe/slow_log.h"

namespace kvfs::tools {

class MountAdmins {
 public:
  // All are borrowed, and must live while commands are answered.
  struct Parts {
    const MountPlaces* places = nullptr;
    const MountOptions* options = nullptr;
    env::Env env{};
    env::JobBoard* jobs = nullptr;
    SlowLog* slow_log = nullptr;
    client::Client* client = nullptr;
    fs::Vfs* vfs = nullptr;
    const fs::FuseMount* mount = nullptr;
    node::Node* standalone = nullptr;  // null in a cluster
    NodeService* member = nullptr;     // null unless this machine is a node of the cluster
    // These two are null unless the mount is local-first.
    fs::LocalNode* local_node = nullptr;
    fs::LocalPaths* local_paths = nullptr;
  };

  // Registers the handlers with `admin`.
  MountAdmins(const Parts& parts, ops::AdminService* admin);

  // Ends the commands that take long, because a stopping server waits for all of them.
  void Interrupt();

 private:
  void RegisterStore(ops::AdminService* admin);
  void RegisterLocalFirst(ops::AdminService* admin);
  void RegisterFiles(ops::AdminService* admin);
  void RegisterHistory(ops::AdminService* admin);
  void RegisterProcess(ops::AdminService* admin);
  void RemoveUnfinishedClones();
  std::map<uint64_t, std::string> MachineNames() const;

  const Parts parts_;
  ops::JobStatus job_status_{parts_.jobs};
  std::optional<StatusParts> status_;
  std::optional<ops::StoreAdmin> store_admin_;
  std::optional<FilesystemAdmin> filesystem_admin_;
  std::optional<JournalAdmin> journal_admin_;
  std::optional<PauseAdmin> pause_admin_;
  std::optional<VaultAdmin> vault_admin_;
  std::optional<TunnelAdmin> tunnel_admin_;
  std::optional<ActivityAdmin> activity_admin_;
  std::optional<WriteBackAdmin> write_back_admin_;
  std::optional<CacheAdmin> cache_admin_;
  std::optional<LocalAdmin> local_admin_;
  std::optional<VerifyAdmin> verify_admin_;
  std::optional<CopyAdmin> copy_admin_;
  std::optional<StillTreeAdmin> still_tree_admin_;
  std::optional<HistoryAdmin> history_admin_;
  std::optional<LargestFilesAdmin> largest_files_admin_;
  std::optional<MountObservation> observation_;
  std::optional<ProcessAdmin> process_admin_;
};

}  // namespace kvfs::tools
