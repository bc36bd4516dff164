#include "fs/files/overlay_compactor.h"

#include "fs/model/keys.h"

namespace kvfs::fs {
namespace {

constexpr size_t kChunksPerCommit = 64;
constexpr uint32_t kBlocksPerScan = 256;

}  // namespace

Task<Errno> OverlayCompactor::FoldEveryFile() {
  const int64_t last_due = (parts_.clock->WallNanos() / 1000 + parts_.fold_after_micros) / 1000;
  const auto jobs = co_await parts_.client->DueWork(last_due, UINT32_MAX);
  KVFS_CO_RETURN_IF_ERROR(ToErrno(jobs.status()));
  for (const client::WorkItem& job : *jobs) {
    const std::optional<InodeRef> file = keys::ParseWorkId(job.key.id);
    if (job.key.kind == static_cast<uint8_t>(keys::WorkKind::kFold) && file.has_value()) {
      const Errno folded = co_await RunJob(*file, job.key, /*is_forced=*/true);
      KVFS_CO_RETURN_IF_ERROR(folded);
    }
  }
  co_return Errno();
}

Task<Errno> OverlayCompactor::RunJob(InodeRef ref, client::WorkKey key, bool is_forced) {
  constexpr int64_t kMicrosPerSecond = 1'000'000;
  client::Txn txn;
  txn.pk = keys::DirectoryPk(ref.home);
  {
    FileTable::Pin pin = parts_.files->Acquire(ref);
    auto ops = co_await pin->ops.Lock();
    auto publishing = co_await pin->publishing.Lock();
    const Errno loaded = co_await parts_.publisher->Reload(pin.get());
    if (!loaded.ok() && loaded != Errno(ESTALE)) {
      co_return loaded;
    }
    if (loaded.ok()) {
      bool is_idle = false;
      {
        std::lock_guard lock(pin->mutex);
        const int64_t written = GetTime(pin->inode.record.mtime()).seconds * kMicrosPerSecond;
        is_idle = pin->dirty.empty() &&
                  written + parts_.fold_after_micros <= parts_.clock->WallNanos() / 1000;
      }
      if (is_idle || is_forced) {
        const Errno folded = co_await FoldAll(pin.get());
        if (!folded.ok()) {
          co_return folded;
        }
      } else {
        txn.work_puts.emplace_back(parts_.publisher->FoldWork(ref), Bytes());
      }
    }
  }
  txn.work_erases.push_back(std::move(key));
  client::Commit commit;
  commit.txns.push_back(std::move(txn));
  auto result = co_await parts_.client->Submit(std::move(commit));
  co_return ToErrno(result.status);
}

Task<Errno> OverlayCompactor::FoldIfShared(FileState* state) {
  if (!parts_.policy.prepares_merges) {
    co_return Errno();
  }
  const Errno folded = co_await FoldAll(state);
  co_return folded;
}

// REQUIRES: publishing held.
Task<Errno> OverlayCompactor::FoldAll(FileState* state) {
  const uint64_t per_chunk = parts_.geometry.BlocksPerChunk();
  const Bytes pk = keys::DirectoryPk(state->ref.home);
  while (true) {
    uint64_t overlay = 0;
    {
      std::lock_guard lock(state->mutex);
      overlay = state->content->overlay;
    }
    if (overlay == 0) {
      co_return Errno();
    }
    const Bytes begin = keys::BlockPrefix(state->ref.ino, overlay);
    auto page = co_await parts_.client->Scan(pk, begin, keys::PrefixEnd(begin), kBlocksPerScan);
    if (!page.ok()) {
      co_return ToErrno(page.error());
    }
    ContentChange change;
    for (const client::Item& item : page->items) {
      const auto block = keys::ParseBlock(item.ck);
      if (!block) {
        co_return Errno(EIO);
      }
      const uint64_t chunk = *block / per_chunk;
      if (change.folded.empty() || change.folded.back() != chunk) {
        if (change.folded.size() == kChunksPerCommit) {
          break;
        }
        change.folded.push_back(chunk);
      }
    }
    change.ends_overlay = page->items.empty();
    std::function<void()> no_action = [] {};
    const Errno folded =
        co_await parts_.publisher->Publish(state, &change, PublishOptions(), no_action);
    if (!folded.ok()) {
      co_return folded == Errno(ENOENT) ? Errno(EIO) : folded;
    }
  }
}

}  // namespace kvfs::fs
