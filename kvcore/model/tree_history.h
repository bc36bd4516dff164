// TreeHistory: the earlier states of the items that one node shows (doc/design/history.md). The
// filesystem implements it, so that the store need not know what an inode is. The node passes each
// batch that changes its items through it. Thread-safe.
#pragma once

#include <functional>
#include <set>
#include <vector>

#include "kvcore/env/async_mutex.h"
#include "kvcore/env/job_board.h"
#include "kvcore/model/local_store.h"
#include "kvcore/model/types.h"

namespace kvfs::replication {

// A step, with those of its inodes that a batch changes.
struct StepShare {
  Step step{};
  std::vector<uint64_t> inodes{};  // ascending
};

// What the writes of a batch do not say.
struct TreeChange {
  std::vector<ChunkDrop> new_chunks{};  // the references to chunks that no file had before
  std::vector<ChunkDrop> drops{};       // whether the batch carries them out or a later one
  uint64_t author = 0;                  // the other node that has made the change, or 0
  bool is_foreign = false;              // also if that node has not named itself
  int64_t age_micros = 0;               // as in Commit
  bool follows_at_once = false;         // the state before it was never shown
  // An inode was changed by each share that lists it, in their order, and else by `step`.
  Step step{};
  std::vector<StepShare> shares{};
  // A large change takes several batches, and the states between them are no trees.
  bool is_unfinished = false;  // another batch follows
  bool continues = false;      // another has come before
};

class TreeHistory {
 public:
  // What it borrows from its node.
  struct Host {
    LocalStore* store = nullptr;
    env::Clock* clock = nullptr;
    env::Scheduler* scheduler = nullptr;
    env::JobBoard* jobs = nullptr;  // may be null
    uint64_t node = 0;
    // Returns the key under which the items of a pk lie, without their ck.
    std::function<Bytes(ByteView pk)> prefix_of{};
    // Holds off puts and drops of the chunk.
    std::function<Task<env::AsyncMutex::Guard>(ChunkId)> lock_chunk{};
    // Returns how much content history may keep here.
    std::function<uint64_t()> max_content_bytes{};
    uint64_t max_bytes = UINT64_MAX;  // with the items
  };

  virtual ~TreeHistory() = default;

  // Loads its state, and starts its background job.
  virtual Status Start() = 0;
  // Returns when nothing runs.
  virtual Task<void> Close() = 0;

  // Whether Apply() has a use for its `change`.
  virtual bool is_on() const = 0;
  // As LocalStore::Apply(). The same batch saves what the writes replace.
  virtual Result<Position> Apply(std::vector<StoreWrite> writes, const ApplyOptions& options,
                                 const TreeChange& change) = 0;
  // These two follow writes that have bypassed Apply(): the first if the items are still the same,
  // and the second if they are not, so that no earlier state can be read.
  virtual Status Reload() = 0;
  virtual Status Reset() = 0;
  // Erases the files with these inodes from all earlier states, and frees their chunks.
  virtual Task<Status> Forget(std::set<uint64_t> files) = 0;
  // Says that other machines' changes do not fit on the disk.
  virtual void NoteFullDisk() = 0;

  // Answers Client::AskHistory(). It gives nothing that had gone by `joined_wall_micros`.
  virtual Task<Result<Bytes>> Serve(Bytes request, int64_t joined_wall_micros) = 0;
  // Returns whether Serve() may drop, take or protect an earlier state for this request.
  virtual bool IsChange(ByteView request) const = 0;
};

}  // namespace kvfs::replication
