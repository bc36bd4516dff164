// What a mount answers to `kvfs space` about its files. It reads the store, and not the mount.
// Borrows its arguments. Thread-safe.
#pragma once

#include <vector>

#include "fs/model/inode_store.h"
#include "fs/mount/vfs.h"
#include "kvcore/ops/admin_service.h"

namespace kvfs::tools {

class LargestFilesAdmin final : public ops::AdminHandler {
 public:
  LargestFilesAdmin(client::Client* client, fs::Vfs* vfs) : client_(client), vfs_(vfs) {}

  Task<ops::AdminResponse> Handle(ops::AdminRequest request) override;

 private:
  Task<Status> Serve(size_t limit, admin::LargestFiles* answer);
  // Returns the `limit` largest files, and sets the answer's sum.
  Task<Result<std::vector<fs::LoadedInode>>> FindLargest(size_t limit, admin::LargestFiles* answer);

  client::Client* const client_;
  fs::Vfs* const vfs_;
};

}  // namespace kvfs::tools
