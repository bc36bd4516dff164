// AntiEntropy: now and then compares what this node keeps with every other home of it, and has
// brought up to date what differs for longer than a moment: partition keys by whoever is their
// primary, chunks by taking them over. What the ordinary ways of catching up have missed, or had no
// room to remember, is found here.
//
// Owned by the node; what it is built from is borrowed. Thread-safe.
#pragma once

#include <map>
#include <mutex>
#include <vector>

#include "kvcore/chunks/repair/exchange.h"
#include "kvcore/chunks/repair/refill_meter.h"
#include "kvcore/env/async_mutex.h"
#include "kvcore/env/background_job.h"
#include "kvcore/env/clock.h"
#include "kvcore/chunks/replica/chunk_copy.h"
#include "kvcore/chunks/replica/chunk_repair.h"
#include "kvcore/replication/coordinator/coordinator.h"
#include "kvcore/replication/quorum/placement.h"

namespace kvfs::antientropy {

struct AntiEntropyOptions {
  env::NodeId self = 0;
  uint32_t partition_bits = 8;
  int64_t first_micros = 5'000'000;      // after the start
  int64_t interval_micros = 60'000'000;  // between two rounds; 1 s .. 1 day
  int64_t again_micros = 10'000'000;     // where not everybody answered, or something was healed
  // What differs is looked at again after this long: most of it was only under way.
  int64_t settle_micros = 2'000'000;
  int64_t idle_micros = 21'600'000'000;  // between two rounds while the node is idle
  int64_t heal_micros = 10'000'000;  // for one partition key
  size_t most_heals = 100'000;       // in one round; the rest waits for the next
  ExchangeOptions exchange;
  // Whether the journal is about to bring chunks, which a repair would fetch twice. May be empty.
  std::function<bool()> is_receiving;
  // Whether a node is thin, although the layout may not say so yet. May be empty.
  std::function<bool(env::NodeId)> is_thin;
  env::JobBoard* jobs = nullptr;  // may be null
};

// A note of a store that is new, as it is also after the disk of a node was lost, or whose machine
// has lost power: until every other home has been heard, chunks are taken over even if only one of
// them has them.
Bytes MayLackChunksKey();

class AntiEntropy {
 public:
  struct Parts {
    const replication::Placement* placement = nullptr;
    MerkleStore* store = nullptr;
    const Service* service = nullptr;
    replication::Peers* peers = nullptr;
    replication::Coordinator* coordinator = nullptr;
    replication::ChunkRepair* chunks = nullptr;
    replication::ChunkCopy* bulk = nullptr;
    env::Clock* clock = nullptr;
    env::Scheduler* scheduler = nullptr;
  };
  AntiEntropy(const AntiEntropyOptions& options, const Parts& parts)
      : options_(options), parts_(parts), comparing_(parts.scheduler) {}

  void Start() { job_.Start(); }
  // Returns when nothing runs.
  Task<void> Close() { return job_.Stop(); }

  // Since the start.
  struct Counts {
    uint64_t rounds = 0;
    uint64_t calm_rounds = 0;  // everybody was heard, and nothing differed
    uint64_t healed = 0;       // partition keys and chunks
    uint64_t failed = 0;
    uint64_t unheard = 0;  // homes that did not answer, or not to the end
    int64_t last_calm_micros =
        0;  // when the last such round ended, on the clock; 0: there was none
  };
  Counts GetCounts() const;

  // What comparisons led to.
  struct Round {
    size_t unheard = 0;  // other homes that did not answer, or not to the end
    size_t healed = 0;   // partition keys and chunks
    size_t failed = 0;   // to be tried in the next round
    Status error;        // the worst one; a peer that does not answer is none

    // Everybody was heard, and there was nothing to do.
    bool IsCalm() const { return unheard + healed + failed == 0; }
  };
  // A round now, or after the one that is under way.
  Task<Round> CompareNow();
  // How far the round is that is under way, 0 to 1, and what it has done so far.
  struct Progress {
    double part = 0;
    Round round;
  };
  Progress GetProgress() const;
  // Returns no missing chunks unless the store has MayLackChunksKey().
  RefillMeter::Estimate GetRefill() const;

 private:
  // Of a round: one tree at one peer.
  struct Step {
    size_t number = 0;
    size_t of = 1;
  };

  env::BackgroundJob::Spec JobSpec();
  Task<env::PassResult> RunPass();
  void CountRound(const Round& round);
  Task<Round> RunRound();
  std::map<env::NodeId, std::vector<uint32_t>> Shared(Tree tree) const;
  // Repairs what differs now and a moment later: the rest was only under way.
  Task<Status> CompareTree(env::NodeId peer, Tree tree, const std::vector<uint32_t>* partitions,
                           Step step, Round* round);
  // For a store that may have lost these chunks. What this misses is left to the usual repairs.
  Task<void> CopyInBulk(const std::set<replication::ChunkId>* chunks, Step step, Round* round);
  // So much of what was found at this step is healed.
  void NoteProgress(Step step, size_t done, size_t found, const Round& round);

  const AntiEntropyOptions options_;
  const Parts parts_;
  env::AsyncMutex comparing_;  // one round at a time
  mutable std::mutex mutex_;   // guards the three below
  Counts counts_;
  Progress progress_;
  RefillMeter refill_;
  bool has_healed_ = false;  // in the latest pass; only the job uses it
  env::BackgroundJob job_{parts_.scheduler, options_.jobs, JobSpec()};
};

}  // namespace kvfs::antientropy
