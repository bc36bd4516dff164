#include "fs/stack/mount_stack.h"

#include <cassert>

#include "fs/history/restore/history.h"
#include "fs/local/split_vfs.h"

namespace kvfs::fs {
namespace {

constexpr int64_t kClusterOrphanMicros = 60'000'000;  // another mount may have the file open
constexpr int64_t kClusterWorkMicros = 5'000'000;
// Leaves the rest of the promised half second to the commit and the disk.
constexpr int64_t kQuietWriteMicros = 200'000;

}  // namespace

VfsOptions VfsOptionsFor(const MountChoices& choices) {
  VfsOptions vfs;
  vfs.mountpoint = choices.mountpoint;
  vfs.files.machine = choices.machine;
  vfs.files.write_buffer_bytes = choices.write_buffer_bytes;
  vfs.files.chunk_cache_bytes = choices.cache_bytes;
  if (choices.kind == MountKind::kQuorum) {
    vfs.files.chunk_cache_bytes /= 2;  // makes room for the item cache and for chunks in flight
  } else {
    vfs.files.quiet_micros = kQuietWriteMicros;
  }
  vfs.trash_micros = choices.is_read_only ? 0 : choices.trash_micros;
  vfs.expires_history = !choices.is_read_only;
  vfs.keeps_atime = !choices.is_read_only && choices.keeps_atime;
  if (choices.kind == MountKind::kStandalone) {
    vfs.default_history_micros = choices.is_read_only ? 0 : history::kDefaultPeriodMicros;
    return vfs;
  }
  vfs.is_shared = true;
  vfs.open_freshness = choices.is_close_to_open ? Freshness::kNow : Freshness::kRecent;
  vfs.shares_locks = choices.shares_locks;
  vfs.locks.lease_micros = choices.lock_lease_micros;
  vfs.locks.warn = choices.warn;
  vfs.report_conflict = choices.warn;
  vfs.orphan_grace_micros = kClusterOrphanMicros;
  vfs.sweep_micros = choices.is_read_only ? 0 : choices.sweep_micros;
  vfs.work_interval_micros = kClusterWorkMicros;
  return vfs;
}

MountStack::MountStack(const MountChoices& choices, const Parts& parts) {
  VfsOptions shared = VfsOptionsFor(choices);
  shared.jobs = parts.jobs;
  shared.files.jobs = parts.jobs;  // also of machine-local files, whose own board nobody shows
  if (choices.kind != MountKind::kLocalFirst) {
    vfs_ = Vfs::Create(shared, parts.client, parts.env);
    return;
  }
  assert(parts.member != nullptr && parts.local_jobs != nullptr && choices.warn != nullptr);
  local_node_.emplace(parts.local_store, parts.env, parts.local_jobs, parts.jobs);
  parts.local_jobs->scheduler()->AllowIdle();
  content_repair_.emplace(parts.member);
  damage_client_.emplace(parts.client, parts.member->store(),
                         std::bind_front(&ContentRepair::Add, &*content_repair_));
  const SplitOptions split{.shared = shared,
                           .local = {.files = shared.files,
                                     .expires_history = shared.expires_history,
                                     .keeps_atime = false,
                                     .jobs = parts.local_jobs},
                           .open_local = std::bind_front(&LocalNode::Open, &*local_node_),
                           .warn = choices.warn};
  auto both = SplitVfs::Create(split, &*damage_client_, parts.env);
  local_paths_ = both->local_paths();
  vfs_ = std::move(both);
}

Task<Status> MountStack::OpenLocalStore() {
  if (!local_node_.has_value()) {
    co_return Status::Ok();
  }
  co_return (co_await local_node_->Open(/*may_create=*/false)).status();
}

Task<Status> MountStack::Close() {
  vfs_.reset();
  if (!local_node_.has_value()) {
    co_return Status::Ok();
  }
  co_await content_repair_->Stop();
  co_return co_await local_node_->Close();
}

}  // namespace kvfs::fs
