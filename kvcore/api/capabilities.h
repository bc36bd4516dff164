// What only some kinds of store can do. Each interface is thread-safe, belongs to the Client that
// offers it, and has the errors of Client.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "kvcore/api/local_replica.h"
#include "kvcore/api/types.h"
#include "kvcore/base/status.h"
#include "kvcore/base/task.h"

namespace kvfs::client {

// Told that others have changed items. Called by one thread or another; must not wait.
using ChangeListener = std::function<void(const std::vector<Change>& changes)>;

// Of a store that other clients change too.
class ChangeFeed {
 public:
  virtual ~ChangeFeed() = default;

  // Sets the listener for changes to the partitions that this client has used lately. An empty one
  // ends the reports. They only speed things up: a report can be late, repeated or lost.
  virtual void SetChangeListener(ChangeListener listener) = 0;
};

// Of a store that keeps chunks on several nodes. A chunk's references are then written apart from
// their transaction, so a crash can leave some over.
class ChunkReplicas {
 public:
  virtual ~ChunkReplicas() = default;

  // Asks the chunk's replicas which of them have it.
  virtual Task<Result<ChunkCopies>> GetChunkCopies(ChunkId id) = 0;
  // Lists the references that any replica has. Fails with kUnavailable if one does not answer.
  virtual Task<Result<ReferencePage>> ListReferences(ReferenceCursor cursor) = 0;
};

// Of a client that asks other nodes for its items. These hints hide round trips, and a caller is
// correct without them.
class RemoteHints {
 public:
  virtual ~RemoteHints() = default;

  // Returns a cached copy of any age, if there is one.
  virtual std::optional<Item> Peek(const ItemKey& key) = 0;
  // Returns the item as it was last seen, at any age, if others change its key too often for
  // GetRecent to have it. The inner value is empty if it was absent.
  virtual std::optional<std::optional<Item>> Recall(const ItemKey& key) = 0;
  // Starts the work that the first transaction on `pk` would wait for. Stores no item.
  virtual void WarmUp(Bytes pk) = 0;
  // Counts `pk` as used, so that the ChangeFeed goes on reporting it.
  virtual void KeepWatching(Bytes pk) = 0;
};

// Of a client that writes to a store in this process.
class LocalDisk {
 public:
  virtual ~LocalDisk() = default;

  // As LocalStore::Reclaim().
  virtual Task<void> Reclaim(uint64_t bytes) = 0;
};

// Each is null where the store lacks it.
struct Capabilities {
  ChangeFeed* change_feed = nullptr;        // quorum, local-first
  ChunkReplicas* chunk_replicas = nullptr;  // quorum, local-first
  RemoteHints* remote_hints = nullptr;      // quorum
  LocalDisk* local_disk = nullptr;          // standalone, local-first
  LocalReplica* local_replica = nullptr;    // local-first
};

}  // namespace kvfs::client
