// VerifyAdmin: reads the engine's files for `kvfs-admin scrub`, on a mount that has two stores.
#pragma once

#include "fs/stack/local_node.h"
#include "kvcore/ops/admin_service.h"

namespace kvfs::tools {

class VerifyAdmin final : public ops::AdminHandler {
 public:
  // Borrows both.
  VerifyAdmin(engine::Db* shared, const fs::LocalNode* local) : shared_(shared), local_(local) {}

  Task<ops::AdminResponse> Handle(ops::AdminRequest request) override;

 private:
  engine::Db* const shared_;
  const fs::LocalNode* const local_;
};

}  // namespace kvfs::tools
