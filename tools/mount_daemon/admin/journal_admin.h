// What a local-first mount adds to its node's answer about the journal: it first commits the
// writes that are still buffered, and names the files in transit.
// Thread-safe; borrows its arguments.
#pragma once

#include "fs/mount/vfs.h"
#include "kvcore/node/cluster_node.h"
#include "kvcore/ops/admin_service.h"

namespace kvfs::tools {

class JournalAdmin final : public ops::AdminHandler {
 public:
  JournalAdmin(node::ClusterNode* node, client::Client* client, fs::Vfs* vfs)
      : node_(node), client_(client), vfs_(vfs) {}

  // Replaces the node's handler, which must be registered.
  void RegisterWith(ops::AdminService* service) {
    service->Replace(ops::AdminCommand::kJournal, this);
  }
  Task<ops::AdminResponse> Handle(ops::AdminRequest request) override;

 private:
  Task<fs::Errno> NameFile(admin::FileTransfer* transfer) const;

  node::ClusterNode* const node_;
  client::Client* const client_;
  fs::Vfs* const vfs_;
};

}  // namespace kvfs::tools
