// Eraser: takes away what this node kept by former layouts and keeps no more, little by little.
// Only while one layout is in force: in a transition the old homes are still needed. A chunk goes
// only when a majority of its homes has it.
//
// Owned by the node; what it is built from is borrowed. Thread-safe.
#pragma once

#include <atomic>
#include <functional>

#include "kvcore/client/placement/ring_placement.h"
#include "kvcore/env/background_job.h"
#include "kvcore/chunks/replica/chunk_repair.h"
#include "kvcore/replication/replica/state_transfer.h"

namespace kvfs::node {

struct EraserOptions {
  env::NodeId self = 0;
  uint32_t partition_bits = 8;
  int64_t look_micros = 1'000'000;
  int64_t pause_micros = 5'000;  // after `at_once` keys or chunks, so that others get their turn
  size_t at_once = 32;
  env::JobBoard* jobs = nullptr;  // may be null
};

class Eraser {
 public:
  struct Parts {
    const client::RingPlacement* placement = nullptr;
    replication::StateTransfer* transfer = nullptr;
    replication::ChunkHome* chunks = nullptr;
    replication::ChunkRepair* repair = nullptr;
    replication::LocalStore* store = nullptr;
    env::Scheduler* scheduler = nullptr;
    std::function<bool()> may_start;  // asked before each pass
    std::function<bool()> keeps_all;  // whatever the layout says
  };
  Eraser(const EraserOptions& options, const Parts& parts) : options_(options), parts_(parts) {}

  void Start() { job_.Start(); }
  // Partitions of which something is left, when it looked last.
  uint32_t left() const { return left_; }
  // Whether all chunks that this node no longer keeps have been handed over and erased.
  bool HasHandedOverChunks() const {
    return chunkless_version_ == parts_.placement->view()->stage().version();
  }
  // Returns when nothing runs.
  Task<void> Close() { return job_.Stop(); }

 private:
  env::BackgroundJob::Spec JobSpec();
  Task<env::PassResult> Look();
  // Whether one layout is in force, the one of this version, and puts the chunks elsewhere.
  bool IsForeign(uint32_t partition, uint64_t version) const;
  struct Left {
    bool keys = false;
    bool chunks = false;
  };
  // Returns what remains of the partition.
  Task<Result<Left>> Erase(uint32_t partition, uint64_t version);
  Task<Result<bool>> EraseChunk(replication::ChunkId id, std::function<bool()> is_foreign);

  const EraserOptions options_;
  const Parts parts_;
  std::atomic<uint32_t> left_{0};
  std::atomic<uint64_t> chunkless_version_{0};  // of the layouts by which no chunk was left
  uint64_t clean_version_ = 0;                  // nothing was left by these layouts
  size_t looks_ = 0;
  env::BackgroundJob job_{parts_.scheduler, options_.jobs, JobSpec()};
};

}  // namespace kvfs::node
