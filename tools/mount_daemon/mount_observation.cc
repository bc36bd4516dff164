#include "tools/mount_daemon/mount_observation.h"

#include <linux/fuse.h>

#include <chrono>
#include <cstring>

namespace kvfs::tools {
namespace {

using fs::OperationMeters;

std::string NameOf(const OperationMeters::Operation& operation) {
  const char* const name = OperationMeters::NameOf(operation.opcode);
  return name == nullptr ? "opcode " + std::to_string(operation.opcode) : name;
}

void Fill(const OperationMeters::Operation& operation, admin::RunningOperation* out) {
  out->set_operation(NameOf(operation));
  out->set_ino(operation.ino);
  out->set_request(operation.request);
  out->set_began_micros(static_cast<uint64_t>(operation.began_micros));
  out->set_took_micros(static_cast<uint64_t>(operation.took_micros));
  out->set_error(operation.error);
}

}  // namespace

void MountObservation::RegisterWith(ops::AdminService* service) {
  service->Register(ops::AdminCommand::kOperations, this);
  service->RegisterMetrics(this);
}

Task<ops::AdminResponse> MountObservation::Handle(ops::AdminRequest) {
  ops::AdminResponse response;
  admin::OperationsResponse* const out = response.mutable_operations();
  for (const auto& operation : mount_->operations().Slow()) {
    Fill(operation, out->add_slow());
  }
  for (const auto& operation : mount_->RunningOperations()) {
    Fill(operation, out->add_running());
  }
  out->set_slow_micros(static_cast<uint64_t>(mount_->operations().slow_micros()));
  out->set_now_micros(static_cast<uint64_t>(std::chrono::duration_cast<std::chrono::microseconds>(
                                                std::chrono::steady_clock::now().time_since_epoch())
                                                .count()));
  co_return response;
}

void MountObservation::AddMetrics(ops::MetricList* list) {
  for (uint32_t opcode = 0; opcode < OperationMeters::kOpcodes; ++opcode) {
    if (const char* const name = OperationMeters::NameOf(opcode); name != nullptr) {
      list->Histogram("kvfs_fuse_operation_seconds",
                      "Latency of FUSE operations, from request to reply.",
                      mount_->operations().Of(opcode), {{"operation", name}});
    }
  }
  for (uint32_t opcode = 0; opcode < OperationMeters::kOpcodes; ++opcode) {
    if (const char* const name = OperationMeters::NameOf(opcode); name != nullptr) {
      list->Counter(
          "kvfs_fuse_errors_total", "FUSE operations that returned an error, including ENOENT.",
          static_cast<double>(mount_->operations().Of(opcode).failures), {{"operation", name}});
    }
  }
  const auto number = [](uint64_t value) { return static_cast<double>(value); };
  const fs::Vfs::Stats stats = vfs_->GetStats();
  list->Gauge("kvfs_fuse_in_flight", "FUSE requests in progress.",
              static_cast<double>(mount_->InFlightCount()));
  list->Gauge("kvfs_mount_dirty_bytes", "Bytes of buffered writes not yet written back.",
              number(stats.files.dirty_bytes));
  list->Gauge("kvfs_mount_cached_bytes", "Size of the chunk cache.",
              number(stats.files.cached_bytes));
  list->Gauge("kvfs_mount_open_files", "Open files.", number(stats.files.open_files));
  list->Gauge("kvfs_mount_remembered_inodes", "Inodes referenced by the kernel.",
              number(stats.remembered_inodes));
  list->Counter("kvfs_mount_conflicts_total", "Conflicts recorded since the mount started.",
                number(stats.new_conflicts));
  list->Counter("kvfs_mount_cache_hits_total", "Chunk cache hits.", number(stats.files.cache_hits));
  list->Counter("kvfs_mount_cache_misses_total", "Chunk cache misses.",
                number(stats.files.cache_misses));
}

void LogIfSlow(const OperationMeters::Operation& operation, SlowLog* log) {
  // A lock is waited for until somebody else gives it back.
  if (!log->IsSlow(operation.took_micros) || operation.opcode == FUSE_SETLKW) {
    return;
  }
  LogFields fields{{"operation", NameOf(operation)},
                   {"inode", operation.ino},
                   {"asked_by_pid", uint64_t{operation.pid}},
                   {"micros", static_cast<uint64_t>(operation.took_micros)}};
  std::string text = NameOf(operation) + " of inode " + std::to_string(operation.ino) +
                     " for process " + std::to_string(operation.pid) + " took " +
                     std::to_string(operation.took_micros / 1000) + " ms";
  if (operation.error != 0) {
    fields.emplace_back("error", std::strerror(operation.error));
    text += std::string(": ") + std::strerror(operation.error);
  }
  log->Write(operation.request, text, fields);
}

}  // namespace kvfs::tools
