// What a mounted daemon answers to `kvfs-admin backup`. Borrows its argument. Thread-safe.
#pragma once

#include "fs/fuse/caller/id_map.h"
#include "fs/vfs/admin/tree_copies.h"
#include "kvcore/ops/admin_service.h"

namespace kvfs::tools {

class StillTreeAdmin final : public ops::AdminHandler {
 public:
  StillTreeAdmin(fs::TreeCopies* copies, const fs::IdMap& ids) : copies_(copies), ids_(ids) {}

  Task<ops::AdminResponse> Handle(ops::AdminRequest request) override;

 private:
  Task<fs::Errno> Serve(const admin::StillTreeRequest* request, admin::StillTreeResponse* response);
  void AddEntry(const fs::StillTree::Entry& from, admin::StillTreeResponse* response) const;

  fs::TreeCopies* const copies_;
  const fs::IdMap ids_;
};

}  // namespace kvfs::tools
