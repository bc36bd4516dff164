// VerifyAdmin: reads the engine's files for `kvfs-admin scrub`, on a mount that has two stores.
#pragma once

#include "kvcore/ops/admin_service.h"
#include "tools/mount_daemon/local_node.h"

namespace kvfs::tools {

class VerifyAdmin final : public ops::AdminHandler {
 public:
  // Borrows both.
  VerifyAdmin(engine::Db* shared, const LocalNode* local) : shared_(shared), local_(local) {}

  Task<ops::AdminResponse> Handle(ops::AdminRequest request) override;

 private:
  engine::Db* const shared_;
  const LocalNode* const local_;
};

}  // namespace kvfs::tools
