// ReferenceSweeper: drops references to chunks that no file needs (doc/design/content.md). In a
// cluster some are left over: by what was overwritten without a majority, by mounts that died, by
// homes that were away. Safe beside any other work, on any mount. Borrows the client; thread-safe.
#pragma once

#include <atomic>
#include <optional>
#include <vector>

#include "fs/model/inode_store.h"
#include "fs/files/chunk_reader.h"

namespace kvfs::fs {

struct SweptPage {
  uint64_t dropped = 0;  // references
  // Those of files that are in conflict, damaged, being written or not on all homes.
  uint64_t skipped = 0;
  std::optional<client::ReferenceCursor> next;
};

class ReferenceSweeper {
 public:
  ReferenceSweeper(client::Client* client, env::Env env);

  // One page of ChunkReplicas::ListReferences, whose errors it has.
  Task<Result<SweptPage>> Sweep(client::ReferenceCursor cursor);
  // All pages of the partitions [first, end). How many references were dropped.
  Task<Result<uint64_t>> SweepPartitions(uint32_t first, uint32_t end);
  // Sweeps end with kUnavailable from now on, before the next file.
  void Interrupt() { is_interrupted_ = true; }

 private:
  using References = std::vector<client::ListedReference>;

  // Removes the unstamped references that may belong to a clone or copy whose record is yet to
  // come.
  Task<void> LeaveOutUnfinished(References* references);
  // How many were dropped.
  Task<FsResult<size_t>> SweepFile(InodeRef ref, const References* references);
  // What drops those that are not needed, unless the file changes before.
  Task<FsResult<client::Commit>> Plan(InodeRef ref, const References* references);
  Task<FsResult<std::vector<client::ChunkDrop>>> Unnamed(const pb::Inode* record,
                                                         const References* references);

  client::Client* const client_;
  ChunkReader nodes_;
  std::atomic<bool> is_interrupted_{false};
};

}  // namespace kvfs::fs
