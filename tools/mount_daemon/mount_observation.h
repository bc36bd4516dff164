// MountObservation: what a mounted daemon tells of its operations: metrics, and for `kvfs-admin
// profile` what runs and what took long. Thread-safe; borrowed by the admin service.
#pragma once

#include "fs/fuse/fuse_mount.h"
#include "fs/mount/vfs.h"
#include "kvcore/ops/admin_service.h"
#include "tools/observe/slow_log.h"

namespace kvfs::tools {

class MountObservation final : public ops::AdminHandler, public ops::MetricSource {
 public:
  MountObservation(const fs::FuseMount* mount, const fs::Vfs* vfs) : mount_(mount), vfs_(vfs) {}

  void RegisterWith(ops::AdminService* service);

  Task<ops::AdminResponse> Handle(ops::AdminRequest request) override;
  void AddMetrics(ops::MetricList* list) override;

 private:
  const fs::FuseMount* const mount_;
  const fs::Vfs* const vfs_;
};

// A line of the log about an operation that has ended, if it was slow.
void LogIfSlow(const fs::OperationMeters::Operation& operation, SlowLog* log);

}  // namespace kvfs::tools
