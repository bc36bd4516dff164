// What a local-first mount answers to `kvfs local`. Borrows its argument. Thread-safe.
#pragma once

#include "fs/local/local_paths.h"
#include "kvcore/ops/admin_service.h"

namespace kvfs::tools {

class LocalAdmin final : public ops::AdminHandler {
 public:
  explicit LocalAdmin(fs::LocalPaths* paths) : paths_(paths) {}

  Task<ops::AdminResponse> Handle(ops::AdminRequest request) override;

 private:
  Task<Status> Serve(const admin::LocalRequest* request, admin::LocalStatus* status);
  Task<Status> Move(const admin::LocalRequest* request, admin::LocalMove* move);
  // Adds what there is to say about .kvfsignore.
  Task<void> DescribeList(const admin::LocalRequest* request, admin::LocalStatus* status);

  fs::LocalPaths* const paths_;
};

}  // namespace kvfs::tools
