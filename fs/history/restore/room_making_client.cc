#include "fs/history/restore/room_making_client.h"

#include <utility>

#include "fs/history/restore/moment_client.h"

namespace kvfs::fs::history {
namespace {

uint64_t EstimateStoredBytes(const client::Commit& commit) {
  uint64_t bytes = 64U << 10;  // keys, references, rows of history
  for (const client::ChunkPut& chunk : commit.chunks) {
    bytes += chunk.data.has_value() ? chunk.data->size() : 0;
  }
  for (const client::Txn& txn : commit.txns) {
    for (const client::Write& write : txn.writes) {
      bytes += write.value.size();
    }
  }
  return bytes;
}

}  // namespace

Task<client::CommitResult> RoomMakingClient::Submit(client::Commit commit) {
  if (!has_local_store_ || commit.may_use_reserve) {
    return base()->Submit(std::move(commit));
  }
  return SubmitUntilFull(std::move(commit));
}

Task<client::CommitResult> RoomMakingClient::SubmitUntilFull(client::Commit commit) {
  uint64_t bytes = EstimateStoredBytes(commit);
  bool was_refused_with_room = false;
  bool is_last = false;
  while (true) {
    client::Commit copy = commit;  // the chunks' bytes are borrowed
    client::CommitResult result = co_await base()->Submit(std::move(copy));
    if (result.status.code() != Code::kNoSpace || is_last) {
      co_return result;
    }
    const bool had_room = co_await Fits(bytes);
    const bool has_room = co_await MakeRoom(bytes);
    // Once, the room may have come back just after the refusal. Twice, the cause is another one,
    // such as a lack of file descriptors, and history must not pay for that.
    const bool has_other_cause = had_room && was_refused_with_room;
    is_last = !has_room || has_other_cause;
    was_refused_with_room |= had_room;
    if (!had_room) {
      bytes *= 2;  // the estimate may be too low, and this ends the loop at the store's size
    }
  }
}

Task<bool> RoomMakingClient::Fits(uint64_t bytes) {
  const Result<client::SpaceInfo> space = co_await base()->Space();
  co_return space.ok() && space->available_bytes >= bytes;
}

Task<bool> RoomMakingClient::MakeRoom(uint64_t bytes) {
  bool is_freeing = base()->has_tree_history();
  while (true) {
    if (client::LocalDisk* const disk = capabilities().local_disk) {
      co_await disk->Reclaim(bytes);
    }
    const bool fits = co_await Fits(bytes);
    if (fits || !is_freeing) {
      co_return fits;
    }
    const FsResult<bool> dropped = co_await DropMoments(base(), bytes);
    is_freeing = dropped.ok() && *dropped;
  }
}

}  // namespace kvfs::fs::history
