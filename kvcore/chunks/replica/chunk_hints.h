// ChunkHints: hands chunks that were put here while no majority of their homes answered to the
// homes that miss them, and forgets about each when they all have it. A fallback
// erases the chunk after that, as all that is not its own (node/eraser.h).
//
// Past its limit of hints, a replica has one hint for a whole partition. It then compares its
// chunks with those of each other replica, and sends what they lack. Anti-entropy cannot do that:
// it takes a chunk that only a minority holds for one that was dropped.
//
// Owned by the node; borrowed parts. Thread-safe.
#pragma once

#include <map>
#include <set>

#include "kvcore/env/background_job.h"
#include "kvcore/model/peers.h"
#include "kvcore/chunks/replica/chunk_home.h"
#include "kvcore/replication/quorum/placement.h"

namespace kvfs::replication {

struct ChunkHintsOptions {
  env::NodeId self = 0;
  uint32_t partition_bits = 8;
  int64_t every_micros = 1'000'000;  // between two looks at what is left
  int64_t call_micros = 2'000'000;
  env::JobBoard* jobs = nullptr;  // may be null
};

class ChunkHints {
 public:
  ChunkHints(const ChunkHintsOptions& options, const Placement* placement, Peers* peers,
             ChunkHome* home, env::Scheduler* scheduler)
      : options_(options),
        placement_(placement),
        peers_(peers),
        home_(home),
        scheduler_(scheduler) {}

  void Start() { job_.Start(); }
  // Returns when nothing runs.
  Task<void> Close() { return job_.Stop(); }

 private:
  env::BackgroundJob::Spec JobSpec();
  // One walk over all of them. Returns whether any was handed over.
  Task<env::PassResult> HandOver();
  // True: every home has it. Who does not take it is `away` for the rest of the walk.
  Task<bool> Give(ChunkHome::Hint hint, std::set<env::NodeId>* away, std::set<env::NodeId>* asked,
                  Status* worst);
  // Hands over the partitions that have a hint. Returns whether any was compared.
  Task<bool> GivePartitions(std::set<env::NodeId>* away, Status* worst);
  // Sends `replica` every reference of the partition that is here and that it lacks.
  Task<Status> GivePartition(uint32_t partition, env::NodeId replica);

  const ChunkHintsOptions options_;
  const Placement* const placement_;
  Peers* const peers_;
  ChunkHome* const home_;
  env::Scheduler* const scheduler_;
  // Of the walks alone: up to which number a home has been given its hints, so that it is not sent
  // them again and again while another home is away.
  std::map<env::NodeId, uint64_t> given_;
  uint64_t walks_ = 0;
  env::BackgroundJob job_{scheduler_, options_.jobs, JobSpec()};
};

// Sends what ChunkHome::PutsOf has made, of which the first has the bytes. OK: all are stored.
Task<Status> GiveChunk(Peers* peers, env::NodeId home, std::vector<pb::PutChunkRequest> puts,
                       bool sync, int64_t call_micros);

}  // namespace kvfs::replication
