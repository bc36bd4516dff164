// What a mounted daemon answers to `kvfs-admin backup`. Borrows its parts. Thread-safe.
#pragma once

#include <map>
#include <mutex>

#include "fs/admin/still_tree.h"
#include "fs/admin/tree_copies.h"
#include "fs/fuse/caller/id_map.h"
#include "fs/local/local_history.h"
#include "kvcore/ops/admin_service.h"

namespace kvfs::tools {

class StillTreeAdmin final : public ops::AdminHandler {
 public:
  struct Parts {
    client::Client* client = nullptr;
    env::Env env;
    fs::TreeCopies* copies = nullptr;
    fs::LocalHistory* local = nullptr;  // null unless the mount is local-first
  };

  StillTreeAdmin(const Parts& parts, const fs::IdMap& ids) : parts_(parts), ids_(ids) {}

  Task<ops::AdminResponse> Handle(ops::AdminRequest request) override;

 private:
  Task<fs::Errno> Serve(const admin::StillTreeRequest* request, admin::StillTreeResponse* response);
  void AddEntry(const fs::StillTree::Entry& from, admin::StillTreeResponse* response) const;

  const Parts parts_;
  const fs::IdMap ids_;
  std::mutex mutex_;                           // guards the next
  std::map<int64_t, fs::StandIns> stand_ins_;  // by the tags of their moments
};

}  // namespace kvfs::tools
