#include "tools/mount_daemon/verify_admin.h"

#include "kvcore/ops/store_admin.h"
#include "tools/admin/check/local_store_files.h"

namespace kvfs::tools {

Task<ops::AdminResponse> VerifyAdmin::Handle(ops::AdminRequest request) {
  admin::VerifyRequest piece = request.verify();
  if (piece.first_file() < kLocalStoreFiles) {
    co_return co_await ops::VerifyStore(piece, shared_);
  }
  engine::Db* const db = local_->db();
  if (db == nullptr) {
    co_return ops::AdminResponse();  // there are no machine-local files
  }
  piece.set_first_file(piece.first_file() - kLocalStoreFiles);
  ops::AdminResponse response = co_await ops::VerifyStore(piece, db);
  if (const Status read = ops::StatusOf(response); read.code() == Code::kCorruption) {
    co_return ops::ErrorResponse(local_->ReportDamage(read));
  }
  co_return response;
}

}  // namespace kvfs::tools
