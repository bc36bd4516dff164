// WriteBackAdmin: tells `kvfs umount` whether the daemon's end would lose buffered writes. Borrows
// the Vfs. Thread-safe.
#pragma once

#include <system_error>

#include "fs/mount/vfs.h"
#include "kvcore/ops/admin_service.h"

namespace kvfs::tools {

class WriteBackAdmin final : public ops::AdminHandler {
 public:
  explicit WriteBackAdmin(fs::Vfs* vfs) : vfs_(vfs) {}

  Task<ops::AdminResponse> Handle(ops::AdminRequest /*request*/) override {
    const fs::Errno written = co_await vfs_->WriteBack();
    ops::AdminResponse response;
    response.mutable_write_back()->set_error(
        written.ok() ? "" : std::generic_category().message(written.value()));
    co_return response;
  }

 private:
  fs::Vfs* const vfs_;
};

}  // namespace kvfs::tools
