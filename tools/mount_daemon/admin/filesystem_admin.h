// What a mounted daemon answers to kvfs-admin beyond what its store does: explain,
// the walk over the filesystem in a check, collecting garbage now. Thread-safe;
// borrowed by the admin service; borrows the node and the Vfs.
#pragma once

#include "fs/fuse/caller/id_map.h"
#include "fs/fsck/fsck.h"
#include "fs/mount/vfs.h"
#include "fs/gc/reference_sweeper.h"
#include "fs/local/local_paths.h"
#include "kvcore/api/client.h"
#include "kvcore/node/node.h"
#include "kvcore/ops/admin_service.h"

namespace kvfs::tools {

// An errno of the filesystem as an answer gives it.
Status FromErrno(fs::Errno error);

class FilesystemAdmin final : public ops::AdminHandler {
 public:
  // `store` answers the store's part of a check and compacts. It and `node` are null where the
  // store is a cluster: then only the filesystem is answered for.
  FilesystemAdmin(node::Node* node, client::Client* client, env::Env env, fs::Vfs* vfs,
                  ops::AdminHandler* store, const fs::IdMap& ids = {})
      : node_(node),
        client_(client),
        env_(env),
        vfs_(vfs),
        store_(store),
        ids_(ids),
        sweeper_(client, env) {}

  // Takes kCheck over from the store's handler, if there is one, which must be registered before.
  void RegisterWith(ops::AdminService* service);

  Task<ops::AdminResponse> Handle(ops::AdminRequest request) override;

  // Borrowed; null unless the mount is local-first.
  void set_local_paths(fs::LocalPaths* paths) { local_paths_ = paths; }

 private:
  Task<ops::AdminResponse> Explain(admin::ExplainRequest request);
  Task<ops::AdminResponse> Check(ops::AdminRequest request);
  Task<ops::AdminResponse> Collect();
  Task<ops::AdminResponse> Sweep(admin::SweepCursor from);
  Task<ops::AdminResponse> Conflicts(admin::ConflictsRequest request);
  Task<ops::AdminResponse> Quota(admin::QuotaRequest request);

  node::Node* const node_;
  client::Client* const client_;
  const env::Env env_;
  fs::Vfs* const vfs_;
  fs::LocalPaths* local_paths_ = nullptr;
  ops::AdminHandler* const store_;
  const fs::IdMap ids_;
  fs::ReferenceSweeper sweeper_;
  fs::FsckProgress walk_;  // of the latest check
};

}  // namespace kvfs::tools
