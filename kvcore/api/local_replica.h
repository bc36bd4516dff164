// LocalReplica: what the client of a local-first mount offers beyond Client. Such a client reads
// its own machine's replica, which may be behind the others, and its commits reach them later
// (doc/design/local-first.md). Thread-safe.
//
// Without a majority RefreshLocks, Release and Acquire return OK at once: as on a quorum mount,
// locks are not exact across a network partition.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "kvcore/api/content_cache.h"
#include "kvcore/api/types.h"
#include "kvcore/base/task.h"

namespace kvfs::client {

class LocalReplica {
 public:
  virtual ~LocalReplica() = default;

  // Waits until the locks of `pk` show everything that a majority has decided.
  virtual Task<Status> RefreshLocks(Bytes pk) = 0;
  // Waits until a majority has this machine's commits. Precedes handing a lock over. Fails with
  // kBusy if they are still on their way after `timeout_micros`.
  virtual Task<Status> Release(int64_t timeout_micros) = 0;
  // Waits until this machine has all commits that a majority has. Follows taking a lock.
  virtual Task<Status> Acquire() = 0;
  // Waits, for a limited time, for the commits that reachable machines have announced so far.
  // Returns false if they are still arriving.
  virtual Task<bool> AwaitIncoming(int64_t timeout_micros) = 0;
  // Precedes the deletion of a file. If the rest of it does not fit on this machine's disk, takes
  // those commits without their content; else they would count as edits that outlive the deletion.
  virtual Task<void> SkipRestOf(uint64_t ino) = 0;

  // Keeps the changes of a file on this machine until EndHold(). A commit that changes more than
  // the file, another machine's change of it and a restart end the hold too. With `entry`, the file
  // is about to be created under that name.
  virtual Task<Status> BeginHold(ChunkRef file, std::optional<ItemKey> entry) = 0;
  virtual void EndHold(uint64_t ino) = 0;

  // As Client::DueWork, but without the jobs that are set aside, and with WorkItem::visits.
  virtual Task<Result<std::vector<WorkItem>>> RunnableJobs(int64_t now_millis, uint32_t limit) = 0;
  // Leaves out a job, and all earlier ones, until a machine has visited. Returns false if an
  // earlier one has arrived since RunnableJobs().
  virtual bool SetAside(const WorkItem& job) = 0;
  struct UnmergedJob {
    WorkKey key;
    bool is_own = false;  // written by this process
  };
  // Returns the jobs that no majority has so far, each once for as long as connectivity()
  // stays. Empty when there are no more.
  virtual Result<std::vector<UnmergedJob>> TakeUnmergedJobs() = 0;

  // Sets the function that names chunks of other files which may resemble the one at a position, so
  // that only the difference is sent. An empty one ends the calls.
  using BaseFinder = std::function<Task<std::vector<ChunkDrop>>(ChunkRef)>;
  virtual Task<void> SetBaseFinder(BaseFinder finder) = 0;
  // Sets the function that tells whether a program has the file open, so that its bytes have to
  // stay. It must not wait. An empty one ends the calls.
  virtual void SetOpenFiles(std::function<bool(uint64_t ino)> is_open) = 0;
  // Whether this mount has made the inode, and no other machine has confirmed that.
  virtual bool HasNeverLeft(uint64_t ino) = 0;
  // Whether a content that no item shows may need the reference.
  virtual Result<bool> IsKeptUnseen(const ChunkDrop& reference) = 0;
  // Whether reading the chunk needs no other machine.
  virtual bool HasChunk(const ChunkId& id) = 0;

  virtual ContentCache* cache() = 0;
  virtual uint64_t node_id() const = 0;
  // False while the mount works through another member, and so hears of no changes.
  virtual bool has_tree() const = 0;
  // Changes whenever a machine comes or goes. It is 0 while this one does not have all data.
  virtual uint64_t connectivity() const = 0;
  // Whether a majority is reachable and the node is not.
  virtual bool IsAbsent(uint64_t node) const = 0;
  // Whether a reachable machine, or this one, has no room for the changes of the others.
  virtual bool is_any_disk_full() const = 0;

  // Returns 0 while all machines are reachable. Otherwise returns a number that stays the same for
  // as long as the same machines are unreachable.
  virtual uint64_t isolation() const = 0;
  // Returns whether this machine is a read-only member, on which every commit fails.
  virtual bool is_read_only() const = 0;
  // Returns for how long this machine has had no contact with any other, or 0.
  virtual int64_t offline_micros() const = 0;
  // Returns the nodes that are known to have the item's present version, in ascending order.
  virtual Task<Result<std::vector<uint64_t>>> HoldersOf(ItemKey key) = 0;
};

}  // namespace kvfs::client
