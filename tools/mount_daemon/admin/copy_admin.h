// What a mounted daemon answers to `kvfs clone` and `kvfs snapshot`. Thread-safe; borrowed by the
// admin service; borrows the rest.
#pragma once

#include "fs/admin/tree_copies.h"
#include "kvcore/ops/admin_service.h"
#include "tools/mount_daemon/admin/unfinished_clones.h"

namespace kvfs::tools {

class CopyAdmin final : public ops::AdminHandler {
 public:
  // As UnfinishedClones.
  CopyAdmin(client::Client* client, env::Env env, fs::Vfs* vfs, const fs::VfsOptions& options,
            std::string data_directory)
      : copies_(client, env, vfs, options),
        unfinished_(client, env, vfs, options, std::move(data_directory)) {}

  void RegisterWith(ops::AdminService* service);
  Task<ops::AdminResponse> Handle(ops::AdminRequest request) override;
  // Ends the copy that is being made.
  void Cancel() { copies_.Cancel(); }
  fs::TreeCopies* copies() { return &copies_; }
  UnfinishedClones* unfinished() { return &unfinished_; }

 private:
  Task<ops::AdminResponse> Clone(admin::CloneRequest request);
  Task<ops::AdminResponse> Snapshots(admin::SnapshotsRequest request);

  fs::TreeCopies copies_;
  UnfinishedClones unfinished_;
};

}  // namespace kvfs::tools
