// Client: the one face of the store that fs/ and tools/ see.
//
// Owned by the composition root, outlives its users. Thread-safe. Everything is
// awaitable and finishes inline, on the caller's thread, when the data is local.
// Arguments are taken by value because a call may outlive the caller's frame.
// Errors beside those named: kUnavailable, kOutcomeUnknown (commits), kCorruption,
// kIoError, kReadOnly, kNoSpace.
//
// Every store answers every function here, and none has a default, so an implementation that omits
// one does not compile. What only some stores can do is in capabilities.h. A wrapper derives from
// ForwardingClient.
#pragma once

#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "kvcore/base/status.h"
#include "kvcore/base/task.h"
#include "kvcore/api/capabilities.h"
#include "kvcore/api/types.h"

namespace kvfs::client {

class Client {
 public:
  virtual ~Client() = default;

  virtual const StoreInfo& info() const = 0;
  // Whether the items are derived from facts, so that no mount resolves a conflict (tree_rules.h).
  // It turns true when a cluster is converted, so callers must not keep the answer.
  virtual bool derives_tree() const = 0;

  virtual Task<CommitResult> Submit(Commit commit) = 0;

  // The item, or nothing.
  virtual Task<Result<std::optional<Item>>> Get(ItemKey key) = 0;
  // One answer per key, in order; one round of messages.
  virtual Task<Result<std::vector<std::optional<Item>>>> GetMany(std::vector<ItemKey> keys) = 0;
  // The same, perhaps as it was a moment ago, which may spare the messages: no longer ago than a
  // second, nor than what this client has done itself or has read otherwise. Of a pk that is
  // strong: as it is.
  virtual Task<Result<std::vector<std::optional<Item>>>> GetRecent(std::vector<ItemKey> keys) = 0;
  // Items of pk with ck in [begin, end) in order; an empty `end` means "to the last". At most
  // `limit` of them (1..10,000).
  virtual Task<Result<ScanPage>> Scan(Bytes pk, Bytes begin, Bytes end, uint32_t limit) = 0;
  // As Scan, but only as fresh as GetRecent.
  virtual Task<Result<ScanPage>> ScanRecent(Bytes pk, Bytes begin, Bytes end, uint32_t limit) = 0;

  // Bytes [offset, offset + size) of a chunk, cut at its end. kNotFound if nobody has it.
  virtual Task<Result<Bytes>> ReadChunk(ChunkId id, uint64_t offset, uint64_t size) = 0;
  virtual Task<Result<ChunkInfo>> GetChunkInfo(ChunkId id) = 0;

  // Whether any of the homes of pk answers.
  virtual Task<bool> IsInReach(Bytes pk) = 0;
  // How many nodes are to keep the pk.
  virtual uint32_t ReplicasOf(ByteView pk) const = 0;

  // Waits until everything this client has been acknowledged is durable.
  virtual Task<Status> Sync() = 0;

  // A number below 2^52, never given out before on any node: (grant << 32) + counter.
  virtual Task<Result<uint64_t>> AllocateInode() = 0;

  // Work items due at or before `now_millis`, at most `limit`, of any partition whose primary is
  // here; in order within a partition. Erased by the transaction that does the work.
  virtual Task<Result<std::vector<WorkItem>>> DueWork(int64_t now_millis, uint32_t limit) = 0;
  // Returns a time until which no further job comes due after `after_millis`; INT64_MAX for never.
  virtual Result<int64_t> NextWorkDue(int64_t after_millis) = 0;

  // Whether nobody can have changed pk without our knowing: all its homes answer and hold the same,
  // and none has a branch of it. The only home of all: always.
  virtual Task<Result<bool>> IsWhole(Bytes pk) = 0;

  virtual Task<Result<SpaceInfo>> Space() = 0;

  // The present hybrid logical time.
  virtual HybridTime Now() = 0;

  // Whether the nodes that store the items can keep their earlier states (tree_history.h).
  // It changes with a conversion too.
  virtual bool has_tree_history() const = 0;
  // Passes a request to the history of a node. Node 0 is the one whose items this client reads.
  virtual Task<Result<Bytes>> AskHistory(uint64_t node, Bytes request) = 0;

  // Returns the same for as long as the client lives, so callers may keep the pointers.
  virtual Capabilities capabilities() = 0;
  // Null unless the mount is local-first.
  LocalReplica* local_replica() { return capabilities().local_replica; }
};

}  // namespace kvfs::client
