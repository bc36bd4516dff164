// What a mounted daemon answers to `kvfs clone` and `kvfs snapshot`. Thread-safe; borrowed by the
// admin service; borrows the rest.
#pragma once

#include "fs/vfs/admin/tree_copies.h"
#include "kvcore/ops/admin_service.h"

namespace kvfs::tools {

class CopyAdmin final : public ops::AdminHandler {
 public:
  // As TreeCopies.
  CopyAdmin(client::Client* client, env::Env env, fs::Vfs* vfs, const fs::VfsOptions& options)
      : copies_(client, env, vfs, options) {}

  void RegisterWith(ops::AdminService* service);
  Task<ops::AdminResponse> Handle(ops::AdminRequest request) override;
  // Ends the copy that is being made.
  void Cancel() { copies_.Cancel(); }
  fs::TreeCopies* copies() { return &copies_; }

 private:
  Task<ops::AdminResponse> Clone(admin::CloneRequest request);
  Task<ops::AdminResponse> Snapshots(admin::SnapshotsRequest request);

  fs::TreeCopies copies_;
};

}  // namespace kvfs::tools
